package library

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var editRounds = flag.Int("edit-rounds", 1, "how often TestDryRun_ReportsEveryEditThatRequestsNotice edits each object")

// manifestSet has the manifest of each object, by a short name. A deleted object has an empty one.
type manifestSet map[string]string

func (m manifestSet) String() (text string) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		text += m[name]
	}
	return text
}

// predictEdit runs diff --local with a template that serves the Gateway API.
func predictEdit(t *testing.T, before, after manifestSet) (dryrun.Result, string) {
	t.Helper()
	read := func(m manifestSet) dryrun.Manifests {
		template, encodeErr := json.Marshal(fleetWith(t, "gatewayAPI: {}"))
		found, err := dryrun.ReadManifests(&source.Files{Paths: []string{"-"}, Stdin: strings.NewReader(m.String() + "---\n" + string(template))})
		if err := errors.Join(encodeErr, err); err != nil {
			t.Fatal(err)
		}
		return found
	}

	report, err := dryrun.Run(t.Context(), dryrun.Request{Files: read(after), Base: read(before), Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}

	var text strings.Builder
	_ = report.Print(&text)
	return report.Result, text.String()
}

// Each step applies a random revision of one object. If a request then gets another response, or reaches another application,
// diff -f must have reported the edit.
func TestDryRun_ReportsEveryEditThatRequestsNotice(t *testing.T) {
	effort.SkipIfShort(t)
	ports := map[string]int{}
	for _, name := range []string{"blue", "green"} {
		ports[name] = startLogin(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, name, r.RequestURI) })
	}

	ca := certificates.NewAuthority(t, "ca")
	object := func(kind, name, fields string) string {
		return fmt.Sprintf("---\n{apiVersion: v1, kind: %s, metadata: {namespace: shop, name: %s}, %s}\n", kind, name, fields)
	}
	service := func(name, app string, port int) string {
		return object("Service", name, fmt.Sprintf("spec: {selector: {app: %s}, ports: [{port: 80, targetPort: %d}]}", app, port))
	}
	passwords := func(name, content string) string {
		return object("Secret", name, "type: Opaque, data: {auth: '"+base64.StdEncoding.EncodeToString([]byte(content))+"'}")
	}
	slice := func(name string, port int) string {
		_, text, _ := strings.Cut(strings.ReplaceAll(loginYAML("shop", port), "login", name), "\n---")
		return "---" + text
	}
	toManual := strings.Replace(annotatedYAML("/manual", "a: b"), "name: web", "name: manual", 1)

	// The first revision of each object works.
	revisions := map[string][]string{
		"Ingress":          {annotatedYAML("/app", "a: b"), annotatedYAML("/app", "rewrite-target: /b"), annotatedYAML("/app", "denylist-source-range: 127.0.0.1"), ""},
		"protection":       {basicAuthYAML("/login"), basicAuthYAML("/login", "allowlist-source-range: 192.0.2.1")},
		"Secret":           {passwords("users", "ann:"+apr1Hash), passwords("users", "bob:"+apr1Hash), passwords("users", ""), ""},
		"Service":          {service("web", "pods", ports["blue"]), service("web", "typo", ports["blue"]), service("web", "pods", ports["green"]), ""},
		"EndpointSlice":    {slice("manual", ports["blue"]), slice("manual", ports["green"]), ""},
		"Gateway":          {gatewayYAML(httpListener), gatewayYAML(strings.Replace(httpListener, "All", "Same", 1))},
		"HTTPRoute":        {httpRouteYAML(1, "shop/site", verifiedHost, "backendRefs: [{name: secure, port: 80}]"), httpRouteYAML(1, "shop/site", verifiedHost, toWeb), ""},
		"policy":           {tlsPolicyYAML("secure", "secure", byConfigMap), tlsPolicyYAML("secure", "secure", strings.Replace(byConfigMap, "web.", "other.", 1)), ""},
		"ConfigMap":        {caYAML("ca", ca.PEM), caYAML("ca", certificates.NewAuthority(t, "other").PEM), caYAML("ca", []byte("corrupt")), ""},
		"unused Secret":    {passwords("unused", "a"), passwords("unused", "b")},
		"unused Service":   {service("unused", "pods", 1), service("unused", "other", 2), ""},
		"unused ConfigMap": {caYAML("unused", ca.PEM), caYAML("unused", []byte("corrupt"))},
	}

	type edit struct{ name, manifest string }
	names := slices.Sorted(maps.Keys(revisions))
	current := manifestSet{"fixed": toManual + object("Service", "manual", "spec: {ports: [{port: 80}]}") +
		startVerifiedApp(t, ca.Pair(podName, nil)).serviceYAML("secure")}
	for _, name := range names {
		current[name] = revisions[name][0]
	}

	p := startPodWithGateway(t)
	selectsPods := regexp.MustCompile(`app: pods.*targetPort: (\d+)`)
	deploy := func(m manifestSet) (responses string) {
		// Like Kubernetes, derive the EndpointSlice of web from its selector and target port.
		objects := m.String()
		if found := selectsPods.FindStringSubmatch(m["Service"]); found != nil {
			objects += strings.Replace(slice("web", 1), "port: 1}", "port: "+found[1]+"}", 1)
		}

		if m["ConfigMap"]+m["policy"] != current["ConfigMap"]+current["policy"] {
			p.generation++ // a reload closes the connections that were verified earlier
		}

		p.deploy(objects)
		for _, url := range []string{"shop.example/app", "shop.example/login", "shop.example/manual", verifiedHost + "/"} {
			host, path, _ := strings.Cut(url, "/")
			got := exchange(t, p.connect("127.0.0.1"), withPassword("ann:secret", "GET /"+path+" HTTP/1.1", "Host: "+host)...)
			responses += fmt.Sprintf("%s: %d %.30q\n", url, got.status, got.body)
		}
		return responses
	}

	responses := deploy(current)
	if strings.Count(responses, ": 200 ") != 4 {
		t.Fatalf("the first revisions do not work:\n%s", responses)
	}

	noticed := sets.New[string]()
	apply := func(e edit) {
		next := maps.Clone(current)
		next[e.name] = e.manifest
		result, report := predictEdit(t, current, next)
		nextResponses := deploy(next)

		isHarmless := strings.HasPrefix(e.name, "unused") || e.manifest == current[e.name]
		isNoticed := nextResponses != responses
		if result == dryrun.NotChecked || isHarmless && result != dryrun.NoChange || isNoticed && result == dryrun.NoChange {
			t.Errorf("edit of %s to %q:\n%s\nresponses before:\n%s\nafter:\n%s", e.name, e.manifest, report, responses, nextResponses)
		}
		if isNoticed {
			noticed.Insert(e.name)
		}

		current = next
		responses = nextResponses
	}

	// The later rounds combine two faults. Undoing the edits keeps one fault from hiding all later ones.
	random := rand.New(rand.NewPCG(1, 2))
	randomEdit := func(name string) edit { return edit{name, revisions[name][1+random.IntN(len(revisions[name])-1)]} }
	for round := range *editRounds {
		for _, name := range names {
			apply(randomEdit(name))
			if round > 0 {
				other := names[random.IntN(len(names))]
				apply(randomEdit(other))
				apply(edit{other, revisions[other][0]})
			}

			apply(edit{name, revisions[name][0]})
		}
	}

	for name := range revisions {
		if noticed.Has(name) == strings.HasPrefix(name, "unused") {
			t.Errorf("requests noticed the edits of %s: %t", name, noticed.Has(name))
		}
	}
}
