package dryrun

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// The controller holds a mistyped edit after comparing it with the earlier revision (see admit.Breakage). That revision is
// stored in a Secret, so the preview of a resume compares the edit with the routes of the served checkpoint instead.

// renderWithHolds renders the inputs without the mistakes for which edits stay held, and returns those edits. The result
// then differs from the real output only in the rest of those edits.
func (r *run) renderWithHolds(ctx context.Context, in inputs) (*rendering, []edit, error) {
	pending, err := r.render(ctx, in)
	if err != nil {
		return nil, nil, err
	}

	options := optionsOf(in.template)
	held := r.mistypedEdits(pending, &options)
	for len(held) > 0 {
		standIns := in
		standIns.objects = maps.Clone(in.objects)
		for _, e := range held {
			fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(e.corrected(&options)) // it was converted from such fields
			standIn := &object{Object: fields}
			standIns.objects[idOf(standIn)] = standIn
		}

		corrected, err := r.render(ctx, standIns)
		if err != nil {
			return nil, nil, err
		}

		// Only now is it known whether an edit removes a path, because a typo can change how paths are read.
		after := routesByObject(corrected.output.Plan.Maps)
		removesPath := func(e edit) bool { return !sets.KeySet(after[e.Object]).IsSuperset(sets.KeySet(e.before)) }
		if !slices.ContainsFunc(held, removesPath) {
			return corrected, held, nil
		}

		held = slices.DeleteFunc(held, removesPath)
	}
	return pending, nil, nil
}

// mistypedEdits returns the edits that stay held unless they remove a path. It tells the user for which Ingresses none does.
func (r *run) mistypedEdits(pending *rendering, options *parse.Options) (edits []edit) {
	if r.rendered == nil {
		r.report.assume("Mistyped edits may be deployed, because the earlier revisions are not known to be stored.")
		return nil
	}

	served := routes.OutcomesOf(r.served)
	stored := routes.OutcomesOf(r.rendered)
	before := routesByObject(r.served.Plan.Maps)
	after := routesByObject(pending.output.Plan.Maps)
	ports := portsOf(r.watchedObjects(pending).Services)
	var undone []string
	for _, ingress := range pending.Served {
		o := parse.ObjectOf(ingress)
		switch was := served[o]; {
		case was.UID != string(ingress.UID), was.Digest == "", was.Closed:
			// It has no working revision.
		case was.UID != stored[o].UID, was.Digest != stored[o].Digest:
			undone = append(undone, o.QualifiedName())
		case was.Digest != parse.Digest(ingress):
			e := edit{Declaration: parse.NewIngress(ingress, options), before: before[o], after: after[o], ports: ports}
			e.mistake = e.findMistake(pending.Problems)
			if e.mistake != nil {
				edits = append(edits, e)
			}
		}
	}

	statement := "Mistyped edits of working Ingresses stay held, unless they could also restrict access."
	if len(undone) > 0 {
		slices.Sort(undone)
		statement += " They are deployed for the Ingresses whose last edit the rollback has undone: " + textutil.List(undone, maxListed) + "."
	}

	r.report.assume("%s", statement)
	return edits
}

// edit is the cluster's revision of an Ingress that is served in another revision.
type edit struct {
	*parse.Declaration
	// before has the served routes by name, and after those of the edit.
	before, after map[string]*rows.DescribedRoute
	ports         servicePorts
	mistake       *model.Problem
}

// findMistake returns a mistake for which the edit can be held, or nil. problems are those of all objects.
func (e edit) findMistake(problems []model.Problem) *model.Problem {
	hasOtherError := e.Closed && e.Typo == nil
	if e.Canary || hasOtherError {
		return nil
	}

	for _, was := range e.before {
		if !was.Row.HasAccessRevision(e.AccessRevision()) || !e.ports.resolve(was.Row) {
			return nil // the edit changes a protection, or a hold would keep a path offline
		}
	}

	if e.Typo != nil {
		return e.Typo
	}

	at := slices.IndexFunc(problems, func(p model.Problem) bool { return p.Object == e.Object && p.Reason == model.ReasonServiceNotFound })
	if e.lostBackend() == nil || e.Standby != "" || at < 0 {
		return nil
	}
	return &problems[at]
}

