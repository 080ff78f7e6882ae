package docs

import (
	"context"
	"fmt"
	"io/fs"
	"reflect"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/changerecord"
	"github.com/holdfast-project/holdfast/pkg/registry/deploymentintent"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute"
	"github.com/holdfast-project/holdfast/test/framework/reference"
)

// resourceInfo is what the reference says about a kind, apart from its fields.
type resourceInfo struct {
	kind, apiVersion, plural            string
	shortNames, subresources, selectors []string
	columns                             []metav1.TableColumnDefinition
}

// TestReference_Resources adds the names, columns and selectors of each kind to api.md.
// crd-ref-docs generates the rest of that page.
func TestReference_Resources(t *testing.T) {
	const page = "../../docs/reference/api.md"
	resources := append([]resourceInfo{
		viewInfo(t, retainedcheckpoint.NewStorage(nil, registry.Coverage{}), "config", "files", "attestation"),
		viewInfo(t, deploymentintent.NewStorage(nil, registry.Coverage{}), "publickey"),
		viewInfo(t, servedroute.NewStorage(nil, registry.Coverage{}, nil), "history"),
		viewInfo(t, changerecord.NewStorage(nil, nil, nil), "config", "content"),
	}, crdInfos(t)...)

	var index [][]string
	for _, r := range resources {
		link := fmt.Sprintf("[%s](#%s)", r.kind, strings.ToLower(r.kind))
		index = append(index, []string{link, reference.Code(r.apiVersion), reference.Code(r.plural), reference.Code(r.shortNames...)})
		var columns [][]string
		for _, c := range r.columns {
			name := reference.Code(strings.ToUpper(c.Name))
			if c.Priority > 0 {
				name += " (with `-o wide`)"
			}
			columns = append(columns, []string{name, c.Description})
		}
		text := fmt.Sprintf("* Resource: %s in %s\n* Short names: %s\n", reference.Code(r.plural), reference.Code(r.apiVersion), reference.Code(r.shortNames...))
		if len(r.subresources) > 0 {
			text += "* Subresources: " + reference.Code(r.subresources...) + "\n"
		}
		text += "* [Field selectors](#field-selectors): " + reference.Code(r.selectors...) + "\n\n"
		reference.Check(t, page, r.kind, text+reference.Table([]string{"Column of `kubectl get`", "Content"}, columns))
	}
	reference.Check(t, page, "RouteHistory", "* Resource: `servedroutes/history`, which supports only `get`\n")
	reference.Check(t, page, "kinds", reference.Table([]string{"Kind", "API version", "Resource", "Short names"}, index))
}

// viewStorage is the part of a view's REST storage that describes the resource.
type viewStorage interface {
	New() runtime.Object
	ShortNames() []string
	ConvertToTable(ctx context.Context, object, options runtime.Object) (*metav1.Table, error)
}

func viewInfo(t *testing.T, storage viewStorage, subresources ...string) resourceInfo {
	t.Helper()
	table, err := storage.ConvertToTable(t.Context(), storage.New(), nil)
	if err != nil {
		t.Fatal(err)
	}
	kind := reflect.TypeOf(storage.New()).Elem().Name()
	plural, _ := meta.UnsafeGuessKindToResource(views.SchemeGroupVersion.WithKind(kind))
	return resourceInfo{
		kind: kind, apiVersion: views.SchemeGroupVersion.String(), plural: plural.Resource,
		shortNames: storage.ShortNames(), subresources: subresources, selectors: views.SelectableFields(kind),
		columns: table.ColumnDefinitions,
	}
}

func crdInfos(t *testing.T) []resourceInfo {
	t.Helper()
	files, err := fs.Glob(repository, "manifests/base/crd/*_*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("found no CRD manifests", err)
	}
	var found []resourceInfo
	for _, file := range files {
		raw, err := fs.ReadFile(repository, file)
		if err != nil {
			t.Fatal(err)
		}
		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal(raw, &crd); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		names := crd.Spec.Names
		version := crd.Spec.Versions[0]
		info := resourceInfo{
			kind: names.Kind, apiVersion: crd.Spec.Group + "/" + version.Name, plural: names.Plural,
			shortNames: names.ShortNames, selectors: []string{"metadata.name", "metadata.namespace"},
			columns: []metav1.TableColumnDefinition{{Name: "Name", Description: "`.metadata.name`"}},
		}
		if version.Subresources != nil && version.Subresources.Status != nil {
			info.subresources = []string{"status"}
		}
		for _, field := range version.SelectableFields {
			info.selectors = append(info.selectors, strings.TrimPrefix(field.JSONPath, "."))
		}
		for _, c := range version.AdditionalPrinterColumns {
			info.columns = append(info.columns, metav1.TableColumnDefinition{Name: c.Name, Priority: c.Priority, Description: reference.Code(c.JSONPath)})
		}
		found = append(found, info)
	}
	return found
}
