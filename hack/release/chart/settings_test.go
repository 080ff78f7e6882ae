package chart

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestChart_RejectsMisspelledLibrarySettings(t *testing.T) {
	for settings, name := range map[string]string{
		"{trustedProxys: [10.0.0.0/8]}":                    "trustedProxys",
		"{retryUnanswered: 'false'}":                       "retryUnanswered",
		"{ingress: {defaults: {locks: []}}}":               "locks",
		"{ingress: {errorPages: {4xx: page}}}":             "4xx",
		"{ingress: {hostOwner: {a.example: a}}}":           "hostOwner",
		"{ingress: {defaultCertificate: {secret: a}}}":     "secret",
		"{ingress: {namespaceLimits: {'*': {route: 10}}}}": "route",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, "ingress: {extraContext: "+settings+"}"); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("error = %v, want one that names %s", err, name)
			}
		})
	}
}

// The schema repeats the settings of the library and of the ingress function.
func TestChart_AcceptsAllLibrarySettings(t *testing.T) {
	library := render(t, "")[template]["spec"].(map[string]any)["templatingSettings"].(map[string]any)["extraContext"].(map[string]any)
	library["custom"] = map[string]any{"own": "value"}
	// The chart takes these two from proxy.containerPorts.
	delete(library, "httpPort")
	delete(library, "httpsPort")
	values, err := yaml.Marshal(map[string]any{"ingress": map[string]any{"extraContext": library}})
	if err != nil {
		t.Fatal(err)
	}
	check(t, render(t, string(values)), map[string]string{template + settings + "custom": "{own: value}"})

	options, err := os.ReadFile("../../../internal/ingress/parse/options.go")
	if err != nil {
		t.Fatal(err)
	}
	schema, err := os.ReadFile(chart + "/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	_, known, _ := strings.Cut(string(schema), `"librarySettings": {`)
	for _, tag := range regexp.MustCompile(`json:("\w+")`).FindAllStringSubmatch(string(options), -1) {
		if !strings.Contains(known, tag[1]) {
			t.Errorf("values.schema.json lacks the setting %s", tag[1])
		}
	}
}

func TestChart_SetsIgnoreTraffic(t *testing.T) {
	spec := render(t, "ingress: {ignoreTraffic: true}")[template]["spec"].(map[string]any)
	if rollout := spec["rollout"].(map[string]any); rollout["ignoreTraffic"] != true || rollout["probes"] == nil {
		t.Errorf("rollout = %v, want ignoreTraffic and the probes", rollout)
	}
}

func TestChart_SetsRetention(t *testing.T) {
	spec := render(t, "ingress: {earlierCheckpoints: 0, earlierCheckpointsMaxAge: 1h}")[template]["spec"].(map[string]any)
	got, err := yaml.Marshal(spec["controller"].(map[string]any)["configPublishing"])
	if want := "earlierCheckpoints: 0\nearlierCheckpointsMaxAge: 1h\n"; err != nil || string(got) != want {
		t.Errorf("configPublishing = %q, %v, want %q", got, err, want)
	}
}
