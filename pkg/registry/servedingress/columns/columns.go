// Package columns defines the table columns of ServedIngresses. It is separate from the REST storage so that the
// kubectl plugin can print the same table without linking k8s.io/apiserver.
package columns

import (
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Definitions are the table columns of ServedIngresses.
var Definitions = []metav1.TableColumnDefinition{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the Ingress."},
	{Name: "Fleet", Type: "string", Description: "Namespace of each fleet, and the name of its template if that differs."},
	{Name: "State", Type: "string", Description: "Served, Degraded, Closed, Pending, Removing or Unknown."},
	{Name: "Access", Type: "string", Description: "Access of the most open path: Public, Unknown, Restricted, Authenticated or None."},
	{Name: "Certificate", Type: "string", Description: "Time until the first certificate expires."},
	{Name: "Reason", Type: "string", Description: "Reason of the worst problem."},
	{Name: "Message", Type: "string", Priority: 1, Description: "Explanation of the reason."},
}

// Cells returns a table row in the order of Definitions.
func Cells(v *views.ServedIngress, now time.Time) []any {
	s := &v.Status
	var fleets []string
	for _, f := range s.Fleets {
		fleets = append(fleets, strings.TrimSuffix(f.Namespace+"/"+f.Name, "/"+f.Namespace))
	}
	var certificate string
	switch expiry := s.CertificateNotAfter; {
	case expiry == nil:
	case expiry.After(now):
		certificate = duration.HumanDuration(expiry.Sub(now))
	default:
		certificate = "Expired"
	}
	return []any{v.Name, strings.Join(fleets, ","), string(s.State), string(s.Access), certificate, s.Reason, s.Message}
}
