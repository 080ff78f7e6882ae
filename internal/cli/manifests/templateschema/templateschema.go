// Package templateschema checks the spec of a template from a local file against the CRD of this release, with
// kube-apiserver's own validation code.
package templateschema

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/manifests"
)

// maxErrorBytes limits the error for a file with many mistakes.
const maxErrorBytes = 4096

// Schema returns the template's schema. Callers must not modify it.
var Schema = sync.OnceValue(func() *schema.Structural {
	var crd apiextensionsv1.CustomResourceDefinition
	utilruntime.Must(yaml.Unmarshal(manifests.TemplateCRD, &crd))
	var props apiextensions.JSONSchemaProps
	utilruntime.Must(
		apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(crd.Spec.Versions[0].Schema.OpenAPIV3Schema, &props,
			nil))
	structural, err := schema.NewStructural(&props)
	utilruntime.Must(err)
	return structural
})

var validator = sync.OnceValue(func() validation.SchemaValidator {
	return validation.NewSchemaValidatorFromOpenAPI(Schema().ToKubeOpenAPI())
})

var rules = sync.OnceValue(func() *cel.Validator { return cel.NewValidator(Schema(), true, celconfig.PerCallLimit) })

// WithDefaults returns a copy of an unstructured template that has the CRD's defaults, and no null fields.
func WithDefaults(template map[string]any) map[string]any {
	template = runtime.DeepCopyJSON(template)
	defaulting.PruneNonNullableNullsWithoutDefaults(template, Schema())
	defaulting.Default(template, Schema())
	return template
}

// Validate returns an error if kubectl apply would refuse an unstructured spec. previous is the spec that it would
// replace, or nil. The error is printable. It quotes no values, because they can contain credentials.
func Validate(ctx context.Context, spec, previous any) error {
	template := WithDefaults(map[string]any{"spec": spec})
	var old any
	if previous != nil {
		old = WithDefaults(map[string]any{"spec": previous})
	}

	var problems []string
	for _, path := range pruning.PruneWithOptions(template, Schema(), true, schema.UnknownFieldPathOptions{TrackUnknownFieldPaths: true}) {
		problems = append(problems, path+": unknown field; correct its name, or use the plugin of a release that has it")
	}

	errs := validation.ValidateCustomResource(nil, template, validator())
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, Schema(), template)...)
	if len(errs) == 0 { // the rules rely on the types and sizes
		errs, _ = rules().Validate(ctx, nil, Schema(), template, old, celconfig.RuntimeCELCostBudget)
	}

	for _, err := range errs {
		detail := strings.TrimPrefix(err.Detail, err.Field+" in body ")
		if detail == "" {
			detail = err.Type.String()
		}

		problems = append(problems, err.Field+": "+detail)
	}

	if len(problems) == 0 {
		return nil
	}

	slices.Sort(problems)
	return errors.New(display.Printable(textutil.Truncate(strings.Join(problems, "; "), maxErrorBytes)))
}
