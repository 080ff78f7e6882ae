// Package columns defines the table columns of ServedRoutes. It is separate from the REST storage so that the
// kubectl plugin can print the same table without linking k8s.io/apiserver.
package columns

import (
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxHosts keeps a row readable.
const maxHosts = 3

// Definitions are the table columns of ServedRoutes.
var Definitions = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the Ingress, or kind and name of the route."},
	{Name: "Fleet", Type: "string", Description: "Namespace of each fleet, and the name of its template if that differs."},
	{Name: "State", Type: "string", Description: "Served, Degraded, Unavailable, Closed, Pending, Removing or Unknown."},
	{Name: "Access", Type: "string", Description: "Access of the most open path: Public, Unknown, Restricted, Authenticated or None."},
	{Name: "Certificate", Type: "string", Description: "Time until the first certificate expires."},
	{Name: "Reason", Type: "string", Description: "Reason of the worst problem."},
	{Name: "Hosts", Type: "string", Priority: 1, Description: "First hosts that the object declares or is served on. * stands for all hosts."},
	{Name: "Message", Type: "string", Priority: 1, Description: "Explanation of the reason."},
}

// Cells returns a table row in the order of Definitions.
func Cells(v *views.ServedRoute, now time.Time) []any {
	s := &v.Status
	var fleets []string
	for _, f := range s.Fleets {
		fleets = append(fleets, strings.TrimSuffix(f.Namespace+"/"+f.Name, "/"+f.Namespace))
	}

	var certificate string
	if expiry := s.CertificateNotAfter; expiry != nil {
		certificate = "Expired"
		if expiry.After(now) {
			certificate = duration.HumanDuration(expiry.Sub(now))
		}
	}
	return []any{
		v.Name, strings.Join(fleets, ","), string(s.State), string(s.Access), certificate, s.Reason, formatHosts(s.Hosts), s.Explanation(),
	}
}

// formatHosts returns the first hosts, followed by "..." if there are more.
func formatHosts(hosts []string) string {
	if len(hosts) > maxHosts {
		return strings.Join(hosts[:maxHosts], ",") + ",..."
	}
	return strings.Join(hosts, ",")
}
