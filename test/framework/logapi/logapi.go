// Package logapi serves a change log to the plugin's code, with the API server's REST storage but without a network.
package logapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/changerecord"
)

// API serves only the list of records and their content, which the role retained-auditor allows. Other requests fail the test.
type API struct {
	// Cluster is a client for one namespace.
	Cluster *source.Cluster
	// Records counts the records that were listed, and Downloads the requests for content.
	Records, Downloads int

	t       testing.TB
	storage *changerecord.Storage
	content rest.Connecter
}

// New serves the records in caches, whose content is in log.
func New(t testing.TB, namespace string, caches *viewfeed.Views, log changerecord.Log) *API {
	t.Helper()
	a := &API{t: t, storage: changerecord.NewStorage(caches.Records, nil, log)}
	a.content = a.storage.Resources(nil)["changerecords/content"].(rest.Connecter)

	var err error
	if a.Cluster, err = source.NewCluster(&restclient.Config{Host: "http://logapi.invalid", Transport: a}, namespace); err != nil {
		t.Fatal(err)
	}
	return a
}

// OfStore serves the records that a store has now.
func OfStore(t testing.TB, namespace string, s *store.Store) *API {
	t.Helper()
	caches := viewfeed.NewViews(time.Now(), viewfeed.NewMetrics(prometheus.NewRegistry()))
	t.Cleanup(caches.Close)
	for _, fleet := range s.Fleets() {
		for _, r := range s.Records(fleet) {
			caches.Records.Set(r)
		}
	}
	return New(t, namespace, caches, storedLog{s})
}

var recordsPath = regexp.MustCompile(`/namespaces/([^/]+)/changerecords(?:/([^/]+)/content)?$`)

// RoundTrip implements http.RoundTripper.
func (a *API) RoundTrip(r *http.Request) (*http.Response, error) {
	match := recordsPath.FindStringSubmatch(r.URL.Path)
	if match == nil || r.Method != http.MethodGet {
		a.t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		return nil, errors.ErrUnsupported
	}

	ctx := genericapirequest.WithNamespace(r.Context(), match[1])
	w := responder{httptest.NewRecorder()}
	if name := match[2]; name != "" {
		a.Downloads++
		handler, err := a.content.Connect(ctx, name, nil, w)
		if err != nil {
			return nil, err
		}

		handler.ServeHTTP(w, r)
		return w.Result(), nil
	}

	selector := fields.ParseSelectorOrDie(r.URL.Query().Get("fieldSelector"))
	list, err := a.storage.List(ctx, &metainternalversion.ListOptions{FieldSelector: selector})
	if err != nil {
		return nil, err
	}

	a.Records += len(list.(*views.ChangeRecordList).Items)
	w.Object(http.StatusOK, list)
	return w.Result(), nil
}

type responder struct{ *httptest.ResponseRecorder }

func (w responder) Object(code int, o runtime.Object) {
	w.Header().Set("Content-Type", runtime.ContentTypeJSON)
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(o) // the client reports a malformed body
}

func (w responder) Error(err error) {
	status := err.(apierrors.APIStatus).Status()
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	w.Object(int(status.Code), &status)
}

// storedLog is a changerecord.Log without a recorder.
type storedLog struct{ *store.Store }

func (storedLog) Check(context.Context, string) (string, error) { return "", nil }

func (l storedLog) PublicKeys() ([]byte, error) { return l.Keys().PEM(), nil }

func (storedLog) Attest(*views.RetainedCheckpoint, string) (views.Envelope, error) {
	return views.Envelope{}, errors.ErrUnsupported
}
