package previewio

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/templateschema"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// chartNamespace is the namespace of the chart's fleet, unless the values name others.
const chartNamespace = "edge"

// ParseSettings returns the template values for the spec in the values of the Helm chart, or in an HAProxyTemplateConfig.
func ParseSettings(ctx context.Context, content []byte) (map[string]any, error) {
	var file struct {
		Namespaces []string `json:"namespaces"`
		Metadata   struct {
			Namespace string `json:"namespace"`
		} `json:"metadata"`
		Spec map[string]any `json:"spec"`
	}
	data, err := yaml.YAMLToJSON(content)
	if err != nil || utiljson.Unmarshal(data, &file) != nil {
		return nil, errors.New("expected the chart's values or an HAProxyTemplateConfig")
	}
	custom, _, _ := unstructured.NestedMap(file.Spec, "templatingSettings", "extraContext")
	if file.Spec["ingress"] == nil && len(custom) == 0 {
		return nil, errors.New("found no spec.ingress")
	}
	if err := templateschema.Validate(ctx, file.Spec, nil); err != nil {
		return nil, err
	}
	fields, isTyped := file.Spec["ingress"].(map[string]any)
	if !isTyped {
		return custom, nil
	}
	var config v1alpha1.IngressConfig
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &config); err != nil {
		return nil, fmt.Errorf("spec.ingress: %s", display.Printable(err.Error()))
	}
	values, _, err := library.Values(&config, cmp.Or(file.Metadata.Namespace, cmp.Or(file.Namespaces...), chartNamespace))
	return values, err
}

// ValidateSettings returns an error unless the CRD admits the fields that set the given template values.
func ValidateSettings(ctx context.Context, values map[string]any) error {
	fields, err := library.Fields(values)
	if err != nil {
		return err
	}
	return templateschema.Validate(ctx, map[string]any{"ingress": fields}, nil)
}

// chartValues returns the YAML of the chart's values that set the given template values.
func chartValues(values map[string]any) ([]byte, error) {
	fields, err := library.Fields(values)
	if err != nil {
		return nil, err
	}
	return yaml.Marshal(map[string]any{"spec": map[string]any{"ingress": fields}})
}
