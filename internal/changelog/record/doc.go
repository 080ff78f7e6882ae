// Package record defines the change log: signed records, the chains that they form, the encoding
// of their content, and the rules for pruning. It is pure, and is shared by the API server and the
// plugin. See docs/design/api-server.md#the-change-log.
//
// A fleet's log has three chains: deployments, access and events. They are pruned separately. Each record signs its
// sequence number, the digest of its predecessor, and the head (the newest record) of each other chain.
//
// Verification also accepts a view that lacks the hosts of its payload.
package record
