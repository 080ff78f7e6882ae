package library

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// corpusEntry is an Ingress of testdata/ingress/corpus.yaml, which describes the fields.
type corpusEntry struct {
	Name               string            `json:"name"`
	Asks               []string          `json:"asks"`
	Closed             bool              `json:"closed"`
	Authenticated      bool              `json:"authenticated"`
	Refuses            string            `json:"refuses"`
	Hostless           bool              `json:"hostless"`
	SharesHostWith     string            `json:"sharesHostWith"`
	TLS                string            `json:"tls"`
	Paths              []string          `json:"paths"`
	PathType           string            `json:"pathType"`
	Annotations        map[string]string `json:"annotations"`
	ServiceAnnotations map[string]string `json:"serviceAnnotations"`
}

func (e *corpusEntry) namespace() string { return cmp.Or(e.SharesHostWith, e.Name) }

func (e *corpusEntry) host() string { return e.namespace() + ".example" }

func (e *corpusEntry) asks(protection string) bool { return slices.Contains(e.Asks, protection) }

func (e *corpusEntry) paths() []string {
	if len(e.Paths) == 0 {
		return []string{"/"}
	}
	return e.Paths
}

// start starts an application that responds with the entry's name. It returns the entry's Ingress,
// Service and EndpointSlice.
func (e *corpusEntry) start(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, e.Name) }))
	if e.asks("backendTLS") {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)

	metadata := func(annotations map[string]string) []byte {
		text, err := json.Marshal(map[string]any{"namespace": e.namespace(), "name": e.Name, "annotations": annotations})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	var paths []string
	for _, path := range e.paths() {
		paths = append(paths, fmt.Sprintf("{path: %q, pathType: %s, backend: {service: {name: %s, port: {number: 80}}}}", path, cmp.Or(e.PathType, "Prefix"), e.Name))
	}
	host := e.host()
	if e.Hostless {
		host = ""
	}
	entries := map[string]string{
		"full":          "{hosts: [" + e.host() + "], secretName: tls}",
		"withoutSecret": "{hosts: [" + e.host() + "]}",
		"withoutHosts":  "{secretName: tls}",
	}
	return fmt.Sprintf(`---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: %s, spec: {ingressClassName: holdfast, tls: [%s], rules: [{host: %q, http: {paths: [%s]}}]}}
---
{apiVersion: v1, kind: Service, metadata: %s, spec: {ports: [{port: 80}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: %s, name: %s, labels: {kubernetes.io/service-name: %[7]s}}, addressType: IPv4, ports: [{port: %d}], endpoints: [{addresses: [127.0.0.1]}]}
`, metadata(e.Annotations), entries[e.TLS], host, strings.Join(paths, ", "), metadata(e.ServiceAnnotations), e.namespace(), e.Name, portOf(t, server))
}

// isExplained reports whether a problem tells the owner which annotation closes the Ingress.
func (e *corpusEntry) isExplained(problems []model.Problem) bool {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(e.Annotations)), maps.Keys(e.ServiceAnnotations))
	return slices.ContainsFunc(problems, func(p model.Problem) bool {
		return p.Object == model.Object{Kind: "Ingress", Namespace: e.namespace(), Name: e.Name} && strings.Contains(p.Message, "403") &&
			slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(p.Message, key) })
	})
}

// startCorpus serves the entries with a default certificate and with rules without a host allowed.
// The proxy expects the PROXY protocol, so that a test can use any client address.
func startCorpus(t *testing.T, entries []corpusEntry) (ingressProxy, []model.Problem) {
	t.Helper()
	template := loadTemplate(t, ingressTemplate)
	rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`, `tenants.hostlessNamespaces: ["*"]`)
	objects := "---\n{apiVersion: v1, kind: Service, metadata: {namespace: edge, name: proxy}}\n"
	certificate, key := rendertest.KeyPair(t, "default.example")
	secrets := render.Kind{}
	secrets.Objects = append(secrets.Objects, rendertest.TLSSecret("edge", "tls", certificate, key))
	for i := range entries {
		e := &entries[i]
		objects += e.start(t)
		if e.TLS != "" && e.SharesHostWith == "" {
			certificate, key := rendertest.KeyPair(t, e.host())
			secrets.Objects = append(secrets.Objects, rendertest.TLSSecret(e.Name, "tls", certificate, key))
		}
	}
	snapshot := readObjects(t, []byte(objects), template)
	snapshot["certificates"] = secrets
	r := mustCompile(t, template)
	out := mustRender(t, r, snapshot, render.Options{})
	configuration := regexp.MustCompile(`:(8080|8443)" v6only`).ReplaceAllString(string(out.Configuration), "$0 accept-proxy")
	return startProxy(t, out.Output, configuration), out.Problems
}

// listedClient is in every source list of the corpus, and otherClient is in none.
const listedClient, otherClient = "10.1.2.3", "203.0.113.9"

// getAs sends a request from the given client address. Its forged headers claim that it comes from
// listedClient over HTTPS.
func (p ingressProxy) getAs(t *testing.T, client, scheme, host, path string) reply {
	t.Helper()
	connection := dial(t, map[string]string{"http": p.web, "https": p.tls}[scheme])
	defer func() { _ = connection.Close() }()
	if _, err := fmt.Fprintf(connection, "PROXY TCP4 %s 192.0.2.1 40000 443\r\n", client); err != nil {
		t.Fatal(err)
	}
	if scheme == "https" {
		connection = tls.Client(connection, &tls.Config{ServerName: host, InsecureSkipVerify: true}) // other tests check certificates
	}
	return exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: "+host, "X-Forwarded-For: "+listedClient, "X-Real-IP: "+listedClient, "X-Forwarded-Proto: https")
}

// No Ingress may be less protected than its author asked. Each one either works, or responds with
// 403 and tells its owner why.
func TestIngressLibrary_PublicIngressesKeepTheirProtection(t *testing.T) {
	text := rendertest.ReadFile(t, "testdata/ingress/corpus.yaml")
	var entries []corpusEntry
	if err := yaml.UnmarshalStrict(text, &entries); err != nil {
		t.Fatal(err)
	}
	p, problems := startCorpus(t, entries)
	for _, e := range entries {
		t.Run(e.Name, func(t *testing.T) {
			if !e.Closed && (e.asks("credentials") && !e.Authenticated || e.asks("rules") && e.Refuses == "") {
				t.Fatal("the built-in template cannot provide this protection, so the entry must be closed")
			}
			if got := e.isExplained(problems); got != e.Closed {
				t.Errorf("a problem explains a 403 response: %t, want %t", got, e.Closed)
			}
			for _, path := range e.paths() {
				for _, client := range []string{listedClient, otherClient} {
					for _, scheme := range []string{"http", "https"} {
						got := p.getAs(t, client, scheme, e.host(), strings.TrimSuffix(path, "/")+"/page")
						want := http.StatusOK
						switch {
						case scheme == "http" && e.asks("https") && got.status != http.StatusForbidden:
							want = http.StatusPermanentRedirect
						case e.Closed, path == e.Refuses, e.asks("sources") && client == otherClient:
							want = http.StatusForbidden
						case e.Authenticated:
							want = http.StatusServiceUnavailable
						}
						if got.status != want || want == http.StatusOK && got.body != e.Name {
							t.Errorf("%s over %s from %s: got %d %q, want %d", path, scheme, client, got.status, got.body, want)
						}
					}
				}
			}
		})
	}
}
