package servedroute

import (
	"context"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

const (
	// maxHistories limits the histories that are computed or sent at a time. One namespace may have half of them.
	maxHistories      = 8
	retryAfterSeconds = 1
)

// ReadHistory returns the history of a ServedRoute, or of its namespace if the name is views.AllRoutes.
type ReadHistory func(namespace, name string) (*views.RouteHistory, error)

// HistoryStorage is the REST storage for servedroutes/history.
type HistoryStorage struct {
	read  ReadHistory
	slots *registry.Budget
	// reading lets one history be computed at a time, so that a flood of requests keeps at most one core busy.
	reading sync.Mutex
}

var _ rest.Getter = (*HistoryStorage)(nil)

// NewHistoryStorage returns a HistoryStorage that serves the results of read.
func NewHistoryStorage(read ReadHistory) *HistoryStorage {
	return &HistoryStorage{read: read, slots: registry.NewBudget(maxHistories)}
}

// New implements rest.Storage.
func (s *HistoryStorage) New() runtime.Object { return &views.RouteHistory{} }

// Destroy implements rest.Storage. There is nothing to release.
func (s *HistoryStorage) Destroy() {}

// Get implements rest.Getter. It returns 429 Too Many Requests while the namespace, or the server, has no free slot.
func (s *HistoryStorage) Get(ctx context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	// The whole namespace counts as one user, because a tenant can create any number of ServiceAccounts.
	namespace := genericapirequest.NamespaceValue(ctx)
	tenant := genericapirequest.WithUser(ctx, &user.DefaultInfo{Name: namespace})
	if !s.slots.TryAcquire(tenant, 1) {
		return nil, apierrors.NewTooManyRequests("too many concurrent requests for a history; retry later", retryAfterSeconds)
	}

	// The slot is held until this method has returned and the response has been sent, which ends ctx.
	defer func() { context.AfterFunc(ctx, func() { s.slots.Release(tenant, 1) }) }()

	s.reading.Lock()
	defer s.reading.Unlock()
	history, err := s.read(namespace, name)
	if err != nil {
		return nil, err
	}
	return history, nil
}
