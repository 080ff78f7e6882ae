package build

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	testcerts "github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

var fullFleet = flag.Bool("full-fleet", false, "make FuzzCapacity fill a checkpoint of the real size")

type fields = map[string]any

// filler fills a fleet that uses the built-in template, and has no limits for namespaces.
type filler struct {
	testing.TB
	template  *v1alpha1.HAProxyTemplateConfig
	builder   Builder
	renderer  *render.Renderer
	attempt   Attempt
	authority *testcerts.Authority
}

// libraryTemplate returns the expansion of the default settings.
func libraryTemplate() *v1alpha1.HAProxyTemplateConfig {
	spec := &v1alpha1.HAProxyTemplateConfigSpec{Ingress: &v1alpha1.IngressConfig{}}
	template := &v1alpha1.HAProxyTemplateConfig{Spec: *must(library.Expand(spec, "edge"))}
	template.Name = "edge"
	return template
}

func newFiller(t testing.TB, limit int, options ...string) *filler {
	f := &filler{TB: t, attempt: Attempt{Objects: render.Snapshot{}, Served: &FleetContents{}}, authority: testcerts.NewAuthority(t, "authority")}
	template := libraryTemplate()
	if slices.Contains(options, withGatewayAPI) {
		template.Spec = *must(library.Expand(&v1alpha1.HAProxyTemplateConfigSpec{Ingress: &v1alpha1.IngressConfig{GatewayAPI: &v1alpha1.GatewayAPI{}}}, "edge"))
	}
	template.Spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(4 << 10))
	rendertest.SetSettings(template, append(options, `limits.namespaces: {"*": {}}`)...)
	f.template = template
	f.setStrict(false)
	publisher := publish.New(publish.SettingsFor(template), publish.Clients{}, nil, nil, publish.NewMetrics(prometheus.NewRegistry()))
	f.builder = Builder{Limit: limit, StoredSize: publisher.CheckSize}
	return f
}

func (f *filler) setStrict(strict bool) {
	f.template.Spec.Recovery.Strict = strict
	renderer, err := render.Compile(f.template)
	f.must(err)
	f.renderer = renderer
}

func (f *filler) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// application has one Ingress. Each host has all paths, which take turns among the Services.
type application struct {
	namespace, name, secret, portName string
	hosts, paths, services            []string
	annotations                       map[string]string
	uid                               types.UID
	// rules make it an HTTPRoute instead. Each is the content of a YAML map.
	rules            []string
	serviceNamespace string
	// setProtocols attach the HTTPRoute to a ListenerSet of its own, which has these listeners for each host.
	setProtocols []string
}

func (a application) ofServices() application {
	a.namespace = cmp.Or(a.serviceNamespace, a.namespace)
	return a
}

func (a application) nginxAnnotations() map[string]string {
	all := map[string]string{}
	for key, value := range a.annotations {
		all["nginx.ingress.kubernetes.io/"+key] = value
	}
	return all
}

func (f *filler) put(a application, resource, apiVersion, kind, name string, content fields) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: content}
	o.SetAPIVersion(apiVersion)
	o.SetKind(kind)
	o.SetNamespace(a.namespace)
	o.SetName(name)
	o.SetUID(a.uid)
	f.attempt.Objects[resource] = render.Kind{Objects: append(f.attempt.Objects[resource].Objects, o)}
	f.attempt.Changes = append(f.attempt.Changes, render.ObjectChange{Key: render.KeyOf(resource, o), New: o})
	return o
}

func (f *filler) addSecret(a application) {
	certificate, key := f.authority.Issue("site", func(c *x509.Certificate) {
		c.DNSNames = a.hosts
		c.SerialNumber.SetInt64(1)
		c.NotBefore = time.Unix(0, 0)
		c.NotAfter = c.NotBefore.AddDate(200, 0, 0)
	})
	encode := base64.StdEncoding.EncodeToString
	f.put(a, "certificates", "v1", "Secret", a.secret, fields{"data": fields{
		"tls.crt": encode(certificate), "tls.key": encode(key), "ca.crt": encode(f.authority.PEM), "auth": encode([]byte("ann:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/")),
	}})
}

