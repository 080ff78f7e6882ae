package servedroute

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestHistory_FloodIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		s := NewHistoryStorage(func(string, string) (*views.RouteHistory, error) {
			reads++
			return &views.RouteHistory{}, nil
		})

		// flood sends requests as different users, whose responses stay unread until ctx ends.
		flood := func(ctx context.Context, namespace string, wantServed int) {
			t.Helper()
			reads = 0
			for i := range 100 {
				asUser := genericapirequest.WithUser(ctx, &user.DefaultInfo{Name: fmt.Sprint("account-", i)})
				_, err := s.Get(genericapirequest.WithNamespace(asUser, namespace), views.AllRoutes, nil)
				if _, suggestsRetry := apierrors.SuggestsClientDelay(err); err != nil && (!apierrors.IsTooManyRequests(err) || !suggestsRetry) {
					t.Fatalf("got %v, want 429 with Retry-After", err)
				}
			}

			if reads != wantServed {
				t.Errorf("%d requests of namespace %s were served, want %d", reads, namespace, wantServed)
			}
		}

		hostile, disconnect := context.WithCancel(t.Context())
		flood(hostile, "hostile", maxHistories/2)
		flood(t.Context(), "web", maxHistories/2)
		flood(t.Context(), "blog", 0)

		disconnect()
		synctest.Wait()
		flood(t.Context(), "blog", maxHistories/2)
	})
}
