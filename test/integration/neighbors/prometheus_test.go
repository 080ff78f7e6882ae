//go:build integration

package neighbors

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	prometheusAddress = "127.0.0.1:9090"
	// speedup divides the scrape interval and the rules' ranges and delays. test/alerts checks the real ones.
	speedup        = 15
	scrapeInterval = 30 * time.Second / speedup
)

func (c cluster) testPrometheus(t *testing.T) {
	began := time.Now()
	c.startPrometheus(t)
	client := visitor{proxies: c.podIPs(t, "holdfast-proxy"), roots: pool(c.secret(t, web, "web-tls")["tls.crt"]), member: true}
	client.keepExpecting(t, "shop.example", http.StatusOK)

	t.Run("Healthy", func(t *testing.T) {
		owncluster.Eventually(t, "all targets are up", *waitLimit, func(ctx context.Context) error {
			return checkHasData(ctx, "min(up) == 1 and count(count by (endpoint) (up)) == 3", time.Now())
		})
		awaitAlerts(t)
		since := time.Now()
		time.Sleep(5 * time.Minute / speedup)
		fired, err := query(t.Context(), `ALERTS{alertstate="firing"}`, since)
		if err != nil || len(fired) > 0 {
			t.Errorf("alerts of a healthy fleet (error: %v):\n%v", err, fired)
		}
	})
	// Each outage is repaired by its cleanup functions.
	outage := func(name string, cause func(*testing.T), alerts ...string) {
		t.Run(name, func(t *testing.T) {
			t.Run("Fires", func(t *testing.T) {
				cause(t)
				awaitAlerts(t, alerts...)
			})
			awaitAlerts(t)
			await(t, edge, `jsonpath={.status.conditions[?(@.type=="Recoverable")].reason}=Recoverable`, "deploymentintent/edge")
		})
	}
	outage("TypoAndFailingApplication", func(t *testing.T) {
		patchTemplate(t, typo, noTypo)
		// A missing Secret appears on the dashboard, but causes no alert.
		kube(t, "-n", web, "create", "ingress", "no-secret", "--class=holdfast", "--rule=no-secret.example/*=shop:http,tls=missing")
		t.Cleanup(func() { kube(t, "-n", web, "delete", "ingress", "no-secret") })
		kube(t, "-n", web, "create", "ingress", "closed", "--class=holdfast", "--rule=closed.example/*=shop:http",
			"--annotation=nginx.ingress.kubernetes.io/whitelist-source-range=10.0.0.0/33")
		t.Cleanup(func() { kube(t, "-n", web, "delete", "ingress", "closed") })
		scale(t, web, "blog", 0)
		owncluster.Eventually(t, "the blog fails", *waitLimit, func(ctx context.Context) error {
			return client.expect(ctx, "blog.example", http.StatusServiceUnavailable)
		})
		client.keepExpecting(t, "blog.example", http.StatusServiceUnavailable)
	}, "HAProxyIngressClosed", "HAProxyIngressFailing", "HAProxyTemplateHeld")
	outage("NothingRenders", func(t *testing.T) {
		blockRendering(t)
		scale(t, edge, "proxy", 3)
	}, "HAProxyNotRendering", "HAProxyRetainedConfigurationActive")
	outage("RecoveryRefused", func(t *testing.T) {
		blockRendering(t)
		kube(t, "-n", edge, "delete", "haproxycfgs", "--all")
		scale(t, edge, "proxy", 3)
	}, "HAProxyNotRendering", "HAProxyRecoveryNotReady", "HAProxyRetainedConfigurationUnusable")
	outage("NoControllers", func(t *testing.T) {
		scale(t, edge, "holdfast-recovery", 0)
		scale(t, edge, "holdfast-controller", 0)
	}, "HAProxyControllerGone")

	t.Run("Dashboard", func(t *testing.T) {
		dashboard := kube(t, "-n", system, "get", "configmap", "holdfast-dashboard", "-o", `jsonpath={.data.holdfast\.json}`)
		variables := strings.NewReplacer("$namespace", edge, "$ingress_namespace", ".*", "$ingress", ".*", "$__rate_interval", (4 * scrapeInterval).String())
		matches := regexp.MustCompile(`"expr": *("(?:[^"\\]|\\.)*")`).FindAllStringSubmatch(variables.Replace(dashboard), -1)
		if len(matches) == 0 {
			t.Fatal("the dashboard has no queries")
		}
		for _, match := range matches {
			var expression string
			must(t, json.Unmarshal([]byte(match[1]), &expression))
			if strings.Contains(expression, "container_memory_working_set_bytes") {
				continue // it needs a kubelet, so "make e2e" checks it
			}
			if strings.Contains(expression, "holdfast_agent_avoided_pods") {
				continue // it has a series only while an application's pod fails, which no outage here causes
			}
			if strings.Contains(expression, "holdfast_agent_ingress_shed_requests_total") {
				expression = strings.Replace(expression, " > 0", " >= 0", 1) // no request is shed here
			}
			if err := checkHasData(t.Context(), expression, began); err != nil {
				t.Error(err)
			}
		}
	})
}

