package controllertest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Verify runs the plugin's verification on the stored objects. Its views are those of the API server.
func (in *Installation) Verify() *source.Report {
	in.T.Helper()
	var items []map[string]any
	for _, resource := range []string{"haproxytemplateconfigs", "haproxycfgs", "haproxymapfiles", "haproxygeneralfiles", "leases", "secrets"} {
		items = append(items, in.Server.Objects(resource)...)
	}
	raw, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	in.Must(err)
	input, err := (&source.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(raw)}).Read()
	in.Must(err)
	report, err := source.Verify(input)
	in.Must(err)
	return report
}

// pluginTransport adds the watched objects to the API server. It fails the test if a dry run exceeds its permissions.
type pluginTransport struct {
	*Scenario
	next      http.RoundTripper
	forbidden string
}

var dryRunPaths = regexp.MustCompile(`/(v1|ingresses|ingressclasses|services|namespaces|leases|haproxy[a-z]+(/[^/]+)?)$`)

func (p pluginTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet || !dryRunPaths.MatchString(r.URL.Path) || strings.Contains(r.URL.Path, "/secrets") {
		p.T.Errorf("unexpected request: %s %s", r.Method, r.URL)
	}
	response := httptest.NewRecorder()
	respond := func(body any, err error) (*http.Response, error) {
		p.Must(errors.Join(err, json.NewEncoder(response).Encode(body)))
		return response.Result(), nil
	}
	if path.Base(r.URL.Path) == p.forbidden {
		response.WriteHeader(http.StatusForbidden)
		return response.Result(), nil
	}
	_, target, _ := strings.Cut(r.URL.Path[1:], "/")
	for _, gvr := range WatchedKinds {
		switch version := gvr.GroupVersion().String(); target {
		case version:
			return respond(objectDiscovery{objects: p.Objects}.ServerResourcesForGroupVersionWithContext(r.Context(), version))
		case version + "/" + gvr.Resource:
			return respond(p.Objects.Client.Resource(gvr).List(r.Context(), metav1.ListOptions{}))
		}
	}
	return p.next.RoundTrip(r)
}

func (s *Scenario) PluginCluster(forbidden string) *source.Cluster {
	config := s.Server.Config("plugin")
	config.Transport = pluginTransport{s, config.Transport, forbidden}
	cluster, err := source.NewCluster(config, Namespace)
	s.Must(err)
	return cluster
}

func (s *Scenario) DryRun(manifests, base string) *dryrun.ImpactReport {
	s.T.Helper()
	return s.DryRunOn(s.PluginCluster(""), manifests, base)
}

func (s *Scenario) DryRunOn(cluster *source.Cluster, manifests, base string) *dryrun.ImpactReport {
	s.T.Helper()
	read := func(text string) dryrun.Manifests {
		found, err := dryrun.ReadManifests(&source.Files{Paths: []string{"-"}, Stdin: strings.NewReader(text)})
		s.Must(err)
		return found
	}
	report, err := dryrun.Run(s.T.Context(), dryrun.Request{Cluster: cluster, Namespace: Namespace, Files: read(manifests), Base: read(base), Now: time.Now()})
	s.Must(err)
	return report
}

func (s *Scenario) ExpectDryRun(report *dryrun.ImpactReport, want dryrun.Result, part string) {
	s.T.Helper()
	var text strings.Builder
	s.Must(report.Print(&text))
	if report.Result != want || !strings.Contains(text.String(), part) || strings.Contains(text.String(), "hunter2") {
		s.T.Errorf("want %s with %q and without secrets, got:\n%s", want, part, &text)
	}
}

func ManifestOf(kind, key, annotations, spec string) string {
	namespace, name, _ := strings.Cut(key, "/")
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: %s, name: %s, annotations: {%s}}, spec: {%s}}\n",
		WatchedKinds[kind].GroupVersion(), kind, namespace, name, annotations, spec)
}

func (s *Scenario) TemplateManifest() string {
	template := v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: TemplateName}, Spec: s.Spec}
	template.SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig))
	text, err := json.Marshal(template)
	s.Must(err)
	return string(text)
}

// AcceptingDryRuns responds to the dry runs that fakeapi does not implement.
type AcceptingDryRuns struct{ Next http.RoundTripper }

func (a AcceptingDryRuns) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("dryRun") {
		return httptest.NewRecorder().Result(), nil
	}
	return a.Next.RoundTrip(r)
}

func (s *Tenants) GatewayCluster() *source.Cluster {
	config := s.Server.Config("plugin")
	config.Transport = AcceptingDryRuns{Next: config.Transport}
	cluster, err := source.NewCluster(config, Namespace)
	s.Must(err)
	return cluster
}

// ExpectPreview checks that a text has each part, except those that begin with "!".
func ExpectPreview(t *testing.T, text string, parts ...string) {
	t.Helper()
	t.Log(text)
	for _, each := range append(parts, "!hunter2") {
		if part, unwanted := strings.CutPrefix(each, "!"); strings.Contains(text, part) == unwanted {
			t.Errorf("want %q", each)
		}
	}
}

// DirectCluster is for the plugin if all objects are in fakeapi.
func (s *Tenants) DirectCluster() *source.Cluster {
	cluster, err := source.NewCluster(s.Server.Config("plugin"), Namespace)
	s.Must(err)
	return cluster
}

func (s *Tenants) PreviewResume() string {
	var text strings.Builder
	s.Must(dryrun.PrintPending(s.T.Context(), &text, s.PluginCluster(""), Namespace, TemplateName))
	return text.String()
}
