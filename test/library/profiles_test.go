package library

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	bodyLimit   = "proxy-body-size: 1k"
	longTimeout = "proxy-read-timeout: '7200'"
)

// profilesOf returns the profile of each backend, by the backend's name.
func profilesOf(out *render.RenderedOutput) map[string]string {
	profiles := map[string]string{}
	for name, backend := range out.Plan.Backends {
		profiles[name] = backend.Profile
	}
	return profiles
}

func withoutLightProfile(template *v1alpha1.HAProxyTemplateConfig) {
	template.Spec.Ingress = nil
	config := &template.Spec.HAProxyConfig
	config.Template = strings.Replace(config.Template, "defaults light", "defaults unused", 1)
}

func TestLightProfile_ServesOnlyRoutesThatItImplements(t *testing.T) {
	type profiles = map[string]string
	site := startApp(t, respondOK) + versionYAML(t, "next")
	app := func(annotations ...string) string { return annotatedYAML("/app", append(annotations, bodyLimit)...) }
	split := accessYAML("app", "shop.example", "/app", bodyLimit)
	light := profiles{"shop_web_80.light": "light"}
	features := profiles{"shop_web_80.features": "features"}
	withCanary := profiles{"shop_web_80.light": "light", "shop_next_80.features": "features"}
	for _, tc := range effort.Sample([]struct {
		name, objects string
		edit          func(*v1alpha1.HAProxyTemplateConfig)
		want          profiles
		// These are the statuses for /app without a body, and with one that is too large.
		status, largeStatus int
	}{
		{"timeouts", app(longTimeout, "ssl-redirect: 'false'", "proxy-request-buffering: 'off'"), unchanged, light, 200, 413},
		{"HTTPS only", app("force-ssl-redirect: 'true'"), withSetting(`listeners.trustedProxies: ["127.0.0.1"]`), light, 200, 413},
		{"protection", app(onlyOthers), unchanged, features, 403, 403},
		{"shared Service", app(onlyOthers) + annotatedYAML("/open", bodyLimit), unchanged,
			profiles{"shop_web_80.light": "light", "shop_web_80.features": "features"}, 403, 403},
		{"idle canary", split + canaryOf(split), unchanged, withCanary, 200, 413},
		{"chosen canary", split + canaryOf(split, "canary-weight: '100'"), unchanged, withCanary, 200, 413},
		{"defaults", "", withDefaults(t, "annotations: {"+bodyLimit+", "+longTimeout+"}"), light, 200, 413},
		{"default protection", app(), withDefaults(t, "annotations: {"+onlyOthers+"}"), features, 403, 403},
		{"older template", app(), withoutLightProfile, features, 200, 413},
		{"operator's rule", app(), func(template *v1alpha1.HAProxyTemplateConfig) {
			template.Spec.Ingress = nil
			snippets := template.Spec.TemplateSnippets
			snippets["features"] = v1alpha1.Template{Template: "http-request deny\n" + snippets["features"].Template}
		}, features, 403, 403},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			out := renderEdited(t, tc.edit, site+tc.objects)
			got := profilesOf(out)
			maps.DeleteFunc(got, func(_, profile string) bool { return profile == "plain" })
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("profiles (-want +got):\n%s", diff)
			}
			address := startOnTCP(t, out.Output, string(out.Configuration), "127.0.0.1")
			for length, want := range map[string]int{"0": tc.status, "1025": tc.largeStatus} {
				if got := getFrom(t, "127.0.0.1", address, "/app", "X-Forwarded-Proto: https", "Content-Length: "+length).status; got != want {
					t.Errorf("%s bytes: status = %d, want %d", length, got, want)
				}
			}
		})
	}
}

func TestLightProfile_DeniesUnknownFlags(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderObjects(t, startApp(t, respondOK)+annotatedYAML("/app", bodyLimit))
	withoutBodySize := strings.ReplaceAll(string(out.Configuration), "(?:body-size|", "(?:")
	address := startOnTCP(t, out.Output, withoutBodySize, "127.0.0.1")
	if got := getFrom(t, "127.0.0.1", address, "/app").status; got != 403 {
		t.Errorf("status = %d, want 403", got)
	}
}

// An upgrade to a template with the profile renames and splits backends, and a downgrade merges them again.
func TestLightProfile_GateSeesNoRemoval(t *testing.T) {
	effort.SkipIfShort(t)
	objects := servingYAML(8000, "{addresses: [192.0.2.1]}") + annotatedYAML("/app", bodyLimit) + annotatedYAML("/admin", onlyOthers)
	objects += strings.ReplaceAll(objects, "shop", "blog") // the removal check allows a single removal
	older := contents.Of(renderEdited(t, withoutLightProfile, objects).Output, nil)
	newer := contents.Of(renderObjects(t, objects).Output, nil)
	if excess := contents.ExcessRemovals(older, newer, nil, 0); excess != nil {
		t.Errorf("the upgrade removes %v", excess)
	}
	if excess := contents.ExcessRemovals(newer, older, nil, 0); excess != nil {
		t.Errorf("the downgrade removes %v", excess)
	}
}
