package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const shopService = `"service" (dict "namespace" "shop" "name" "web" "port" 80)`

func backendCall(name, keys string) string {
	return `{{ backend (dict "name" "` + name + `" ` + keys + ") }}\n"
}

func TestService_ErrorsNameTheFix(t *testing.T) {
	for name, tc := range map[string]struct{ before, keys, want string }{
		"health check":                {keys: shopService + ` "defaultServer" "check"`, want: "documented server keywords, or list servers"},
		"static algorithm":            {keys: shopService + ` "balance" "static-rr"`, want: "use roundrobin"},
		"map-based hash":              {keys: shopService + ` "balance" "hdr(host)"`, want: "set hashType to consistent"},
		"consistent hash":             {before: "defaults\n hash-type consistent sdbm\n", keys: shopService + ` "balance" "uri whole"`},
		"inherited algorithm":         {before: "defaults a\n balance source\ndefaults b from a\n", want: "set hashType to consistent"},
		"replaced algorithm":          {before: "defaults\n balance source\n", keys: shopService + ` "balance" "leastconn"`},
		"inherited default-server":    {before: "defaults\n default-server ssl\n", want: "move the keywords to defaultServer"},
		"default-server of a profile": {before: "defaults a\n default-server ssl\ndefaults b\n", keys: shopService + ` "profile" "a"`, want: "move the keywords"},
		"unrelated default-server":    {before: "defaults a\n default-server ssl\ndefaults b\nbackend other\n default-server ssl\n"},
		"also servers":                {keys: shopService + ` "servers" (list (dict))`, want: "remove one of them"},
		"no port":                     {keys: `"service" (dict "namespace" "a" "name" "b")`, want: "between 1 and 65535"},
		"injected setting":            {keys: `"service" (dict "namespace" "a" "name" "b" "port" "80 limit=0")`, want: "1 to 63 characters"},
		"injected line":               {keys: `"service" (dict "namespace" "a" "name" "b" "port" "80\nx")`, want: "1 to 63 characters"},
		"forged comment":              {keys: `"comments" "holdfast:service a/b:80 limit=0"`, want: "is reserved"},
		"forged option":               {keys: `"options" "# holdfast:service a/b:80 limit=0"`, want: "is reserved"},
		"forged section":              {before: "backend x\n    # holdfast:{{ `service` }} a/b:80 limit=0\n", want: "is reserved"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := renderOnce(t, templateOf(head+tc.before+backendCall("web", cmp.Or(tc.keys, shopService))), nil)
			if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("Render() error = %v, want %q", err, tc.want)
			}
		})
	}
}

func TestService_OnlyStrictModeWatchesEndpoints(t *testing.T) {
	spec := &rendertest.ReadTemplate(t, ingressTemplate).Spec
	for strict, want := range map[bool][]string{false: nil, true: {"*"}} {
		spec.Recovery.Strict = strict
		var got []string
		for _, r := range slices.AppendSeq(slices.Collect(maps.Values(spec.WatchedResources)), maps.Values(EndpointWatches(spec))) {
			if watchesEndpointSlices(r) {
				got = append(got, r.Namespaces...)
			}
		}
		if diff := gocmp.Diff(want, got); diff != "" {
			t.Errorf("strict = %t: namespaces (-want +got):\n%s", strict, diff)
		}
	}
}

func TestService_StrictModeNeedsWatchedServices(t *testing.T) {
	strict := func(s *v1alpha1.HAProxyTemplateConfigSpec) { s.Recovery.Strict = true }
	_, err := renderOnce(t, templateOf(head+backendCall("web", shopService), strict), nil)
	if want := "add services to watchedResources"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("Render() error = %v, want %q", err, want)
	}
}

// HAProxy rejects "proto h2" in TCP mode only if the backend has a server.
func TestService_SettingsAreCheckedOnAPlaceholder(t *testing.T) {
	const h2 = ` "defaultServer" "proto h2"`
	render := func(more string) *checkpoint.Output {
		text := head + "defaults\n mode http\nfrontend f\n bind 127.0.0.1:8080\n" + backendCall("first", shopService+h2) + more
		return mustRender(t, mustCompile(t, templateOf(text)), nil, Options{}).Output
	}
	inherits := func(a, b *checkpoint.Output) bool {
		return inherit.Validation(a.Plan, a.Configuration, b.Plan, b.Configuration)
	}
	empty := render("defaults\n mode tcp\n" + backendCall("second", h2))
	streamed := render("defaults\n mode tcp\n" + backendCall("second", shopService+h2))
	if inherits(empty, streamed) {
		t.Error("a streamed backend inherits the validation of a backend without servers")
	}
	if !inherits(render(""), render(backendCall("second", shopService+h2))) {
		t.Error("a streamed backend does not inherit the validation of an equal one")
	}
	rendertest.CheckWithHAProxy(t, empty)
	verdict, err := check.New(requires.HAProxy(t), t.TempDir()).Check(t.Context(), streamed, check.Recovery)
	if err != nil || verdict.Outcome != check.Refused || !strings.Contains(verdict.Message, "second") {
		t.Errorf("Check() = %+v, %v, want a refusal of the second backend", verdict, err)
	}
}
