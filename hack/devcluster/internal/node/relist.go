package node

import (
	"net/http"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// relistTransport forces informers to relist after kube-apiserver was unreachable. etcd may have
// been restored from a snapshot in the meantime, and a watch from a resourceVersion newer than the
// snapshot receives no events. A real cluster restarts its kubelets after a restore, but
// restarting this node would kill its pods.
type relistTransport struct {
	next http.RoundTripper
	// failed holds the path and field selector of each watch whose last request failed.
	failed sync.Map
}

// RoundTrip implements http.RoundTripper.
func (r *relistTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	query := request.URL.Query()
	if query.Get("watch") != "true" || query.Get("sendInitialEvents") == "true" {
		return r.next.RoundTrip(request)
	}
	watched := request.URL.Path + "?" + query.Get("fieldSelector")
	if _, failed := r.failed.LoadAndDelete(watched); failed {
		return nil, apierrors.NewResourceExpired("kube-apiserver was unreachable; relist required")
	}
	response, err := r.next.RoundTrip(request)
	if err != nil {
		r.failed.Store(watched, true)
	}
	return response, err
}
