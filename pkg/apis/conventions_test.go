package apis

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/holdfast-project/holdfast/generated/openapi"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var (
	viewKinds = []reflect.Type{
		reflect.TypeFor[views.RetainedCheckpoint](), reflect.TypeFor[views.DeploymentIntent](),
		reflect.TypeFor[views.ServedRoute](), reflect.TypeFor[views.ChangeRecord](), reflect.TypeFor[views.RouteHistory](),
	}
	viewPackage = viewKinds[0].PkgPath()
	definitions = openapi.GetOpenAPIDefinitions(func(string) spec.Ref { return spec.Ref{} })
)

// viewField is a field of a view. For a list, goType and enum describe its items.
type viewField struct {
	name, description string
	goType            reflect.Type
	enum              []any
}

// addFields adds the nested fields of a struct under their JSON paths. It skips the fields of other packages' types.
func addFields(fields map[string]viewField, prefix string, parent reflect.Type) {
	if parent.Kind() != reflect.Struct || parent.PkgPath() != viewPackage {
		return
	}
	properties := definitions["org.haproxy-haptic.retained.v1alpha1."+parent.Name()].Schema.Properties
	for field := range parent.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			addFields(fields, prefix, field.Type)
			continue
		}
		path := prefix + name
		schema := properties[name]
		f := viewField{name: name, description: schema.Description, goType: field.Type, enum: schema.Enum}
		if schema.Items != nil {
			path += "[]"
			f.goType = f.goType.Elem()
			f.enum = schema.Items.Schema.Enum
		}
		if f.goType.Kind() == reflect.Pointer {
			f.goType = f.goType.Elem()
		}
		fields[path] = f
		addFields(fields, path+".", f.goType)
	}
}

func TestViews_FollowAPIConventions(t *testing.T) {
	listsValues := regexp.MustCompile(`\b[A-Z]\w+ (or|and) [A-Z]\w+\.`) // as in "state is Running or Rejected."
	omittedCount := regexp.MustCompile(`^omitted[A-Z]`)
	for _, kind := range viewKinds {
		t.Run(kind.Name(), func(t *testing.T) {
			fields := map[string]viewField{}
			addFields(fields, "", kind)
			for path, f := range fields {
				isPlainString := f.goType == reflect.TypeFor[string]()
				isNamedString := f.goType.Kind() == reflect.String && f.goType.PkgPath() == viewPackage
				switch {
				case reflect.Zero(f.goType).CanUint():
					t.Errorf("%s is unsigned; use int32 or int64", path)
				case f.name == "reason" && !isPlainString:
					t.Errorf("%s must be a string, so that a release can add reasons", path)
				case isNamedString && len(f.enum) == 0:
					t.Errorf("%s has no enum; mark %s with +enum, and run make generate", path, f.goType.Name())
				case isPlainString && f.name != "reason" && listsValues.MatchString(f.description):
					t.Errorf("%s has a closed set of values; give it a named type with +enum", path)
				case strings.Contains(strings.ToLower(f.name), "omitted") && !omittedCount.MatchString(f.name):
					t.Errorf("%s must be named like omittedRoutes", path)
				}
			}
			for _, selector := range views.SelectableFields(kind.Name()) {
				_, exists := fields[selector]
				if !exists && selector != "metadata.name" && selector != "metadata.namespace" {
					t.Errorf("the field selector %s names no field", selector)
				}
			}
		})
	}
}
