package deploymentintent

import (
	"fmt"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// wide is the priority of columns that kubectl shows only with "-o wide".
const wide = 1

// columns are the table columns of DeploymentIntents.
var columns = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the object."},
	{Name: "Ready", Type: "string", Description: "Whether the proxies run the current template and changes are deployed: True, False or Unknown."},
	{Name: "Proxies", Type: "string", Description: "Number of Ready proxy pods, and of all proxy pods that are not terminating."},
	{Name: "Recovery", Type: "string", Description: "Recoverable, Recovering, Pending, Unrecoverable or Unknown."},
	{Name: "Reason", Type: "string", Description: "Reason of the worst problem, followed by Pinned if the fleet is paused or rolled back."},
	{Name: "Age", Type: "string", Description: "Time since the template was created."},
	{Name: "Routes", Type: "string", Priority: wide, Description: "Number of routes."},
	{Name: "Backends", Type: "string", Priority: wide, Description: "Number of backends that have endpoints, and of all backends."},
	{Name: "Checksum", Type: "string", Priority: wide, Description: "Content checksum of the intended configuration."},
	{Name: "Checkpoint", Type: "string", Priority: wide, Description: "Name of the checkpoint that matches the intent."},
	{Name: "Leader", Type: "string", Priority: wide, Description: "Identity of the leading controller."},
	{Name: "Canary", Type: "string", Priority: wide, Description: "Running or Rejected, if the newest template revision has not passed its canary."},
}

// unknown is the cell of a count that is not known.
const unknown = "Unknown"

// cells returns a table row in the order of columns.
func cells(v *views.DeploymentIntent, age string) []any {
	s := &v.Status
	ready := ptr.Deref(meta.FindStatusCondition(s.Conditions, views.ConditionReady), metav1.Condition{Status: metav1.ConditionUnknown})
	proxies := unknown
	if p := s.Proxies; p != nil {
		proxies = fmt.Sprintf("%d/%d", p.Ready, p.Total)
	}

	routes := unknown
	backends := unknown
	if r := s.Routing; r != nil {
		routes = strconv.Itoa(int(r.Routes))
		backends = fmt.Sprintf("%d/%d", r.Backends-r.BackendsWithoutEndpoints, r.Backends)
	}

	reason := s.Reason
	if s.Pin != nil {
		reason = strings.TrimPrefix(reason+",Pinned", ",")
	}

	checksum := ptr.Deref(s.Intent, views.Intent{}).Checksum
	return []any{
		v.Name, string(ready.Status), proxies, string(s.Recovery), reason, age,
		routes, backends, checksum, s.Checkpoint, s.Leader, string(ptr.Deref(s.Canary, views.Canary{}).State),
	}
}
