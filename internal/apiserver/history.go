package apiserver

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/registry/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/teamhistory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute"
)

// historyStorage returns the storage for servedroutes/history. It needs both ServedRoutes and the change log.
func (s *server) historyStorage() rest.Storage { return servedroute.NewHistoryStorage(s.readHistory) }

// readHistory answers from memory. It omits the cause of a failure, which can name other namespaces.
func (s *server) readHistory(namespace, name string) (*views.RouteHistory, error) {
	logs, err := s.recorder.TeamLogs(func(fleetNamespace string) bool { return s.routes.MayReportOn(fleetNamespace, namespace) })
	if cmp.Or(err, s.feed.Ready(), s.routes.Check()) != nil {
		return nil, registry.NewUnavailable(views.Resource("servedroutes"), name,
			"the history is not available; if this lasts, ask the operator to check the log of holdfast-apiserver")
	}

	created, exists := s.routes.NamespaceCreated(namespace)
	if !exists {
		return nil, apierrors.NewNotFound(corev1.Resource("namespaces"), namespace)
	}

	routes, _, err := s.views.Routes.List(namespace, nil)
	if err != nil {
		return nil, err
	}

	query := teamhistory.Query{Namespace: namespace, Name: name, Created: created, Routes: routes, Now: time.Now()}
	return teamhistory.Select(query, logs), nil
}
