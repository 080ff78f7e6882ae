package preview

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// secretsIn returns dependencies on the Secrets 0 to count-1 of each namespace.
func secretsIn(count int, namespaces ...string) (all []routes.Dependency) {
	for _, namespace := range namespaces {
		for n := range count {
			all = append(all, routes.Dependency{Object: model.Object{Kind: "Secret", Namespace: namespace, Name: fmt.Sprint(n)}})
		}
	}
	return all
}

func TestReadSecrets_ReadsOneNamespaceConcurrently(t *testing.T) {
	// After the first request, the server responds only once all others have arrived.
	var requests atomic.Int32
	arrived := make(chan struct{})
	cluster := clitest.ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := requests.Add(1); {
		case n == concurrentReads+1:
			close(arrived)
		case n > 1:
			select {
			case <-arrived:
			case <-r.Context().Done():
			}
		}
		fmt.Fprintf(w, `{"metadata": {"name": %q}}`, path.Base(r.URL.Path))
	}), "")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	in := &Input{}
	wanted := secretsIn(concurrentReads+1, "a", "a")
	if _, err := readSecrets(ctx, cluster, &Request{}, wanted, in); err != nil {
		t.Fatal(err)
	}

	if got := int(requests.Load()); got != concurrentReads+1 || len(in.Secrets) != got {
		t.Fatalf("%d requests for %d Secrets, want %d", got, len(in.Secrets), concurrentReads+1)
	}
	for i, s := range in.Secrets {
		if s.Name != wanted[i].Name {
			t.Errorf("Secret %d is %s, want the order of the dependencies", i, s.Name)
		}
	}
}

func TestReadSecrets_StopsAtDenialsAndErrors(t *testing.T) {
	var denials atomic.Int32
	cluster := clitest.ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.URL.Path, "/closed/"):
			denials.Add(1)
			w.WriteHeader(http.StatusForbidden)
		case strings.HasSuffix(r.URL.Path, "/partly/secrets/3"):
			w.WriteHeader(http.StatusForbidden)
		case strings.HasSuffix(r.URL.Path, "/broken/secrets/3"):
			w.WriteHeader(http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}), "")

	in := &Input{}
	lookedUp, err := readSecrets(t.Context(), cluster, &Request{}, secretsIn(100, "partly", "closed", "open"), in)
	if err != nil || len(lookedUp) != 3+100 || denials.Load() != 1 {
		t.Errorf("looked up %d Secrets with %d denials and error %v, want 103 with 1 denial", len(lookedUp), denials.Load(), err)
	}

	const why = ", because reading them is forbidden"
	if diff := cmp.Diff([]string{"the Secrets of namespace partly" + why, "the Secrets of namespace closed" + why}, in.Unread); diff != "" {
		t.Errorf("unread (-want +got):\n%s", diff)
	}

	_, err = readSecrets(t.Context(), cluster, &Request{}, secretsIn(100, "open", "broken"), &Input{})
	if !strings.Contains(fmt.Sprint(err), "broken/3") {
		t.Errorf("error %v, want that of Secret broken/3", err)
	}
}