// blockRendering restarts the controllers while an HTTP resource is unavailable, until the test ends.
func blockRendering(t *testing.T) {
	t.Helper()
	scale(t, web, "blocklist", 0)
	await(t, edge, "condition=HTTPResourcesCurrent=False", template)
	kube(t, "-n", edge, "delete", "pods", "-l", "app.kubernetes.io/name=holdfast-controller")
}

// scale scales a Deployment until the test ends.
func scale(t *testing.T, namespace, name string, replicas int) {
	t.Helper()
	before := kube(t, "-n", namespace, "get", "deployment", name, "-o", "jsonpath={.spec.replicas}")
	kube(t, "-n", namespace, "scale", "deployment", name, fmt.Sprint("--replicas=", replicas))
	t.Cleanup(func() { kube(t, "-n", namespace, "scale", "deployment", name, "--replicas="+before) })
}

// awaitAlerts waits until exactly the given alerts, in alphabetical order, fire and no other is pending.
func awaitAlerts(t *testing.T, want ...string) {
	t.Helper()
	owncluster.Eventually(t, fmt.Sprint("the alerts are ", want), *waitLimit, func(ctx context.Context) error {
		time.Sleep(scrapeInterval)
		var data struct {
			Groups []struct {
				Rules []struct{ Name, State, Health, LastError string }
			}
		}
		if err := callPrometheus(ctx, "rules", &data); err != nil {
			return err
		}
		var got []string
		for _, group := range data.Groups {
			for _, rule := range group.Rules {
				switch {
				case rule.Health != "ok":
					return fmt.Errorf("the health of rule %s is %s: %s", rule.Name, rule.Health, rule.LastError)
				case rule.State == "firing":
					got = append(got, rule.Name)
				case rule.State == "pending":
					got = append(got, rule.Name+"(pending)")
				}
			}
		}
		slices.Sort(got)
		if !slices.Equal(want, got) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

// checkHasData returns an error unless the expression has had a numeric value since the given time.
func checkHasData(ctx context.Context, expression string, since time.Time) error {
	result, err := query(ctx, expression, since)
	if err != nil {
		return err
	}
	for _, series := range result {
		if slices.ContainsFunc(series.Values, func(p model.SamplePair) bool { return !math.IsNaN(float64(p.Value)) }) {
			return nil
		}
	}
	return fmt.Errorf("no data for %s", expression)
}

func query(ctx context.Context, expression string, since time.Time) (model.Matrix, error) {
	parameters := url.Values{"query": {expression}, "step": {scrapeInterval.String()},
		"start": {since.Format(time.RFC3339Nano)}, "end": {time.Now().Format(time.RFC3339Nano)}}
	var data struct{ Result model.Matrix }
	err := callPrometheus(ctx, "query_range?"+parameters.Encode(), &data)
	return data.Result, err
}

func callPrometheus(ctx context.Context, path string, data any) error {
	body, err := owncluster.GetOK(ctx, http.DefaultClient.Do, "http://"+prometheusAddress+"/api/v1/"+path, "")
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), &struct{ Data any }{data})
}

// podMonitor has the fields of a PodMonitor that the chart sets.
type podMonitor struct {
	Spec struct {
		NamespaceSelector   struct{ Any bool }
		Selector            metav1.LabelSelector
		PodMetricsEndpoints []struct {
			Port, Scheme string
			Params       url.Values
			TLSConfig    struct {
				ServerName string
				CA         struct{ Secret corev1.SecretKeySelector }
			}
			Authorization struct{ Credentials corev1.SecretKeySelector }
		}
	}
}

// startPrometheus runs Prometheus with the installed PodMonitors and rules.
func (c cluster) startPrometheus(t *testing.T) {
	t.Helper()
	var monitors struct{ Items []podMonitor }
	must(t, json.Unmarshal([]byte(kube(t, "-n", system, "get", "podmonitors", "-o", "json")), &monitors))
	secretFile := func(s corev1.SecretKeySelector) string {
		return owncluster.TempFile(t, "file", c.secret(t, system, s.Name)[s.Key])
	}
	interval := scrapeInterval.String()
	var jobs []object
	for _, monitor := range monitors.Items {
		for _, endpoint := range monitor.Spec.PodMetricsEndpoints {
			discovery := httptest.NewServer(c.serveTargets(monitor, endpoint.Port))
			t.Cleanup(discovery.Close)
			job := object{"job_name": endpoint.Port, "params": endpoint.Params, "http_sd_configs": []object{{"url": discovery.URL, "refresh_interval": interval}}}
			if endpoint.Scheme == "https" {
				job["scheme"] = endpoint.Scheme
				job["tls_config"] = object{"server_name": endpoint.TLSConfig.ServerName, "ca_file": secretFile(endpoint.TLSConfig.CA.Secret)}
				job["authorization"] = object{"credentials_file": secretFile(endpoint.Authorization.Credentials)}
			}
			jobs = append(jobs, job)
		}
	}
	rules := kube(t, "-n", system, "get", "prometheusrule", "holdfast", "-o", "jsonpath={.spec}")
	rules = regexp.MustCompile(`\b\d+[mh]\b`).ReplaceAllStringFunc(rules, func(text string) string {
		duration, err := time.ParseDuration(text)
		must(t, err)
		return model.Duration(duration / speedup).String()
	})
	start(t, "prometheus", "--web.listen-address="+prometheusAddress, "--storage.tsdb.path="+t.TempDir(), "--config.file="+jsonFile(t, object{
		"global":         object{"scrape_interval": interval, "evaluation_interval": interval},
		"rule_files":     []string{owncluster.TempFile(t, "file", []byte(rules))},
		"scrape_configs": jobs,
	}))
}

// serveTargets lists the targets of one port of a PodMonitor, with the labels that the operator adds.
func (c cluster) serveTargets(monitor podMonitor, portName string) http.HandlerFunc {
	namespace := system
	if monitor.Spec.NamespaceSelector.Any {
		namespace = metav1.NamespaceAll
	}
	options := metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(&monitor.Spec.Selector), FieldSelector: "status.phase=Running"}
	return func(w http.ResponseWriter, r *http.Request) {
		pods, err := c.Pods(namespace).List(r.Context(), options)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		targets := []object{}
		for _, pod := range pods.Items {
			for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				for _, port := range container.Ports {
					if port.Name == portName {
						targets = append(targets, object{
							"targets": []string{fmt.Sprint(pod.Status.PodIP, ":", port.ContainerPort)},
							"labels":  object{"namespace": pod.Namespace, "pod": pod.Name, "container": container.Name, "endpoint": portName},
						})
					}
				}
			}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(targets) // Prometheus retries
	}
}
