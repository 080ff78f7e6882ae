// Package compatibility tests that the data of every release still opens, as it must after an upgrade.
//
// freeze/freeze.sh wrote each folder in testdata with the binaries of that release. A folder never changes: if a test
// fails, fix the reader. All of its keys were generated for it. It contains:
//
//	fleets/ingress.yaml.gz  a packed fleet with only Ingresses, a held edit and a host that two namespaces want
//	fleets/delta.yaml.gz    that fleet with one more Ingress, which no checkpoint has yet
//	fleets/gateway.yaml.gz  that fleet with every kind of the Gateway API
//	fleets/pinned.yaml.gz   that fleet after a rollback, which undid the deletion of an Ingress
//	fleets/refused.yaml.gz  that fleet with an Ingress that was refused a host whose owner has left; since 0.2.0
//	fleets/strict.yaml.gz   that fleet in strict mode
//	log.yaml                the change log of all those steps, with its content and its signing key
//	export.tar.gz           an attested export of the pinned checkpoint
//	public-key.pem          the key that verifies the log and the export
//	agent/journal.json      the journal of the fleet's agent
//	samples                 each message and stored type with every field set (see package frozen)
//
// A fleet's file has the template, the Leases, the checkpoints, the stored inputs and the tenants' objects.
// The journal and the samples of unexported types are checked in their own packages, in frozen_test.go.
package compatibility