// lostBackend returns the backend of a served path that the edit moves to a missing Service or port, or nil.
func (e edit) lostBackend() *networkingv1.IngressServiceBackend {
	for _, name := range slices.Sorted(maps.Keys(e.before)) {
		rowBefore := e.before[name].Row
		if routeAfter := e.after[name]; routeAfter != nil && rowBefore.Service != "" && !e.ports.resolve(routeAfter.Row) {
			_, text, _ := strings.Cut(rowBefore.ServicePort(), ":")
			port := intstr.Parse(text)
			return &networkingv1.IngressServiceBackend{
				Name: rowBefore.Service,
				Port: networkingv1.ServiceBackendPort{Name: port.StrVal, Number: port.IntVal},
			}
		}
	}
	return nil
}

func (e edit) servesExpression() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(e.before)), func(r *rows.DescribedRoute) bool { return r.Kind == model.Expression })
}

// corrected returns the Ingress without its mistyped annotations, and with a served backend in place of the missing ones.
func (e edit) corrected(options *parse.Options) *networkingv1.Ingress {
	ingress := e.AsIngress.DeepCopy()
	for key, value := range e.AsIngress.Annotations {
		// Parse each annotation alone, to find out which ones are mistyped.
		alone := *e.AsIngress
		alone.Annotations = map[string]string{key: value}
		if parse.NewIngress(&alone, options).Typo == nil {
			continue
		}

		delete(ingress.Annotations, key)
		prefix, name := path.Split(key)
		enablesExpressions := name == "use-regex" || name == "rewrite-target"
		if enablesExpressions && e.servesExpression() {
			// Without the deleted annotation, the paths would no longer be read as regular expressions.
			ingress.Annotations[prefix+"use-regex"] = "true"
		}
	}

	lost := e.lostBackend()
	correct := func(backend *networkingv1.IngressBackend) {
		if lost == nil || backend == nil || backend.Service == nil {
			return
		}
		if to := backend.Service; !e.ports.has(e.Namespace, to.Name+":"+parse.PortName(to.Port)) {
			backend.Service = lost
		}
	}

	correct(ingress.Spec.DefaultBackend)
	for _, rule := range ingress.Spec.Rules {
		for i := range ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			correct(&rule.HTTP.Paths[i].Backend)
		}
	}
	return ingress
}

// routesByObject returns the routes of each object, by name.
func routesByObject(all rows.Maps) map[model.Object]map[string]*rows.DescribedRoute {
	byObject := map[model.Object]map[string]*rows.DescribedRoute{}
	for _, route := range all.Describe().Routes {
		if byObject[route.Object] == nil {
			byObject[route.Object] = map[string]*rows.DescribedRoute{}
		}
		byObject[route.Object][route.Name] = route
	}
	return byObject
}

// servicePorts has the possible results of rows.Route.ServicePort for existing Services, each after its namespace and a slash.
type servicePorts sets.Set[string]

func portsOf(services []*corev1.Service) servicePorts {
	ports := sets.New[string]()
	for _, s := range services {
		name := s.Namespace + "/" + s.Name
		ports.Insert(name)
		for _, port := range s.Spec.Ports {
			ports.Insert(name+":"+port.Name, fmt.Sprint(name, ":", port.Port))
		}
	}
	return servicePorts(ports)
}

// resolve reports whether the Service port of a route exists, or whether it needs none.
func (p servicePorts) resolve(route rows.Route) bool {
	return route.Service == "" || p.has(route.Namespace, route.ServicePort())
}

func (p servicePorts) has(namespace, servicePort string) bool {
	return sets.Set[string](p).Has(namespace + "/" + servicePort)
}
