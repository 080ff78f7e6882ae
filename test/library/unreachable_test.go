package library

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// closedPort is a port of the loopback interface on which nothing listens.
const closedPort = 1

// podsYAML returns a Service of shop with a pod for each port.
func podsYAML(name string, ports ...int) string {
	text := fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: %s}, spec: {ports: [{port: 80}]}}\n", name)
	for _, port := range ports {
		text += fmt.Sprintf("---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: shop, name: %[1]s-%[2]d, "+
			"labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv4, ports: [{port: %[2]d}], endpoints: [{addresses: [127.0.0.1]}]}\n", name, port)
	}
	return text
}

// ingressToYAML returns the Ingress and host NAME.example for the Service with that name.
func ingressToYAML(name, annotations string) string {
	return strings.Replace(accessYAML(name, name+".example", "/", annotations), "name: web", "name: "+name, 1)
}

// requestEverySecond sends count requests for each URL. Each client leaves after its timeout.
func requestEverySecond(t *testing.T, p ingressProxy, count int, timeouts map[string]time.Duration) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dialSocket(ctx, p.web) },
	}

	var running sync.WaitGroup
	for range count {
		for url, timeout := range timeouts {
			running.Go(func() {
				response, err := (&http.Client{Transport: transport, Timeout: timeout}).Get(url)
				if err == nil {
					_ = response.Body.Close()
				} else if !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			})
		}

		time.Sleep(time.Second)
	}
	running.Wait()
}

// unreachableServices returns "TLS" or "TCP" for each listed Service. Every backend counts as having endpoints.
func (p *meteredPod) unreachableServices() map[string]string {
	found := map[string]string{}
	unreached, _ := p.metrics.Failures.List(func(string) []netip.AddrPort { return make([]netip.AddrPort, 1) })
	for _, b := range unreached.Backends {
		service, _, _ := strings.Cut(rows.ServicePortIn("shop", b.Name), ":")
		found[service] = "TCP"
		if b.TLS {
			found[service] = "TLS"
		}
	}
	return found
}

func (p *meteredPod) awaitUnreachable(want map[string]string) {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "unreachable Services", 10*time.Second, func() error {
		diff := cmp.Diff(want, p.unreachableServices())
		return polling.Expect(diff == "", "(-want +got):\n%s", diff)
	})
}

func TestIngressLibrary_LinesShowUnreachablePods(t *testing.T) {
	effort.SkipIfShort(t)
	const patient, impatient = time.Minute, 1500 * time.Millisecond
	current := map[string]string{
		"wrong-port": "TCP", "left": "TCP", "https-port": "TCP", "policy-port": "TCP", "wrong-ca": "TLS", "wrong-name": "TLS", "no-tls": "TLS",
	}

	for name, tc := range map[string]struct {
		settings []string
		edits    []string
		want     map[string]string
	}{
		"defaults":    {want: current},
		"fewest logs": {settings: []string{"accessLog.enabled: false", "traffic.outlierDetection: false"}, want: current},
		"lines of 0.1.0": {
			edits: []string{">%[var(txn.auth.outcome)]> %[bc_err_name]", "", "http-request set-log-level warning", ""},
			want:  map[string]string{"wrong-port": "TCP", "policy-port": "TCP", "wrong-ca": "TCP", "wrong-name": "TCP", "no-tls": "TCP"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ca := certificates.NewAuthority(t, "ca")
			good := startLogin(t, respondOK)
			wrongCA := startVerifiedApp(t, certificates.NewAuthority(t, "other").Pair(podName, nil))

			strict := httptest.NewUnstartedServer(http.HandlerFunc(respondOK))
			strict.Config.ErrorLog = log.New(io.Discard, "", 0)
			strict.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
				return nil, errors.New("unknown server name")
			}}
			strict.StartTLS()
			t.Cleanup(strict.Close)

			var objects string
			timeouts := map[string]time.Duration{}
			addIngress := func(name, annotations string, timeout time.Duration, ports ...int) {
				objects += ingressToYAML(name, annotations) + podsYAML(name, ports...)
				timeouts["http://"+name+".example/"] = timeout
			}
			addIngress("wrong-port", unprotected, patient, closedPort)
			addIngress("left", unprotected, impatient, closedPort)
			addIngress("https-port", "backend-protocol: HTTPS", patient, closedPort)

			// These must not be listed.
			addIngress("aborted", unprotected, impatient, startLogin(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
			addIngress("errors", unprotected, patient, startLogin(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }))
			addIngress("one-bad", unprotected, patient, closedPort, good)
			addIngress("no-pods", unprotected, patient)
			addIngress("client-sni", "backend-protocol: HTTPS", patient, portOf(t, strict))
			addIngress("client-sni-left", "backend-protocol: HTTPS", impatient, portOf(t, strict))

			var withPolicy []string
			for name, port := range map[string]int{
				"policy-port": closedPort, "wrong-ca": wrongCA.port, "no-tls": good,
				"wrong-name": startVerifiedApp(t, ca.Pair("other.shop.internal", nil)).port,
				"valid":      startVerifiedApp(t, ca.Pair(podName, nil)).port,
			} {
				withPolicy = append(withPolicy, name)
				objects += podsYAML(name, port) + tlsPolicyYAML(name, name, byConfigMap)
				timeouts["http://"+verifiedHost+"/"+name] = patient
			}

			pod := newMeteredPod(t)
			pod.startAgent()
			objects += routeToYAML(withPolicy...) + caYAML("ca", ca.PEM)
			p := pod.startWorker(renderEdited(t, withGatewayAPI(t, tc.settings...), objects), tc.edits...)
			requestEverySecond(t, p, 8, timeouts)
			pod.awaitUnreachable(tc.want)

			// One response ends an entry.
			wrongCA.certificate.Store(ca.Pair(podName, nil))
			p.get(t, "http://"+verifiedHost+"/wrong-ca")
			repaired := map[string]string{}
			for service, cause := range tc.want {
				if service != "wrong-ca" {
					repaired[service] = cause
				}
			}
			pod.awaitUnreachable(repaired)
		})
	}
}

