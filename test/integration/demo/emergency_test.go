//go:build integration

package demo

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/docs"
)

const (
	emergencyPage = "emergency.md"
	// The clients have loopback addresses of the cluster's network.
	abuser       = "127.0.0.7"
	secondAbuser = "127.0.0.8"
	visitor      = "127.0.0.9"
	// asResponder gives the commands of a script only the documented roles.
	asResponder = `kubectl() { command kubectl "$@" --as=responder --as-group=on-call --as-group=responders; }; `
)

// TestEmergency_DocumentedCommandsWork follows docs/tasks/emergency.md with the documented roles, and judges each step
// by requests to every proxy.
func TestEmergency_DocumentedCommandsWork(t *testing.T) {
	grantResponderRoles(t)
	awaitResponse(t, visitor, "shop.example", "shop says hello")

	t.Run("FindSite", testFindSite)
	t.Run("Offline", testOffline)
	t.Run("Undo", testUndo)
	t.Run("Block", testBlock)
	t.Run("Pinned", testEmergencyWhilePinned)
	eventually(t, "the newest checkpoint is recoverable", recoverable)
}

func testFindSite(t *testing.T) {
	routes := asResponder + documentedCommands(t, docs.UnderHeading(emergencyPage, "Handle an emergency"))[0].Text

	// Exit code 2 only warns that the list may be incomplete.
	eventually(t, "the output has the site", func(ctx context.Context) error {
		return tryDocumented(ctx, ".", fmt.Sprintf(`out=$(%s) || test $? = 2; echo "$out"; [[ $out = *web*shop*shop.example* ]]`, routes))
	})
}

func testOffline(t *testing.T) {
	respond(t, "Take one site offline")
	awaitResponse(t, visitor, "shop.example", "status 503")
	awaitResponse(t, visitor, "blog.example", "blog says hello")

	respond(t, "Bring it back")
	awaitResponse(t, visitor, "shop.example", "shop says hello")
}

func testUndo(t *testing.T) {
	const change = "shop.example/: Service shop:http -> Service blog:http"
	investigate := documentedCommands(t, docs.UnderHeading(emergencyPage, "Undo one team's edit"))
	history := asResponder + investigate[0].Text
	diff := func(since time.Time) string {
		return asResponder + strings.Replace(investigate[1].Text, " 1h ", " "+since.UTC().Format(time.RFC3339)+" ", 1)
	}

	// The log must cover a time when the site worked.
	var worked time.Time
	eventually(t, "the log has the working site", func(ctx context.Context) error {
		worked = time.Now().Add(-2 * time.Second)
		return tryDocumented(ctx, ".", diff(worked))
	})

	misrouteShop(t)
	awaitResponse(t, visitor, "shop.example", "blog says hello")
	for script, want := range map[string]string{history: "Ingress web/shop (kubectl-patch)", diff(worked): change} {
		eventually(t, "the output has "+want, func(ctx context.Context) error {
			return tryDocumented(ctx, ".", fmt.Sprintf(`out=$(%s) || test $? = 1; echo "$out"; [[ $out = *%q* ]]`, script, want))
		})
	}

	respond(t, "Apply the old values")
	awaitResponse(t, visitor, "shop.example", "shop says hello")
}

func testBlock(t *testing.T) {
	// An Ingress's own list must not replace the fleet's.
	const ownList = "nginx.ingress.kubernetes.io/denylist-source-range"
	kube(t, "annotate", "ingress", "blog", "-n", web, ownList+"=192.0.2.1")
	defer kube(t, "annotate", "ingress", "blog", "-n", web, ownList+"-")
	defer liftBlocks(t)

	for _, address := range []string{abuser, secondAbuser} {
		respond(t, "Block an address", "203.0.113.7", address)
		awaitResponse(t, address, "shop.example", "status 403")
	}

	awaitResponse(t, abuser, "shop.example", "status 403")
	awaitResponse(t, abuser, "blog.example", "status 403")
	awaitResponse(t, visitor, "shop.example", "shop says hello")
}

