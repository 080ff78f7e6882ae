//go:build integration

package aggregation

import (
	"context"
	"slices"
	"strings"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"

	"github.com/holdfast-project/holdfast/internal/cli/manifests/templateschema"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

func TestKubectl_ExplainsEverySettingWithItsDefault(t *testing.T) {
	const path = "haproxytemplateconfig.spec.ingress"
	eventually(t, "the CRD's schema is served", openAPITimeout, func(ctx context.Context) error {
		_, err := tryKube(ctx, "explain", path)
		return err
	})
	expectExplained(t, path, templateschema.Schema().Properties["spec"].Properties["ingress"])
}

func expectExplained(t *testing.T, path string, group schema.Structural) {
	unwrap := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	out := unwrap(kube(t, "explain", path))
	for name, field := range group.Properties {
		description := unwrap(field.Description)
		if !strings.HasPrefix(description, name+" ") || !strings.Contains(out, description) {
			t.Errorf("kubectl explain %s does not describe %s:\n%s", path, name, out)
		}
		isRequired := group.ValueValidation != nil && slices.Contains(group.ValueValidation.Required, name)
		if len(field.Properties) == 0 && !isRequired && !strings.Contains(description, "Defaults to ") {
			t.Errorf("the description of %s.%s has no default: %s", path, name, description)
		}
		if field.AdditionalProperties != nil {
			field = *field.AdditionalProperties.Structural
		}
		if len(field.Properties) > 0 {
			expectExplained(t, path+"."+name, field)
		}
	}
}

func TestKubectl_RefusesBadSettingsWithARemedy(t *testing.T) {
	apply := func(spec, mode string) (string, error) {
		cmd := owncluster.Command(t.Context(), "kubectl", "apply", mode, "-n", "default", "-o", "yaml", "-f", "-")
		cmd.Stdin = strings.NewReader("apiVersion: haproxy-haptic.org/v1alpha1\nkind: HAProxyTemplateConfig\nmetadata: {name: settings}\nspec: {" + spec + "}")
		return owncluster.Output(cmd)
	}
	for _, mode := range []string{"--server-side=false", "--server-side"} {
		// The second spec returns the selector to its default.
		if _, err := apply("ingress: {}, podSelector: {matchLabels: {app: own}}", mode); err != nil {
			t.Fatal(err)
		}
		if out, err := apply("ingress: {}", mode); err != nil || !strings.Contains(out, "app.kubernetes.io/name: holdfast-proxy") {
			t.Errorf("kubectl apply %s of the smallest spec returned %v, want the default podSelector in:\n%s", mode, err, out)
		}
		for spec, want := range map[string]string{
			`ingress: {tls: {hts: max-age=1}}`:                                                "spec.ingress.tls.hts",
			`ingress: {tls: {hsts: 1year}}`:                                                   "such as max-age=31536000",
			`ingress: {listeners: {trustedProxies: [10.0.0.0/33]}}`:                           "such as 192.0.2.0/24",
			`ingress: {defaults: {annotations: {allowlist-source-range: 10.0.0/8}}}`:          "such as 192.0.2.0/24",
			`ingress: {}, haproxyConfig: {template: a}`:                                       "exactly one",
			`ingress: {}, rolout: {maxRemovedPercent: 0}`:                                     "spec.rolout",
			`ingress: {}, controller: {configPublishing: {earlierCheckpointsMaxAge: 7d}}`:     "such as 168h",
			`ingress: {}, httpResources: {a: {url: "http://a", interval: 1d}}`:                "24h for a day",
			`ingress: {}, controller: {leaderElection: {leaseDuration: 10s}}`:                 "longer than renewDeadline",
			`ingress: {}, controller: {leaderElection: {leaseName: Edge_Leader}}`:             "leaderElection.leaseName",
			`ingress: {}, podSelector: {matchLabels: {app.kubernetes.io/name: holdfast-prx}}`: "remove podSelector",
		} {
			if _, err := apply(spec, mode); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("kubectl apply %s of {%s} returned %v, want an error with %q", mode, spec, err, want)
			}
		}
		kube(t, "delete", "-n", "default", "haproxytemplateconfig", "settings")
	}
}
