package library

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

func readMonitoring(t *testing.T, name string) []byte {
	t.Helper()
	return rendertest.ReadFile(t, "../../manifests/components/monitoring/"+name)
}

// readRoutes lets the agent read the maps of an output once.
func (p *meteredPod) readRoutes(out *render.RenderedOutput) {
	if err := p.metrics.SyncRoutes(os.DirFS(rendertest.WriteOutput(p.t, out.Output))); err != nil {
		p.t.Fatal(err)
	}
}

func (p *meteredPod) scrape() string {
	response := httptest.NewRecorder()
	promhttp.HandlerFor(p.registry, promhttp.HandlerOpts{}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return response.Body.String()
}

func TestMonitoring_ScrapeIsSmallAndComplete(t *testing.T) {
	effort.SkipIfShort(t)
	const backends, maxSeries = 3000, 300
	var objects strings.Builder
	for i := range backends {
		objects.WriteString(ingressYAML(1, fmt.Sprint("n", i), "site", fmt.Sprintf("h%d.example", i), rootToWeb+"}"))
	}
	out := renderObjects(t, objects.String())
	if len(out.Plan.Backends) < backends {
		t.Fatalf("the output has only %d backends", len(out.Plan.Backends))
	}
	pod := newMeteredPod(t)
	pod.startAgent()
	pod.readRoutes(out)
	exporter := ingressProxy{web: filepath.Join(filepath.Dir(pod.startWorker(out).web), "8405.sock")}
	var monitor struct {
		Spec struct {
			PodMetricsEndpoints []struct {
				Port   string
				Params url.Values
			}
		}
	}
	if err := yaml.Unmarshal(readMonitoring(t, "pods.yaml"), &monitor); err != nil {
		t.Fatal(err)
	}
	got := pod.scrape()
	for _, endpoint := range monitor.Spec.PodMetricsEndpoints {
		if endpoint.Port == "metrics" {
			text, _ := exporter.get(t, "http://pod/metrics?"+endpoint.Params.Encode())
			got += text
		}
	}
	if series := strings.Count(got, "\nhaproxy_") + strings.Count(got, "\nholdfast_"); series > maxSeries {
		t.Errorf("a scrape has %d series, want at most %d", series, maxSeries)
	}
	for _, file := range []string{"dashboard.json", "rules.yaml"} {
		names := regexp.MustCompile(`\bhaproxy_[a-z_]+`).FindAllString(string(readMonitoring(t, file)), -1)
		if len(names) == 0 {
			t.Errorf("%s queries no metric of HAProxy", file)
		}
		for _, name := range names {
			if !strings.Contains(got, "\n"+name+"{") && !strings.Contains(got, "\n"+name+" ") {
				t.Errorf("%s queries %s, which is not scraped", file, name)
			}
		}
	}
}

func TestMonitoring_PrometheusNamesClosedIngresses(t *testing.T) {
	effort.SkipIfShort(t)
	const listed = "allowlist-source-range: 192.0.2.0/24"
	const challenge = "/.well-known/acme-challenge/token"
	// site returns the Ingress shop/NAME for NAME.example/NAME, after replacing pairs of texts.
	site := func(name, annotations string, pairs ...string) string {
		return strings.NewReplacer(append(pairs, "shop.example", name+".example")...).Replace(annotatedYAML("/"+name, strings.Split(annotations, " & ")...))
	}
	healthy := startApp(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	faulty := "---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: guarded, annotations: {haproxy.org/allow-list: x}}, spec: {ports: [{port: 80}]}}\n"
	statuses := map[string]int{"shop.example/": 401, "shop.example/../x": 400, "unknown.example/": 404}
	for _, tc := range []struct {
		object, target string
		status         int
	}{
		{site("listed", listed), "listed.example/listed", 403},
		{site("moved", "permanent-redirect: 'https://example.org'"), "moved.example/moved", 301},
		{site("private", "permanent-redirect: 'https://example.org' & "+listed), "private.example/private", 403},
		{site("limited", "limit-rpm: '1'"), "limited.example//limited", 400},
		{site("denied", "server-snippet: 'location /x { deny all; }'"), "denied.example/x", 403},
		{site("loose", listed, "Prefix", "ImplementationSpecific"), "loose.example/loose.php", 403},
		{site("spelled", listed, "/spelled", "/@me"), "spelled.example/%40me", 403},
		{site("solver", "configuration-snippet: 'return 404;'", "/solver", challenge), "solver.example" + challenge + "/x", 404},
	} {
		healthy += tc.object
		statuses[tc.target] = tc.status
	}
	var closed []string
	for _, tc := range []struct{ name, host, object string }{
		{"typo", "typo", site("typo", "whitelist-source-range: 10.0.0.0/33")},
		{"unsupported", "unsupported", site("unsupported", "enable-modsecurity: 'true'")},
		{"password", "password", site("password", "auth-type: basic & auth-secret: missing")},
		{"login", "login", site("login", "auth-url: 'http://login.other.svc/'")},
		{"ca", "ca", site("ca", "auth-tls-secret: shop/missing")},
		{"beside-ca", "ca", site("beside-ca", "a: b", "shop.example", "ca.example")},
		{"snippet", "snippet", site("snippet", "server-snippet: 'internal;'")},
		{"beside-snippet", "snippet", site("beside-snippet", "a: b", "shop.example", "snippet.example")},
		{"unlisted", "unlisted", site("unlisted", "a: b") + site("sources", "server-snippet: 'allow 192.0.2.1; deny all;'", "shop.example", "unlisted.example")},
		{"service", "service", site("service", "a: b", "name: web", "name: guarded")},
		{"backend", "backend", site("backend", listed, "name: web", "name: In_valid")},
		{"expression", "expression", site("expression", "use-regex: 'true' & "+listed, "/expression", "/expression(", "Prefix", "ImplementationSpecific")},
		{"held", "shop", heldMarker + annotatedYAML("/held", listed)},
	} {
		faulty += tc.object
		closed = append(closed, "shop/"+tc.name)
		statuses[tc.host+".example/"+tc.name] = http.StatusForbidden
	}
	slices.Sort(closed)

	out := renderObjects(t, healthy+faulty)
	pod := newMeteredPod(t)
	pod.startAgent()
	p := pod.startWorker(out)
	for target, want := range statuses {
		host, path, _ := strings.Cut(target, "/")
		connection := dial(t, p.web)
		if got := exchange(t, connection, "GET /"+path+" HTTP/1.1", "Host: "+host); got.status != want {
			t.Errorf("%s: status = %d, want %d", target, got.status, want)
		}
		_ = connection.Close()
	}
	pod.readRoutes(out)

	// Start Prometheus after the requests. The alert must fire even if no metric changes between two scrapes.
	address := pod.startPrometheus()
	const alerts = `ALERTS{alertstate="firing", ingress!=""}`
	awaitIngresses(t, address, alerts, closed)
	var panel string
	if err := json.Unmarshal(regexp.MustCompile(`"max .*holdfast_agent_ingress_closed.*"`).Find(readMonitoring(t, "dashboard.json")), &panel); err != nil {
		t.Fatal(err)
	}
	for selected, want := range map[string][]string{".*": closed, "typo": {"shop/typo"}} {
		awaitIngresses(t, address, strings.NewReplacer("$namespace", "edge", "$ingress_namespace", "shop", "$ingress", selected).Replace(panel), want)
	}
	pod.readRoutes(renderObjects(t, healthy+site("typo", listed)))
	awaitIngresses(t, address, alerts, nil)
}

// The alert tells the operator to look for the cause, so each closed Ingress must have one.
func TestMonitoring_ClosedIngressesHaveProblems(t *testing.T) {
	effort.SkipIfShort(t)
	pod := newMeteredPod(t)
	pod.startAgent()
	protected := strings.NewReplacer("set-real-ip-from: x", "allowlist-source-range: 192.0.2.1", "alias: x", "server-snippet: 'location /a { deny all; }'")
	for seed := range uint64(3) {
		out := renderObjects(t, protected.Replace(randomCluster(rand.New(rand.NewPCG(seed, 0)))))
		pod.readRoutes(out)
		closed := regexp.MustCompile(`ingress_closed\{ingress="(.*)",ingress_namespace="(.*)"`).FindAllStringSubmatch(pod.scrape(), -1)
		if len(closed) == 0 {
			t.Error("no Ingress is closed")
		}
		for _, labels := range closed {
			explains := func(p model.Problem) bool {
				return p.Name == labels[1] && p.Namespace == labels[2] && p.Effect >= model.Closed
			}
			if !slices.ContainsFunc(out.Problems, explains) {
				t.Errorf("Ingress %s/%s is reported as closed without a cause", labels[2], labels[1])
			}
		}
	}
}

// startPrometheus scrapes the agent, and evaluates the shipped rules with short ranges and delays. It returns its address.
func (p *meteredPod) startPrometheus() string {
	t := p.t
	binary := requires.Program(t, "prometheus")
	agent := httptest.NewServer(promhttp.HandlerFor(p.registry, promhttp.HandlerOpts{}))
	t.Cleanup(agent.Close)
	_, rules, _ := strings.Cut(string(readMonitoring(t, "rules.yaml")), "\nspec:\n")
	dir := t.TempDir()
	for name, content := range map[string]string{
		"rules.yaml": regexp.MustCompile(`\b\d+[mh]\b`).ReplaceAllString(rules, "3s"),
		"prometheus.yml": fmt.Sprintf(`{global: {scrape_interval: 1s, evaluation_interval: 1s}, rule_files: [rules.yaml],
  scrape_configs: [{job_name: agent, static_configs: [{targets: [%q], labels: {namespace: edge}}]}]}`, agent.Listener.Addr()),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	address := fmt.Sprint("127.0.0.1:", freeport.Reserve(t))
	cmd := exec.CommandContext(t.Context(), binary, "--web.listen-address="+address, "--storage.tsdb.path="+dir, "--config.file="+dir+"/prometheus.yml", "--log.level=warn")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed when the test ends
	return address
}

// awaitIngresses waits until the result of a query names exactly the given Ingresses, which are sorted.
func awaitIngresses(t *testing.T, address, query string, want []string) {
	t.Helper()
	polling.Pace{Delay: 200 * time.Millisecond}.Eventually(t, query, time.Minute, func() error {
		var body struct {
			Status string
			Data   struct {
				Result []struct{ Metric map[string]string }
			}
		}
		response, err := http.PostForm("http://"+address+"/api/v1/query", url.Values{"query": {query}})
		if err == nil {
			err = json.NewDecoder(response.Body).Decode(&body)
			_ = response.Body.Close()
		}
		var got []string
		for _, series := range body.Data.Result {
			got = append(got, series.Metric["ingress_namespace"]+"/"+series.Metric["ingress"])
		}
		slices.Sort(got)
		matches := body.Status == "success" && slices.Equal(want, got)
		return polling.Expect(matches, "status %q, error %v (-want +got):\n%s", body.Status, err, cmp.Diff(want, got))
	})
}