func testEmergencyWhilePinned(t *testing.T) {
	misrouteShop(t)
	awaitResponse(t, visitor, "shop.example", "blog says hello")
	eventually(t, "the fleet is paused", func(ctx context.Context) error {
		return tryDocumented(ctx, ".", asResponder+"kubectl retained pause -n edge --yes")
	})
	defer liftBlocks(t)

	// 1. Edits of the template and of an Ingress wait.
	respond(t, "Block an address", "203.0.113.7", abuser)
	respond(t, "Apply the old values", "kubectl wait", "true")

	// 2. A site can be taken offline and brought back.
	respond(t, "Take one site offline", "service shop", "service blog")
	awaitResponse(t, visitor, "blog.example", "status 503")
	respond(t, "Bring it back", "service shop", "service blog")
	awaitResponse(t, abuser, "shop.example", "blog says hello")

	// 3. Resuming deploys both edits.
	runDocumented(t, ".", asResponder+"kubectl retained resume -n edge --yes")
	awaitResponse(t, abuser, "shop.example", "status 403")
	awaitResponse(t, visitor, "shop.example", "shop says hello")
}

// grantResponderRoles creates the documented roles until the test ends.
func grantResponderRoles(t *testing.T) {
	t.Helper()
	for _, page := range []string{"roll-back.md", emergencyPage} {
		for _, c := range documentedCommands(t, docs.UnderHeading(page, "Permissions")) {
			runDocumented(t, ".", c.Text)
			t.Cleanup(func() {
				if err := tryDocumented(context.Background(), ".", c.Text+" --dry-run=client -o yaml | kubectl delete -f -"); err != nil {
					t.Error(err)
				}
			})
		}
	}

	eventually(t, "the last role is in effect", func(ctx context.Context) error {
		return tryDocumented(ctx, ".", asResponder+"kubectl auth can-i patch services -n web")
	})
}

// respond runs the commands under a heading of the page. replacements are pairs of old and new text.
func respond(t *testing.T, heading string, replacements ...string) {
	t.Helper()
	began := time.Now()
	for _, c := range documentedCommands(t, docs.UnderHeading(emergencyPage, heading)) {
		runDocumented(t, ".", asResponder+strings.NewReplacer(replacements...).Replace(c.Text))
	}
	t.Logf("%s: the commands took %.1f s", heading, time.Since(began).Seconds())
}

// misrouteShop is the edit that the page undoes.
func misrouteShop(t *testing.T) {
	t.Helper()
	kube(t, "patch", "ingress", "shop", "-n", web, "--type=json", "-p",
		`[{"op": "replace", "path": "/spec/rules/0/http/paths/0/backend/service/name", "value": "blog"}]`)
}

func liftBlocks(t *testing.T) {
	t.Helper()
	kube(t, "patch", "haproxytemplateconfig", template, "-n", fleet, "--type=merge", "-p", `{"spec": {"ingress": {"defaults": null}}}`)
	awaitResponse(t, abuser, "shop.example", "shop says hello")
}

// awaitResponse waits until every proxy's response to a client contains want. The body is followed by "status" and the code.
func awaitResponse(t *testing.T, client, host, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s gets %q from %s", client, want, host), func(ctx context.Context) error {
		pods, err := proxies(ctx)
		if err != nil || len(pods) == 0 {
			return fmt.Errorf("found no proxy: %w", err)
		}

		for _, p := range pods {
			got, err := execInCluster(ctx, "curl", "-sS", "--max-time", "5", "--insecure", "--interface", client, "--write-out", "status %{http_code}",
				"--connect-to", host+":443:"+p.IP+":8443", "https://"+host+"/")
			if err != nil {
				return err
			}
			if !strings.Contains(got, want) {
				return fmt.Errorf("proxy %s responds with %q", p.Name, got)
			}
		}
		return nil
	})
}