func (f *filler) add(a application) {
	for _, name := range a.services {
		f.put(a.ofServices(), "services", "v1", "Service", name, fields{"spec": fields{"ports": []any{fields{"name": a.portName, "port": int64(80)}}}})
	}
	if a.secret != "" {
		f.addSecret(a)
	}
	if a.rules != nil {
		f.addRoute(a)
		return
	}

	port := fields{"number": int64(80)}
	if a.portName != "" {
		port = fields{"name": a.portName}
	}
	var paths, rules, tls []any
	for at, path := range a.paths {
		paths = append(paths, fields{"path": path, "backend": fields{"service": fields{"name": a.services[at%len(a.services)], "port": port}}})
	}
	for _, host := range a.hosts {
		rules = append(rules, fields{"host": host, "http": fields{"paths": paths}})
	}
	if a.secret != "" {
		tls = []any{fields{"secretName": a.secret}}
	}
	annotations := a.nginxAnnotations()
	annotations["kubernetes.io/ingress.class"] = "holdfast"
	f.put(a, "ingresses", "networking.k8s.io/v1", "Ingress", a.name, fields{"spec": fields{"rules": rules, "tls": tls}}).SetAnnotations(annotations)
	if a.annotations["canary-by-header"] != "" && a.annotations["canary"] == "" {
		a.name = "c" + a.name
		a.secret = ""
		a.services = []string{"c" + a.services[0][1:]}
		a.annotations["canary"] = "true"
		f.add(a)
	}
}

// fill adds applications until some are refused. It holds those, and builds the rest.
func (f *filler) fill(next func(n int) application) (*BuiltOutput, Usage) {
	var refused map[render.ObjectKey]render.Refusal
	for n := 0; len(refused) == 0; {
		for end := n + n/3 + 8; n < end; n++ {
			f.add(next(n))
		}
		refused = f.renderer.Admit(f.attempt.Objects, f.attempt.Changes, render.ServedObjects{}, f.builder.capacity(f.renderer))
		if len(refused) == 0 {
			// Gateways are refused together, so the admitted ones must join the base.
			f.attempt.Changes = slices.DeleteFunc(f.attempt.Changes, func(c render.ObjectChange) bool { return c.New.GetKind() == "Gateway" })
		}
	}
	// While a Gateway is refused, no route is judged.
	for len(refused) > 0 {
		f.hold(refused)
		refused = f.renderer.Admit(f.attempt.Objects, f.attempt.Changes, render.ServedObjects{}, f.builder.capacity(f.renderer))
	}
	result := f.builder.Render(f.Context(), f.renderer, f.attempt)
	if result.Failure != nil {
		f.Fatalf("the admitted Ingresses fail: %s", result.Failure.Message)
	}
	usage, err := f.builder.Usage(result.Output)
	f.must(err)
	return result.Output, usage
}

func (f *filler) hold(refused map[render.ObjectKey]render.Refusal) {
	for resource, all := range f.attempt.Objects {
		kind := render.Kind{Held: all.Held}
		for _, o := range all.Objects {
			if refused[render.KeyOf(resource, o)].Message == "" {
				kind.Objects = append(kind.Objects, o)
			} else if f.builder.Limit == publish.MaxCheckpointBytes { // the reserve for held objects does not shrink with the limit
				kind.Held = append(kind.Held, o)
			}
		}
		f.attempt.Objects[resource] = kind
	}
}

// firstSeedWithAliases leaves the shapes of lower seeds as they are.
const firstSeedWithAliases = 2000

