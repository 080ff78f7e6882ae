package preview

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
)

// withStandIns returns the input of the decision. Each Service, Secret and ConfigMap that may exist but is not available gets a
// valid stand-in, so that its absence hides no other finding.
func (p *preview) withStandIns() (*routes.Input, error) {
	out := &routes.Input{
		Objects: routes.Objects{Classes: p.in.classesFor(&p.Request), Ingresses: p.ingresses, Services: slices.Clone(p.in.Services)},
		Now:     p.Now,
	}
	given := sets.New[model.Object]()
	for i, s := range p.in.Services {
		if s.Spec.ClusterIP == "" && s.Spec.Type != corev1.ServiceTypeExternalName {
			out.Services[i] = s.DeepCopy()
			out.Services[i].Spec.ClusterIP = standin.ClusterIP
		}

		given.Insert(model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name})
	}

	for _, s := range p.in.Secrets {
		parsed := secrets.Parse(s)
		given.Insert(parsed.Object)
		p.keyPairs[parsed.Object] = parsed.Pair
		out.Secrets = append(out.Secrets, parsed)
	}

	for _, c := range p.in.ConfigMaps {
		given.Insert(configMapObject(c))
		out.Secrets = append(out.Secrets, parseConfigMap(c))
	}

	// needed has the uses of each object that gets a stand-in. shown has, by kind, those objects that the report counts.
	needed := map[model.Object][]routes.Dependency{}
	shown := map[string]sets.Set[model.Object]{"Service": {}, "Secret": {}, "ConfigMap": {}}
	for _, d := range routes.Dependencies(p.ingresses, &p.options) {
		needsStandIn := !given.Has(d.Object) && p.in.IsUnknown != nil && p.in.IsUnknown(d.Object)
		if !needsStandIn {
			continue
		}

		needed[d.Object] = append(needed[d.Object], d)
		result := p.results[d.User]
		if result == nil || p.shows(result.Namespace) {
			shown[d.Kind].Insert(d.Object)
		}
		if result != nil && !slices.Contains(result.Assumed, d.String()) {
			result.Assumed = append(result.Assumed, d.String())
		}
	}

	if count := len(shown["Service"]); count > 0 {
		p.notChecked("the type, ports and annotations of the Services that are not in the input (%d); they are assumed to be valid", count)
	}
	if count := len(shown["Secret"]); count > 0 {
		p.notChecked("the certificates and passwords of the Secrets that are not in the input (%d); they are assumed to be valid", count)
	}
	if count := len(shown["ConfigMap"]); count > 0 {
		p.notChecked("the headers of the ConfigMaps that are not in the input (%d); they are assumed to be valid", count)
	}

	for name, uses := range needed {
		if name.Kind == "Service" {
			out.Services = append(out.Services, standin.Service(uses))
			continue
		}
		if name.Kind == "ConfigMap" {
			configMap, err := standin.ConfigMap(uses, p.Now)
			if err != nil {
				return nil, fmt.Errorf("creating a stand-in for %s: %w", name, err)
			}

			out.Secrets = append(out.Secrets, parseConfigMap(configMap))
			continue
		}

		p.keyPairs[name] = nil
		secret, err := standin.Secret(uses, p.Now)
		if err != nil {
			return nil, fmt.Errorf("creating a stand-in for %s: %w", name, err)
		}

		out.Secrets = append(out.Secrets, secrets.Parse(secret))
	}
	return out, nil
}
