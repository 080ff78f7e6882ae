package previewio

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// chartNamespace is the namespace of the chart's fleet, unless the values name others.
const chartNamespace = "edge"

// ParseSettings returns the template values for the spec in the values of the Helm chart, or in an HAProxyTemplateConfig.
func ParseSettings(content []byte) (map[string]any, error) {
	var file struct {
		Namespaces []string
		Metadata   struct{ Namespace string }
		Spec       struct {
			Ingress            json.RawMessage
			TemplatingSettings struct{ ExtraContext map[string]any }
		}
	}
	if err := yaml.Unmarshal(content, &file); err != nil {
		return nil, errors.New("expected the chart's values or an HAProxyTemplateConfig")
	}
	if file.Spec.Ingress == nil {
		if custom := file.Spec.TemplatingSettings.ExtraContext; len(custom) > 0 {
			return custom, nil
		}
		return nil, errors.New("found no spec.ingress")
	}
	var config v1alpha1.IngressConfig
	if err := yaml.UnmarshalStrict(file.Spec.Ingress, &config); err != nil {
		return nil, fmt.Errorf("spec.ingress: %s", display.Printable(err.Error()))
	}
	values, _, err := library.Values(&config, cmp.Or(file.Metadata.Namespace, cmp.Or(file.Namespaces...), chartNamespace))
	return values, err
}

// chartValues returns the YAML of the chart's values that set the given template values.
func chartValues(values map[string]any) ([]byte, error) {
	fields, err := library.Fields(values)
	if err != nil {
		return nil, err
	}
	return yaml.Marshal(map[string]any{"spec": map[string]any{"ingress": fields}})
}