// hostileApplications returns applications with random text. The seed chooses one shape for all, because a
// mixture would average the worst case away.
func hostileApplications(seed uint64) func(int) application {
	const lower = "abcdefghijklmnopqrstuvwxyz0123456789"
	const mixed = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_~"
	random := rand.New(rand.NewPCG(seed, 1))
	text := func(alphabet string, length int) string {
		out := make([]byte, length)
		for at := range out {
			out[at] = alphabet[random.IntN(len(alphabet))]
		}
		return string(out)
	}
	list := func(count int, item func() string) (out []string) {
		for range count {
			out = append(out, item())
		}
		return out
	}
	return func(int) application {
		shape := rand.New(rand.NewPCG(seed, 2))
		oneOf := func(values ...int) int { return values[shape.IntN(len(values))] }
		names := func(count int) []string {
			length := oneOf(4, 4, 45, 62)
			return list(count, func() string { return "a" + text(lower, length) })
		}
		a := application{namespace: names(1)[0], name: names(1)[0], hosts: names(oneOf(1, 1, 5)), services: names(oneOf(1, 5))}
		if secret := names(1)[0]; oneOf(0, 1) == 1 {
			a.secret = secret
		}
		alphabet := []string{mixed, mixed + "!&',:=@", mixed + "\"<> \x01\x02\x03\x04\x7f"}[oneOf(0, 1, 2)]
		length := oneOf(0, 3, 60, 400)
		suffix := ""
		switch seed % 10 {
		case 1:
			a.annotations = map[string]string{"denylist-source-range": strings.Join(list(oneOf(1, 40), func() string { return strings.Join(list(8, func() string { return text("0123456789abcdef", 4) }), ":") }), ",")}
		case 2:
			a.annotations = map[string]string{"limit-rps": "1", "rewrite-target": "/$1?$1" + text(mixed+"&&&&+", oneOf(1, 480))}
			suffix = "((ab|cd)(ef|gh)(ij|kl)(mn|op))"
		case 3:
			a.annotations = map[string]string{"use-regex": "true"}
			suffix = "/[^/]+/x"
		case 4:
			a.annotations = map[string]string{"affinity": "cookie", "upstream-vhost": "$ingress_name.$service_name", "backend-protocol": "HTTPS"}
		case 5:
			a.secret = names(1)[0]
			a.annotations = map[string]string{"auth-tls-secret": a.secret, "auth-tls-match-cn": "CN=" + text(alphabet, length), "auth-type": "basic", "auth-secret": a.secret}
		case 6:
			a.annotations = map[string]string{"auth-url": "http://" + a.services[0] + "/" + text(mixed+"&<>", length), "enable-cors": "true"}
		case 7:
			a.annotations = map[string]string{"configuration-snippet": "add_header A " + text(mixed+"!%&()*+/:<=>?@[]^|", oneOf(9, 4000)) + ";"}
		case 8:
			a.annotations = map[string]string{"from-to-www-redirect": "true", "app-root": "/" + text(mixed+`|"<>\`, length)}
		case 9:
			a.annotations = map[string]string{"default-backend": a.services[0], "canary-by-header": text(lower, 64), "canary-by-header-pattern": text(mixed, length)}
		}
		if seed%100 == 84 {
			a.secret = names(1)[0]
			a.annotations = map[string]string{
				"backend-protocol": "GRPCS", "proxy-ssl-secret": a.secret, "proxy-ssl-verify": "on", "proxy-ssl-name": strings.Join(names(oneOf(1, 3)), "."),
				"affinity": "cookie", "default-backend": a.services[0], "canary-by-header": "a",
			}
		}
		if seed%20 == 17 {
			rules := list(oneOf(1, 8), func() string {
				return "rewrite /" + text(mixed, oneOf(2, 200)) + "(.*) /" + text(mixed+"&", oneOf(1, 400)) + []string{"$1 break;", "$1 redirect;", "$uri redirect;"}[oneOf(0, 1, 2)]
			})
			a.annotations = map[string]string{"configuration-snippet": strings.Join(rules, ""), "server-snippet": "deny ::1; location /" + text(mixed, length) + " { deny all; }"}
		}
		if seed%20 == 13 {
			conditions := list(oneOf(1, 4), func() string {
				return "if ($host ~ ^" + text(lower, oneOf(1, 100)) + strings.Repeat(`\w`, oneOf(0, 40)) + ") { return 503 " + text(mixed, oneOf(1, 1024)) + "; }"
			})
			a.annotations = map[string]string{[]string{"configuration-snippet", "server-snippet"}[oneOf(0, 1)]: strings.Join(conditions, "")}
		}
		if seed%20 == 11 {
			locations := list(oneOf(1, 4), func() string {
				return "location ~ " + text(lower, 4) + " { return 200 " + text(mixed+"!%&()*+/:<=>?@[]^|", oneOf(1, 1024, 1024)) + "; }"
			})
			a.annotations = map[string]string{"configuration-snippet": strings.Join(locations, "")}
		}
		if seed >= firstSeedWithAliases {
			aliases := list(oneOf(1, 8), func() string { return strings.Join(names(oneOf(1, 4)), ".") })
			a.annotations = maps.Collect(maps.All(a.annotations))
			a.annotations["server-alias"] = strings.Join(aliases, ",")
		}
		a.paths = list(oneOf(1, 5), func() string { return "/" + text(alphabet, length) + suffix })
		if oneOf(0, 0, 1) == 1 {
			a.namespace = "a"
		}
		a.portName = []string{"", "http"}[oneOf(0, 1)]
		return a
	}
}

// FuzzCapacity checks that whatever the count admits fits into a checkpoint and into the agent's limits.
func FuzzCapacity(f *testing.F) {
	for _, seed := range effort.Sample([]uint64{1, 2, 3, 4, 7, 9, 11, 12, 19, 23, 26, 28, 30, 31, 33, 36, 39, 43, 46, 50, 55, 56, 57, 77, 84, 170, 184, 187, 284, 1680, 2000, 2002, 2005, 2009, 2017}) {
		f.Add(seed, false, false)
		f.Add(seed, true, false)
	}
	for _, seed := range effort.Sample([]uint64{2, 5, 9, 11, 12, 13, 21, 27, 30, 36, 38, 42, 44, 57}) {
		f.Add(seed, seed%3 == 0, true)
	}
	f.Fuzz(func(t *testing.T, seed uint64, strict, gatewayAPI bool) {
		// The digests of certificates change how well a checkpoint compresses, so the seed must decide them too.
		cryptotest.SetGlobalRandom(t, seed)
		limit := 128 << 10
		if *fullFleet {
			limit = publish.MaxCheckpointBytes
		}
		defaults := "defaults: {}"
		if seed%10 == 3 {
			defaults = `defaults: {"annotations":{"denylist-source-range":"::1","auth-url":"https://login.example/","limit-rps":1,"enable-cors":true,"affinity":"cookie"}}`
		}
		fleet := newFiller(t, limit, defaults)
		next := hostileApplications(seed)
		if gatewayAPI {
			fleet = newFiller(t, limit, defaults, withGatewayAPI)
			fleet.addGateway([]string{httpsListener, httpListener, httpListener + httpsListener}[seed/10%3])
			next = hostileRoutes(seed)
		}
		fleet.setStrict(strict)
		changes := fleet.attempt.Changes
		empty := fleet.build(nil, func() { fleet.attempt.Changes = changes })
		output, usage := fleet.fill(next)
		if !strict {
			checkMainBytes(t, empty, output)
		}
		counted := output.Routes.Usage
		if usage.Measured > counted.Fullness(admit.Capacity{StoredBytes: limit}) {
			t.Errorf("the output takes %.2f of the fleet, but %.2f was counted", usage.Measured, counted.Fullness(admit.Capacity{StoredBytes: limit}))
		}
		for namespace, size := range counted.Namespaces {
			// The name of a namespace is counted only once, as less than 300 bytes.
			if thousand := 1000 * (max(size.StoredBytes, size.PackedBytes) - 300) / size.Routes; thousand > publish.MaxCheckpointBytes/2 {
				t.Fatalf("1,000 routes like those of namespace %s count as %d bytes, which is more than half of a fleet", namespace, thousand)
			}
		}
		// A small fleet does not reach the other limits, so compare the counts. The built-in template itself needs the constants.
		o := output.Prepared.Output
		if !*fullFleet && (len(o.PlanJSON) > counted.PlanBytes+8<<10 || len(o.Plan.Files) > counted.Files+32) {
			t.Errorf("the plan has %d bytes and %d files, but the count is %+v", len(o.PlanJSON), len(o.Plan.Files), counted.Size)
		}
	})
}

// The outcomes are largest if all Ingresses lose their paths to an older one.
func TestCapacity_WorstOutcomesFit(t *testing.T) {
	for name, shape := range map[string]struct{ hostLabels, paths, pathBytes int }{"many Ingresses": {0, 1, 1}, "long paths": {0, 10, 300}, "long host": {4, 50, 2}} {
		t.Run(name, func(t *testing.T) {
			random := rand.NewChaCha8([32]byte{})
			noise := func(size int) []byte {
				out := make([]byte, size)
				_, _ = random.Read(out) // it never fails
				return out
			}
			output, usage := newFiller(t, publish.MaxCheckpointBytes).fill(func(n int) application {
				a := application{namespace: fmt.Sprint("n", n/10), name: fmt.Sprint(n % 10), uid: types.UID(fmt.Sprintf("%x", noise(18))), services: []string{fmt.Sprint("s", n%10)}}
				a.hosts = []string{strings.Repeat(strings.Repeat("h", 60)+".", shape.hostLabels) + "h"}
				for range shape.paths {
					a.paths = append(a.paths, "/"+base64.RawURLEncoding.EncodeToString(noise(shape.pathBytes)))
				}
				return a
			})
			var text []byte
			for _, file := range output.Prepared.Output.Artifacts {
				if file.RuntimePath == plan.OutcomesPath {
					text = file.Content
				}
			}
			_, all, err := routes.DecodeOutcomes(string(text))
			t.Logf("%d Ingresses have %d bytes of outcomes: %+v", len(all), len(text), usage)
			if err != nil || len(text) > plan.MaxPlanBytes || usage.Measured > output.Routes.Usage.Fullness(admit.Standard) {
				t.Errorf("the outcomes exceed the count, or cannot be read: %v", err)
			}
		})
	}
}

func TestRender_OnlyANewLeaderTakesAnIngressAsServed(t *testing.T) {
	f := newFiller(t, 64<<10)
	output, _ := f.fill(numberedApplications("app-", 1, false))
	f.builder.Limit -= 2 << 10
	f.attempt.Served.Table = output.Table
	for _, intended := range []*BuiltOutput{nil, output} {
		f.attempt.Intended = intended
		if failure := f.builder.Render(t.Context(), f.renderer, f.attempt).Failure; (failure == nil) != (intended == nil) {
			t.Errorf("new leader = %t: failure = %v", intended == nil, failure)
		}
	}
}

// numberedApplications have their own host and Service. Ten share a namespace.
func numberedApplications(prefix string, paths int, tls bool) func(int) application {
	return func(n int) application {
		name := fmt.Sprint(prefix, n)
		a := application{namespace: fmt.Sprint("team-", n/10), name: name, hosts: []string{name + ".example.org"}, services: []string{name}, paths: []string{"/"}}
		for p := 1; p < paths; p++ {
			a.paths = append(a.paths, fmt.Sprint("/v", p))
		}
		if tls {
			a.secret = name
		}
		return a
	}
}

// ordinaryApplication returns an application such as team-catalog-123/checkout-identity-web-1234. It has a host of about
// 48 characters, its own certificate, two paths and two annotations.
func ordinaryApplication(n int) application {
	words := strings.Fields("catalog checkout identity payments shipping inventory search billing accounts analytics messaging")
	word := func(n int) string { return words[n%len(words)] }
	name := fmt.Sprintf("%s-%s-web-%d", word(n), word(n/7), n)
	return application{
		namespace: fmt.Sprintf("team-%s-%d", word(n/10), n/10), name: name, secret: name + "-tls", portName: "http",
		hosts: []string{name + "." + word(n/10) + ".prod.example"}, paths: []string{"/", "/api/v1"}, services: []string{name},
		annotations: map[string]string{"proxy-body-size": "8m", "proxy-read-timeout": "120"},
		uid:         types.UID(fmt.Sprintf("%.18x", sha256.Sum256([]byte(name)))),
	}
}

func TestCapacity_HoldsThreeThousandOrdinaryApplications(t *testing.T) {
	if admit.DefaultStoredBytes != publish.MaxCheckpointBytes {
		t.Errorf("admit.DefaultStoredBytes must be %d", publish.MaxCheckpointBytes)
	}
	for strict, want := range map[bool]int{false: 3000, true: 1500} {
		f := newFiller(t, publish.MaxCheckpointBytes)
		f.setStrict(strict)
		output, usage := f.fill(ordinaryApplication)
		got := len(output.Routes.Served)
		t.Logf("strict = %t: %d applications: %+v, counted as %+v", strict, got, usage, output.Routes.Usage.Size)
		if got < want {
			t.Errorf("strict = %t: %d applications fit, want at least %d", strict, got, want)
		}
	}
}

// In a fleet of the real size, the copies of a name are far apart, so compression finds fewer of them than in FuzzCapacity.
func TestCapacity_RandomNamesFit(t *testing.T) {
	effort.SkipIfShort(t)
	for name, shape := range map[string]struct{ services, serviceBytes, hostLabels, secretBytes int }{
		"many Services": {20, 4, 0, 0}, "long Services": {10, 63, 0, 0}, "long hosts": {1, 4, 4, 4}, "long Secrets": {1, 4, 0, 90},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 1))
			text := func(length int) string {
				const letters, digits = "abcdefghijklmnopqrstuvwxyz", "0123456789"
				out := make([]byte, length)
				alphabet := letters
				for at := range out {
					out[at] = alphabet[random.IntN(len(alphabet))]
					alphabet = letters + digits
				}
				return string(out)
			}
			output, usage := newFiller(t, publish.MaxCheckpointBytes).fill(func(int) application {
				a := application{namespace: "a", name: text(6), secret: text(shape.secretBytes), hosts: []string{text(6)}}
				for range shape.hostLabels {
					a.hosts[0] += "." + text(60)
				}
				for range shape.services {
					a.services = append(a.services, text(shape.serviceBytes))
					a.paths = append(a.paths, "/"+text(2))
				}
				return a
			})
			t.Logf("%+v", usage)
			if counted := output.Routes.Usage.Fullness(admit.Standard); usage.Measured > counted {
				t.Errorf("the output takes %.2f of the fleet, but %.2f was counted", usage.Measured, counted)
			}
		})
	}
}

// A renewal needs no room, so the files must fit even if every certificate grows to its size limit.
func TestCapacity_LargestCertificatesFit(t *testing.T) {
	effort.SkipIfShort(t)
	output, _ := newFiller(t, publish.MaxCheckpointBytes).fill(numberedApplications("a", 1, true))
	total := int64(output.Routes.CertificateFiles) * 12 << 10
	for _, file := range output.Prepared.Output.Stored().Plan.Files {
		if file.Seal == "" {
			total += file.Size
		}
	}
	if total > checkpoint.MaxTotalBytes {
		t.Errorf("the files can grow to %d bytes, but the limit is %d", total, checkpoint.MaxTotalBytes)
	}
}

// BenchmarkCapacity measures the figures in docs/tasks/capacity.md. Run it with -benchtime=1x.
func BenchmarkCapacity(b *testing.B) {
	for name, next := range map[string]func(int) application{
		"TLS": numberedApplications("app-", 1, true), "LongNames": numberedApplications("customer-portal-frontend-", 1, true),
		"Annotated": func(n int) application {
			a := numberedApplications("app-", 1, true)(n)
			a.annotations = map[string]string{"allowlist-source-range": "10.0.0.0/8", "proxy-body-size": "8m", "proxy-read-timeout": "120", "ssl-redirect": "true"}
			return a
		},
		"Plain": numberedApplications("app-", 1, false), "TenPaths": numberedApplications("app-", 10, false),
	} {
		b.Run(name, func(b *testing.B) {
			output, usage := newFiller(b, publish.MaxCheckpointBytes).fill(next)
			b.ReportMetric(float64(len(output.Routes.Served)), "applications")
			b.ReportMetric(100*usage.Measured, "measured-%")
		})
	}
}
