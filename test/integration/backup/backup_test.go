//go:build integration

package backup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	page      = "backup-and-restore.md"
	waitLimit = 2 * time.Minute

	createRival = `kubectl apply -f "$TESTDATA/rival.yaml"`
	createSites = `kubectl apply -k "$ROOT/manifests/overlays/demo/web" && kubectl create secret tls web-tls -n web --cert tls.crt --key tls.key`
	// upgrade does not wait for the template, so Helm reports success even if the fleet refuses the settings.
	upgrade = `helm upgrade holdfast "$CHART" -n holdfast-system -f "$TESTDATA/values.yaml" --set setupJob.waitSeconds=0 `
	patch   = `kubectl patch htplcfg edge -n edge --type=merge -p `
	scale   = `kubectl scale deployment holdfast-controller -n edge --replicas=`

	readyReason = `kubectl get deploymentintent edge -n edge -o jsonpath='{.status.conditions[?(@.type=="Ready")].reason}'`
	getStored   = `kubectl get hpcfg,hpmap,hpgf,hpcl,secrets -n edge `
)

func TestBackup_RestoresIntoEmptyCluster(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("ROOT", root)
	t.Setenv("CHART", filepath.Join(root, "charts/holdfast"))
	t.Setenv("TESTDATA", filepath.Join(root, "test/integration/backup/testdata"))
	t.Setenv("PATH", os.Getenv(owncluster.BinVariable)+":"+os.Getenv("PATH"))
	s := shell{dir: t.TempDir()}
	if t.Run("FirstCluster", s.testBackUp) {
		t.Run("SecondCluster", s.testRestore)
	}
}

func (s shell) testBackUp(t *testing.T) {
	owncluster.StartEmpty(t)
	s.run(t, `openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=web -addext subjectAltName=DNS:shop.example,DNS:blog.example`)
	s.run(t, createSites)
	s.run(t, `helm install holdfast "$CHART" -n holdfast-system --create-namespace -f "$TESTDATA/values.yaml" --wait`)
	s.awaitSites(t)
	s.backUp(t)
	t.Run("CheckFails", s.testCheckFails)

	s.run(t, createRival)
	s.await(t, documented(t, "Check for contested hosts"), "shop.example: a-rival web\nNAMESPACE")
	s.run(t, upgrade+`--set setupJob.waitSeconds=240 --set 'spec.ingress.tenants.hostOwners.shop\.example=web'`)
	s.awaitSites(t)
	s.backUp(t)
	s.run(t, getStored+"-o json > stored.json")
}

func (s shell) testCheckFails(t *testing.T) {
	tests := []struct{ name, change, reason, undo string }{
		{name: "refused by the gate", change: upgrade + "--set spec.ingress.class=typo", reason: "WouldRemoveRoutes", undo: upgrade},
		{name: "refused by the canary", change: upgrade + "--set 'spec.ingress.listeners.addresses={192.0.2.1}'", reason: "CanaryFailed", undo: upgrade},
		{name: "invalid", change: upgrade + "--set spec.ingress.requestRules=typo", reason: "CheckFailed", undo: upgrade},
		{name: "failed upgrade", change: "! " + upgrade + "--set 'proxy.service.externalIPs={127.0.0.1},proxy.service.externalTrafficPolicy=Local'", reason: "Ready", undo: upgrade},
		{
			name:   "edited by hand",
			change: patch + `'{"spec": {"ingress": {"tls": {"hsts": "max-age=1"}}}}'`,
			reason: "Ready",
			undo:   patch + `'{"spec": {"ingress": {"tls": null}}}'`,
		},
		{name: "pinned", change: "kubectl retained pause -n edge --yes", reason: "Pinned", undo: "kubectl retained resume -n edge --yes"},
		{name: "no leader", change: scale + "0", reason: "NoLeader", undo: scale + "1"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			s.run(t, tc.change)
			s.await(t, readyReason, tc.reason)
			s.awaitSites(t)
			s.run(t, documented(t, "Back up"))
			out, err := s.try(t.Context(), documented(t, "Check the backup"))
			if err == nil || !strings.HasSuffix(out, "false\n") {
				t.Errorf("check printed %q with error %v, want false and an error", out, err)
			}
			s.run(t, tc.undo)
			s.backUp(t)
		})
	}
}

func (s shell) testRestore(t *testing.T) {
	owncluster.StartEmpty(t)
	s.run(t, createRival)
	s.run(t, createSites)
	s.run(t, documented(t, "Restore"))
	s.awaitSites(t)
	s.await(t, "kubectl retained history -n edge -f change-log.yaml", "Deployed")
	t.Run("OrphanedByDeletion", s.testOrphanedByDeletion)
	t.Run("OwnerlessCheckpoints", s.testOwnerlessCheckpoints)
}

