package served

import (
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func describeShare(s rows.Share) views.IngressShare {
	requests := "all while the route's Service has no endpoints"
	if s.IsCanary() {
		requests = s.Weight + " of " + s.Total
	}
	if s.Cookie != "" {
		requests = "cookie " + s.Cookie + ", " + requests
	}
	if s.Header != "" {
		requests = "header " + s.Header + ", " + requests
	}
	return views.IngressShare{Ingress: clean(s.Ingress, maxNameBytes), Service: clean(s.ServicePort(), maxNameBytes), Requests: clean(requests, maxNameBytes)}
}
