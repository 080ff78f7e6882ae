package preview

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests/templateschema"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// chartNamespace is the namespace of the chart's fleet, unless the values name others.
const chartNamespace = "edge"

// ParseValues sets the operator's settings from the values of the Helm chart, or from an HAProxyTemplateConfig.
func (r *Request) ParseValues(ctx context.Context, content []byte) error {
	var file struct {
		Namespaces []string `json:"namespaces"`
		Metadata   struct {
			Namespace string `json:"namespace"`
		} `json:"metadata"`
		Proxy struct {
			Service *ProxyService `json:"service"`
		} `json:"proxy"`
		NetworkPolicy struct {
			TrafficFrom []any `json:"trafficFrom"`
		} `json:"networkPolicy"`
		Spec map[string]any `json:"spec"`
	}
	data, err := yaml.YAMLToJSON(content)
	if err != nil || utiljson.Unmarshal(data, &file) != nil {
		return errors.New("expected the chart's values or an HAProxyTemplateConfig")
	}

	r.ProxyService = ptr.Deref(file.Proxy.Service, ProxyService{})
	r.HasTrafficFrom = len(file.NetworkPolicy.TrafficFrom) > 0
	if file.Spec == nil && file.Proxy.Service != nil {
		r.Settings = &v1alpha1.IngressConfig{} // the fleet has the defaults
		return nil
	}

	namespace := cmp.Or(file.Metadata.Namespace, cmp.Or(file.Namespaces...), chartNamespace)
	r.Written, err = parseSettings(ctx, file.Spec, namespace)
	if err != nil {
		return err
	}

	r.Settings = r.Written.WithDefaults(namespace)
	return nil
}

// parseSettings returns the settings in the spec of a template.
func parseSettings(ctx context.Context, spec map[string]any, namespace string) (*v1alpha1.IngressConfig, error) {
	custom, _, _ := unstructured.NestedMap(spec, "templatingSettings", "extraContext")
	if spec["ingress"] == nil && len(custom) == 0 {
		return nil, errors.New("found no spec.ingress")
	}
	if err := templateschema.Validate(ctx, spec, nil); err != nil {
		return nil, err
	}

	fields, isTyped := spec["ingress"].(map[string]any)
	if !isTyped {
		options, err := parse.OptionsFrom(custom, namespace)
		if err != nil {
			return nil, fmt.Errorf("templatingSettings.extraContext.ingress: %w", err)
		}
		return &options.IngressConfig, parse.CheckMisplacedSettings(custom)
	}

	var config v1alpha1.IngressConfig
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &config); err != nil {
		return nil, fmt.Errorf("spec.ingress: %s", display.Printable(err.Error()))
	}
	return &config, nil
}

// ValidateSettings returns an error unless the CRD admits the settings.
func ValidateSettings(ctx context.Context, config *v1alpha1.IngressConfig) error {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(config)
	if err != nil {
		return err
	}
	return templateschema.Validate(ctx, map[string]any{"ingress": fields}, nil)
}

// chartValues returns the YAML of the chart's values for Values, ProxyService and TrafficFrom.
func (r *MigrationReport) chartValues() ([]byte, error) {
	values := map[string]any{"spec": map[string]any{"ingress": r.Values}}
	if r.ProxyService != nil {
		values["proxy"] = map[string]any{"service": r.ProxyService}
		if r.ProxyService.registersPodsWithAWS() {
			values["namespaceLabels"] = map[string]string{labelAWSReadinessGate: "enabled"}
		}
	}
	if r.TrafficFrom != nil {
		values["networkPolicy"] = map[string]any{"trafficFrom": r.TrafficFrom}
	}
	return yaml.Marshal(values)
}