func (s shell) testOrphanedByDeletion(t *testing.T) {
	const list = "kubectl get retainedcheckpoints -n edge"
	s.run(t, patch+`'{"spec": {"ingress": {"tls": {"hsts": "max-age=1"}}}}'`)
	s.await(t, list, "Superseded")

	s.run(t, `kubectl get htplcfg edge -n edge -o json | jq 'del(.status) | .metadata |= {name, namespace, labels, annotations}' > template.json`)
	s.run(t, "kubectl delete htplcfg edge -n edge --cascade=orphan")
	s.run(t, "kubectl create -f template.json")
	s.await(t, readyReason, "Ready")
	s.run(t, "kubectl wait --for=condition=Recoverable deploymentintent/edge -n edge --timeout=2m")

	s.run(t, documented(t, "Remove ownerless checkpoints"))
	s.run(t, "kubectl retained verify -n edge")
}

func (s shell) testOwnerlessCheckpoints(t *testing.T) {
	const recovery = `kubectl get deploymentintent edge -n edge -o jsonpath='{.status.conditions[?(@.type=="Recoverable")].reason}'`
	s.await(t, recovery, "Recoverable")
	s.run(t, "kubectl wait --for=condition=Published deploymentintent/edge -n edge --timeout=2m")
	// A leader would hide a wrong deletion by storing the object again.
	s.run(t, scale+"0")
	s.run(t, "kubectl wait --for=delete pods -n edge -l app.kubernetes.io/name=holdfast-controller --timeout=2m")
	want := s.run(t, getStored+"-o name | tee existing.txt")

	// Backup tools skip the objects that exist, and drop the owners of the others.
	s.run(t, `jq --rawfile existing existing.txt '.items[] | select(.metadata.name | inside($existing) | not)
		| del(.status) | .metadata |= {name, namespace, labels, annotations}' stored.json | kubectl create -f -`)
	const damage = `kubectl get retainedcheckpoints -n edge --field-selector status.state=Damaged`
	s.await(t, damage, string(checkpoint.ReasonMetadataModified))
	if remedy := checkpoint.Remedy(checkpoint.ReasonMetadataModified); !strings.Contains(remedy, page+"#remove-ownerless-checkpoints") {
		t.Errorf("remedy %q does not lead to the command", remedy)
	}
	remove := func() {
		t.Helper()
		s.run(t, documented(t, "Remove ownerless checkpoints"))
		if diff := cmp.Diff(want, s.run(t, getStored+"-o name")); diff != "" {
			t.Fatalf("stored objects (-want +got):\n%s", diff)
		}
	}
	remove()
	s.run(t, "kubectl retained verify -n edge")
	s.run(t, "kubectl delete pods -n edge -l app.kubernetes.io/name=holdfast-proxy")
	s.awaitSites(t)

	// Live objects stay even if they lost their owner or have a wrong label.
	s.run(t, `kubectl patch -n edge $(kubectl get hpcfg,secrets -n edge -o name) --type=merge -p '{"metadata": {"ownerReferences": null}}'`)
	s.run(t, "kubectl label hpmap -n edge --all --overwrite haproxy-haptic.org/retained-for=wrong")
	remove()
}

// backUp waits until the fleet is Ready, and takes a backup that must pass the check.
func (s shell) backUp(t *testing.T) {
	t.Helper()
	s.await(t, readyReason, "Ready")
	s.run(t, documented(t, "Back up"))
	s.await(t, documented(t, "Check the backup"), "The saved settings are in use.")
}

// awaitSites waits until both applications respond with their certificate, and the rule in the values applies.
func (s shell) awaitSites(t *testing.T) {
	t.Helper()
	s.await(t, `proxy=$(kubectl get pods -n edge -l app.kubernetes.io/name=holdfast-proxy -o jsonpath='{.items[0].status.podIP}')
		for url in shop.example blog.example shop.example/private; do
			curl -sS -m 10 --noproxy '*' --cacert tls.crt --connect-to "::$proxy:8443" -o /dev/null -w '%{http_code} ' "https://$url"
		done`, "200 200 403")
}

// documented returns the commands under a heading of the page as one script.
func documented(t *testing.T, heading string) string {
	t.Helper()
	var script strings.Builder
	for _, command := range docs.Find(t, docs.UnderHeading(page, heading)) {
		script.WriteString(command.Text + "\n")
	}
	return script.String()
}

// shell runs scripts in the network of the current cluster. Only the files in dir outlive a cluster.
type shell struct{ dir string }

func (s shell) try(ctx context.Context, script string) (string, error) {
	return owncluster.Output(exec.CommandContext(ctx, owncluster.Binary("devcluster"), "exec", "--", "env", "-C", s.dir, "bash", "-ec", script))
}

func (s shell) run(t *testing.T, script string) string {
	t.Helper()
	out, err := s.try(t.Context(), script)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// await repeats a script until it succeeds and its output contains want.
func (s shell) await(t *testing.T, script, want string) {
	t.Helper()
	owncluster.Eventually(t, want, waitLimit, func(ctx context.Context) error {
		out, err := s.try(ctx, script)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("%s printed %q", script, out)
		}
		return err
	})
}
