package servedroute

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A mistyped selector must be an error, because an empty list looks like a clean audit.
func TestSelectors_AcceptEveryKindOfRoute(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := views.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}

	wantValid := map[string]bool{
		"status.kind=Ingress":          true,
		"status.kind=httproute":        false,
		"status.kind=HttpRoute":        false,
		"status.kind=Gateway":          false,
		"status.kind=":                 false,
		"metadata.name=shop":           true,
		"metadata.name=ingress:shop":   false,
		"metadata.name=HTTPRoute:shop": false,
		"metadata.name=httproute/shop": false,
	}
	for _, kind := range model.RouteKinds {
		longest := model.Object{Kind: kind.Name, Name: strings.Repeat("a", 253)}
		wantValid["status.kind="+kind.Name] = true
		wantValid["metadata.name="+longest.RowName()] = true
	}

	for selector, want := range wantValid {
		field, value, _ := strings.Cut(selector, "=")
		_, _, err := scheme.ConvertFieldLabel(views.SchemeGroupVersion.WithKind("ServedRoute"), field, value)
		if isValid := err == nil; isValid != want {
			t.Errorf("%s: error = %v, want valid: %t", selector, err, want)
		}
	}
}
