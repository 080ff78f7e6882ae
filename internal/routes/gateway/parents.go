package gateway

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Link is the part of a revision that ties it to fleets. A Gateway has a Class, and a ListenerSet or a route has Parents.
type Link struct {
	model.Object
	Class string
	// Parents has only those of a kind that Holdfast implements.
	Parents []model.Object
}

// LinkOf returns the link of an unstructured object. It decodes nothing else, and skips malformed fields.
func LinkOf(object map[string]any) Link {
	o := unstructured.Unstructured{Object: object}
	link := Link{Object: model.Object{Kind: o.GetKind(), Namespace: o.GetNamespace(), Name: o.GetName()}}
	spec, _ := object["spec"].(jsonObject)
	link.Class, _ = spec["gatewayClassName"].(string)
	if link.Kind == model.KindListenerSet {
		parent := parentOf(link.Namespace, fromJSONObject[v1.ParentReference](spec["parentRef"]))
		if parent.Kind == model.KindGateway {
			link.Parents = []model.Object{parent}
		}
		return link
	}

	for _, ref := range items(spec, "parentRefs") {
		if parent := parentOf(link.Namespace, fromJSONObject[v1.ParentReference](ref)); parent.Name != "" {
			link.Parents = append(link.Parents, parent)
		}
	}
	return link
}

// parentOf returns the parent that an object in a namespace refers to. It returns the zero value for a kind that has no
// listeners, such as the Service that is the parent of a mesh's route.
func parentOf(namespace string, ref v1.ParentReference) model.Object {
	kind := string(ptr.Deref(ref.Kind, model.KindGateway))
	if ptr.Deref(ref.Group, v1.GroupName) != v1.GroupName || model.RoleOf(kind) != model.RoleGateways {
		return model.Object{}
	}
	return model.Object{Kind: kind, Namespace: string(ptr.Deref(ref.Namespace, v1.Namespace(namespace))), Name: string(ref.Name)}
}

// Parents decides which Gateways, ListenerSets and routes belong to a fleet. The scope, the watches, the Graph and the views all ask it,
// and differ only in the revisions that they know. The zero value includes nothing.
type Parents struct {
	// Config is nil if the Gateway API is turned off.
	Config *v1alpha1.GatewayAPI
	// Namespaces are those in which the fleet watches Gateways. If it is empty or has metav1.NamespaceAll, that is all of them.
	Namespaces []string

	// revisions has the links that were added, by object.
	revisions map[model.Object][]Link
}

// Add records that a revision of a parent exists, whether or not it belongs to the fleet.
func (p *Parents) Add(parent Link) {
	if p.revisions == nil {
		p.revisions = map[model.Object][]Link{}
	}
	p.revisions[parent.Object] = append(p.revisions[parent.Object], parent)
}

// Includes reports whether a revision belongs to the fleet. A Gateway does so if it has the fleet's class and is selected,
// even if the GatewayClass does not exist. Any other object does so if the fleet has one of its parents.
func (p *Parents) Includes(link Link) bool {
	if link.Kind == model.KindGateway {
		return p.selects(link.Object) && link.Class == p.Config.Class
	}
	return slices.ContainsFunc(link.Parents, p.Has)
}

// Has reports whether a revision of a parent belongs to the fleet. A missing parent counts if the fleet would select it, so
// that its routes keep their hosts and their Secrets until it returns.
func (p *Parents) Has(parent model.Object) bool {
	if revisions := p.revisions[parent]; len(revisions) > 0 {
		return slices.ContainsFunc(revisions, p.Includes)
	}
	return p.selects(parent)
}

// selects judges a parent by its name alone. The name of a ListenerSet does not tell its Gateway, so any fleet may have it.
func (p *Parents) selects(name model.Object) bool {
	watchesAll := len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, metav1.NamespaceAll)
	isWatched := watchesAll || slices.Contains(p.Namespaces, name.Namespace)
	if p.Config == nil || !isWatched {
		return false
	}
	return name.Kind == model.KindListenerSet || name.Kind == model.KindGateway && p.Config.Selects(name.Namespace, name.Name)
}
