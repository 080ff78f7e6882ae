package routes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// ordinaryInput returns ordinary applications, ten in each namespace. An Ingress has its own certificate, and the HTTPRoutes
// share a wildcard certificate.
func ordinaryInput(b *testing.B, kind string, applications int) *Input {
	in := &Input{Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	words := strings.Fields("catalog checkout identity payments shipping inventory search billing accounts analytics messaging")
	routes := []string{gatewayLine(`{name: https, protocol: HTTPS, port: 443, hostname: '*.prod.example', ` +
		`tls: {certificateRefs: [{name: wildcard}]}, allowedRoutes: {namespaces: {from: All}}}`)}
	for n := range applications {
		team := words[n/10%len(words)]
		namespace := fmt.Sprintf("team-%s-%d", team, n/10)
		name := fmt.Sprintf("%s-%s-web-%d", words[n%len(words)], words[n/7%len(words)], n)
		host := name + "-" + team + ".prod.example"
		in.Services = append(in.Services, &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
		})
		if kind == model.KindHTTPRoute {
			routes = append(routes, routeLine(namespace+"/"+name, host,
				"matches: [{path: {value: /}}, {path: {value: /api/v1}}], backendRefs: [{name: "+name+", port: 80}]"))
			continue
		}

		ingress := parseIngress(b, fmt.Sprintf("%d %s/%s %[4]s/ %[4]s/api/v1 tls:%[3]s-tls:%[4]s", 1+n%100, namespace, name, host))
		ingress.Annotations = annotationsOf("proxy-body-size=8m & proxy-read-timeout=120")
		rules := ingress.Spec.Rules
		rules[0].HTTP.Paths = append(rules[0].HTTP.Paths, rules[1].HTTP.Paths...)
		for _, path := range rules[0].HTTP.Paths {
			path.Backend.Service.Name = name
		}
		ingress.Spec.Rules = rules[:1]
		in.Ingresses = append(in.Ingresses, ingress)
		in.Secrets = append(in.Secrets, secretOf(b, namespace+"/"+name+"-tls", 2027, host))
	}

	if kind == model.KindHTTPRoute {
		in.GatewayAPI = gatewayObjectsOf(b, routes...)
		in.Secrets = append(in.Secrets, secretOf(b, "edge/wildcard", 2027, "*.prod.example"))
	}
	return in
}

// BenchmarkEdit reports the CPU time to admit, decide and encode the edit of one among 3,000 ordinary applications.
func BenchmarkEdit(b *testing.B) {
	for _, kind := range []string{model.KindIngress, model.KindHTTPRoute} {
		b.Run(kind, func(b *testing.B) {
			in := ordinaryInput(b, kind, 3000)
			d := Decider{Options: optionsOf(b, "class: holdfast, gatewayAPI: {class: holdfast}")}
			result := d.Decide(in)
			if len(result.Problems) > 0 {
				b.Fatal(result.Problems[0])
			}
			in.Owners = result.Owners
			changes := Changes{Changed: sets.New(model.Object{Kind: kind, Namespace: in.Services[0].Namespace, Name: in.Services[0].Name})}

			b.ReportAllocs()
			start := cpuTime()
			for b.Loop() {
				// The copy is parsed again.
				if kind == model.KindIngress {
					in.Ingresses[0] = new(*in.Ingresses[0])
				} else {
					in.GatewayAPI.Routes[0] = new(*in.GatewayAPI.Routes[0])
				}

				d.Admit(in, changes, admit.Capacity{StoredBytes: 2 * admit.DefaultStoredBytes})
				result := d.Decide(in)
				EncodeOutcomes(result, StoredTemplate{})
				for _, name := range []string{"sites", "string-prefix", "settings", "gateway-paths"} {
					_, _ = result.Map(name) // these names are valid
				}
			}
			b.ReportMetric(float64(cpuTime()-start)/1e6/float64(b.N), "cpu-ms/op")
		})
	}
}