func TestIngressLibrary_KeepsLogLevelOfRequestRules(t *testing.T) {
	pod := newMeteredPod(t)
	pod.startAgent()
	silenced := func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.TemplateSnippets["requestRules"] = v1alpha1.Template{Template: "\n    http-request set-log-level silent if { path /quiet }"}
	}

	p := pod.startWorker(renderEdited(t, silenced, startApp(t, respondOK)))
	p.get(t, "http://shop.example/quiet")
	p.get(t, "http://invented.example/")
	pod.awaitCounts(map[string]int{",,,4xx": 1})
}

func TestView_ReportsUnreachablePods(t *testing.T) {
	main := accessYAML("main", "main.example", "/", unprotected)
	ca := certificates.NewAuthority(t, "ca")
	objects := ingressToYAML("one", unprotected) + ingressToYAML("standby", "default-backend: next") + main + canaryOf(main, "canary-weight: '10'") +
		routeToYAML("first", "second") + tlsPolicyYAML("second", "second", byConfigMap) + caYAML("ca", ca.PEM)
	for _, name := range strings.Fields("one standby web next first second") {
		objects += podsYAML(name, 80)
	}

	out := renderEdited(t, withGatewayAPI(t), objects)
	view := loadView(t, out)
	backendsOf := func(service string) (names []string) {
		for line := range strings.Lines(string(out.Configuration)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] == "backend" && strings.HasPrefix(words[1], "shop_"+service+"_") {
				names = append(names, words[1])
			}
		}
		return names
	}

	type failures = []unreachable.Backend // named by their Service
	for name, tc := range map[string]struct {
		failures failures
		empty    string
		expired  bool
		want     []string
	}{
		"healthy": {},
		"all proxies": {failures: failures{{Name: "one", Proxies: 2}},
			want: []string{"one Unavailable ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service one:80"}},
		"one proxy": {failures: failures{{Name: "one", Proxies: 1}},
			want: []string{"one Degraded ConnectionFailed: 1 of 2 proxies cannot connect to the pods of Service one:80"}},
		"expired report": {failures: failures{{Name: "one", Proxies: 2}}, expired: true},
		"another path works": {failures: failures{{Name: "second", Proxies: 2, TLS: true}},
			want: []string{"site Degraded BackendTLSFailed: the TLS handshake with the pods of Service second:80 fails on 2 of 2 proxies"}},
		"the other path has no pods": {failures: failures{{Name: "second", Proxies: 2}}, empty: "first",
			want: []string{"site Unavailable ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service second:80"}},
		"default-backend does not take over": {failures: failures{{Name: "standby", Proxies: 2}},
			want: []string{"standby Unavailable ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service standby:80"}},
		"canary": {failures: failures{{Name: "next", Proxies: 2}}, want: []string{
			"canary-main Degraded ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service next:80",
			"main Degraded ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service next:80",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			live := liveAfter(out, out)
			live.ReportExpired = tc.expired
			live.Report.ReadyPods = 2
			live.Report.EmptyBackends = backendsOf(tc.empty)
			for _, failure := range tc.failures {
				for _, failure.Name = range backendsOf(failure.Name) {
					live.Report.Unreachable.Backends = append(live.Report.Unreachable.Backends, failure)
				}
			}

			var got []string
			for _, e := range view.Entries(live) {
				if s := e.Status; s.State != "Served" || slices.Contains([]string{served.ReasonConnectionFailed, served.ReasonBackendTLSFailed}, s.Reason) {
					got = append(got, fmt.Sprintf("%s %s %s: %s", e.Object.Name, s.State, s.Reason, s.Message))
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("entries that are not Served (-want +got):\n%s", diff)
			}
			if same := view.SameEntries(live, liveAfter(out, out)); same != (len(tc.want) == 0) {
				t.Errorf("SameEntries() = %t, compared with a healthy fleet", same)
			}
		})
	}
}

