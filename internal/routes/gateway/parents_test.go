package gateway

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestParents_IncludesRoute(t *testing.T) {
	parents := Parents{
		Config:     &v1alpha1.GatewayAPI{Class: "ours", Gateways: []string{"edge/*", "shop/own", "unwatched/*"}},
		Namespaces: []string{"edge", "shop"},
	}
	for name, classes := range map[string][]string{"public": {"ours"}, "foreign": {"other"}, "moving": {"other", "ours"}} {
		for _, class := range classes {
			parents.Add(Link{Object: model.Object{Kind: model.KindGateway, Namespace: "edge", Name: name}, Class: class})
		}
	}

	tests := []struct {
		name, parentRefs string
		want             bool
	}{
		{name: "Gateway of the fleet", parentRefs: "{namespace: edge, name: public}", want: true},
		{name: "one of two parents", parentRefs: "{namespace: edge, name: foreign}, {namespace: edge, name: public}", want: true},
		{name: "one of two revisions", parentRefs: "{namespace: edge, name: moving}", want: true},
		{name: "missing Gateway in the route's namespace", parentRefs: "{name: own}", want: true},
		{name: "another class", parentRefs: "{namespace: edge, name: foreign}"},
		{name: "name that is not selected", parentRefs: "{name: public}"},
		{name: "namespace that is not watched", parentRefs: "{namespace: unwatched, name: public}"},
		{name: "Service of a mesh", parentRefs: "{group: '', kind: Service, name: own}"},
		{name: "Gateway of another group", parentRefs: "{group: networking.istio.io, name: own}"},
		{name: "unknown kind", parentRefs: "{kind: FutureGateway, name: own}"},
		{name: "no parent"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var route map[string]any
			if err := yaml.Unmarshal([]byte("{kind: HTTPRoute, metadata: {namespace: shop}, spec: {parentRefs: ["+tc.parentRefs+"]}}"), &route); err != nil {
				t.Fatal(err)
			}

			if got := parents.Includes(LinkOf(route)); got != tc.want {
				t.Errorf("Includes() = %v, want %v", got, tc.want)
			}
			if new(Parents).Includes(LinkOf(route)) {
				t.Error("a fleet without the Gateway API includes the route")
			}
		})
	}
}

// A kind that Decode lacks would be watched and stored, but silently not served.
func TestDecode_KnowsAllInputKinds(t *testing.T) {
	for _, kind := range model.InputKinds {
		decoded, err := Decode(map[string]any{"apiVersion": apiVersion, "kind": kind.Name, "spec": jsonObject{"validation": jsonObject{}}})
		if decoded == nil || err != nil {
			t.Errorf("Decode(%s) = %v, %v", kind.Name, decoded, err)
		}
		if _, isReferrer := decoded.(Referrer); !isReferrer && kind.Role != model.RoleGrants {
			t.Errorf("a %s is no Referrer, so the objects that it names would not be inputs", kind.Name)
		}
	}
}
