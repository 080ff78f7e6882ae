//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// One deployment has a cause in the team's namespace, and one in the namespace web.
func TestChangeLog_TeamWithViewRoleReadsOnlyItsHistory(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	const user = "team-member"
	kube(t, "-n", edge, "delete", "--ignore-not-found", "haproxytemplateconfig", template)
	serveWithLog(t, "--route-fleets="+edge)

	// A namespace cannot be deleted once the server is gone, so this one has a unique name.
	team := fmt.Sprint("team-", time.Now().UnixNano())
	kube(t, "create", "namespace", team)
	kube(t, "-n", team, "create", "rolebinding", user, "--clusterrole=view", "--user="+user)
	retain(t, fencing.ChangeCause{Kind: "Ingress", Namespace: team, Name: "shop", FieldManager: "flux"})
	awaitRecords(t, views.ChangeDeployed, 1)

	// The view role takes a moment to include ours. The later -n replaces that of runPlugin.
	eventually(t, "the team reads its history", settleTimeout, func(context.Context) error {
		output, code := runPlugin(t, os.Getenv("KUBECONFIG"), "history", "-n", team, "--as="+user)
		if code != 0 {
			return fmt.Errorf("exit code %d: %s", code, output)
		}
		return checkTexts(output, team+"/shop", "(flux)", "last changed at", "!web/pay", "!argocd", "!1 route added", "!Warning")
	})

	member := aggregator(t, impersonate(owncluster.Config(t), user))
	for path, want := range map[string]int{
		team + "/servedroutes/shop/history": http.StatusOK,
		"web/servedroutes/pay/history":      http.StatusForbidden,
		edge + "/servedroutes/-/history":    http.StatusForbidden,
		edge + "/changerecords":             http.StatusForbidden,
	} {
		// The server caches a denial for ten seconds.
		eventually(t, fmt.Sprint("GET ", path, " responds with ", want), settleTimeout, func(ctx context.Context) error {
			got, err := member.get(ctx, groupPath+"/namespaces/"+path)
			if err == nil && got.Status != want {
				return fmt.Errorf("got %d: %s", got.Status, got.Body)
			}
			return err
		})
	}
}