func TestView_ReportsAuthServerOnlyForItsOwnIngress(t *testing.T) {
	const login = "auth-url: 'http://login/'"
	objects := podsYAML("web", 80) + loginYAML("shop", 80) + accessYAML("open", "open.example", "/", unprotected)
	for name, annotations := range map[string]string{
		"first": login, "second": login, "office": login + ";satisfy: any;allowlist-source-range: 10.0.0.0/8",
	} {
		objects += accessYAML(name, name+".example", "/", annotations)
	}

	out := renderEdited(t, unchanged, objects)
	view := loadView(t, out)
	serverOf := func(ingress string) unreachable.List {
		for _, artifact := range out.Artifacts {
			for line := range strings.Lines(string(artifact.Content)) {
				_, value, _ := strings.Cut(strings.TrimSpace(line), " ")
				if route := rows.ReadRoute(value); runtimeops.IsRouteMap(artifact.RuntimePath) && route.RowName == ingress {
					return unreachable.List{Backends: []unreachable.Backend{{Name: route.AuthServer(), Proxies: 2}}}
				}
			}
		}
		t.Fatalf("the Ingress %s has no route", ingress)
		return unreachable.List{}
	}

	for name, tc := range map[string]struct {
		unreached, failing unreachable.List
		expired            bool
		want               []string
	}{
		"unreachable": {unreached: serverOf("first"),
			want: []string{"first Unavailable ConnectionFailed: 2 of 2 proxies cannot connect to the server of auth-url"}},
		"some clients skip it": {unreached: serverOf("office"),
			want: []string{"office Degraded ConnectionFailed: 2 of 2 proxies cannot connect to the server of auth-url"}},
		"failing": {failing: serverOf("first"),
			want: []string{"first Served ApplicationFailing: on 2 of 2 proxies, all recent requests to the server of auth-url got a server error or no response"}},
		"expired report":       {failing: serverOf("first"), expired: true},
		"auth-url was removed": {unreached: serverOf("open")},
	} {
		t.Run(name, func(t *testing.T) {
			live := liveAfter(out, out)
			live.ReportExpired = tc.expired
			live.Report.ReadyPods = 2
			live.Report.Unreachable = tc.unreached
			live.Report.Failing = tc.failing

			var got []string
			for _, e := range view.Entries(live) {
				if s := e.Status; s.State != "Served" || s.Reason != "" {
					got = append(got, fmt.Sprintf("%s %s %s: %s", e.Object.Name, s.State, s.Reason, s.Message))
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("entries with problems (-want +got):\n%s", diff)
			}
			if len(tc.want) > 0 && view.SameEntries(live, liveAfter(out, out)) {
				t.Error("SameEntries() = true, compared with a healthy fleet")
			}
		})
	}
}
