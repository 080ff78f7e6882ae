package dryrun

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file repeats the controller's checks on two renderings: before, without the manifests passed to -f, and after, with them.
// A finding is a failure (fail), something that could not be checked (ImpactReport.Skip), or an assumption that does not
// affect the result (ImpactReport.assume).

// fail reports a failure that missing inputs could explain. If some inputs were not read, it is listed under NotChecked
// instead. A failure that counts regardless of missing inputs is appended to ImpactReport.Failures directly.
func (r *run) fail(message string) {
	if r.lacksInputs {
		r.report.Skip("whether this also happens with the complete inputs: %s", message)
		return
	}
	r.report.Failures = append(r.report.Failures, message)
}

func changesTemplate(current, proposed *v1alpha1.HAProxyTemplateConfig) bool {
	return current == nil || !equality.Semantic.DeepEqual(current.Spec, proposed.Spec)
}

// reportRenderError reports that the inputs cannot be rendered with the manifests. That is a certain failure if the
// manifests bring an invalid template. An error about an HTTP resource is not, because a dry run fetches none.
func (r *run) reportRenderError(err error, current, proposed *v1alpha1.HAProxyTemplateConfig) {
	message := "rendering fails: " + err.Error()
	if e, ok := errors.AsType[*render.Error](err); ok {
		isProposed := r.Cluster == nil || changesTemplate(current, proposed)
		if e.Reason == render.ReasonTemplateInvalid && isProposed {
			r.report.Failures = append(r.report.Failures, message)
			return
		}
		if slices.ContainsFunc(e.Objects, func(o render.ObjectRef) bool { return o.Kind == render.KindDocument }) {
			r.lacksInputs = true
		}
	}

	r.fail(message)
}

// checkWithHAProxy validates the proposed output. before is nil if the current inputs cannot be rendered.
func (r *run) checkWithHAProxy(ctx context.Context, before, after *rendering) {
	verdict := r.validate(ctx, after, before)
	if verdict.Outcome == check.Valid {
		return
	}
	if verdict.Outcome == check.Unknown {
		r.report.Skip("the configuration, because haproxy -c did not finish: %s", verdict.Message)
		return
	}

	message := r.describeRejection(ctx, after, verdict)

	// The fleet may run another version of HAProxy, or allow unsafe directives. So if the current output is
	// rejected here too, the rejection says nothing about the manifests.
	if r.Cluster != nil && before != nil {
		if earlier := r.validate(ctx, before, nil); earlier.Outcome == check.Refused && earlier.Unsafe == verdict.Unsafe {
			r.report.Skip("the configuration, because it also fails here without the files: %s", message)
			return
		}
	}
	if verdict.Unsafe {
		r.report.Failures = append(r.report.Failures, message)
		return
	}

	r.fail(message)
}

// describeRejection returns a redacted message that names the source of the rejected line, if that is known.
func (r *run) describeRejection(ctx context.Context, rejected *rendering, verdict check.Validation) string {
	message := fmt.Sprintf("HAProxy %s rejects the configuration: ", verdict.Version)
	if verdict.Unsafe {
		message = "the configuration is not safe to validate: "
	}

	message += rejected.renderer.Redactor(rejected.output)(verdict.Message)
	if verdict.File == plan.ConfigPath {
		location, ok := rejected.renderer.Locate(ctx, rejected.snapshot, rejected.output.Configuration, verdict.Line,
			render.Options{Owners: r.owners})
		if ok {
			message += fmt.Sprintf(" (from %s)", location)
		}
	}
	return message
}

// validate runs haproxy -c unless the output is unsafe. Without an HAProxy binary, a safe output is assumed to be valid.
// base is the rendering without the manifests, or nil.
func (r *run) validate(ctx context.Context, rendered, base *rendering) check.Validation {
	if verdict, found := check.FindUnsafe(rendered.output); found {
		return verdict
	}
	if r.HAProxy == "" {
		r.report.assume("HAProxy accepts the configuration. Install it to run haproxy -c.")
		return check.Validation{Outcome: check.Valid}
	}

	// The certificates of an installed built-in template are all stand-ins, and loading them takes most of the time.
	output := rendered.output
	if r.Cluster != nil && base != nil && base.template.Spec.Ingress != nil {
		output = check.WithoutCertificatesOf(base.output, output)
	}

	verdict, err := check.New(r.HAProxy, "").Check(ctx, output, check.Rehearsal)
	if err != nil {
		return check.Validation{Outcome: check.Unknown, Message: err.Error()}
	}
	return verdict
}

// checkHolds reports the changes that would be held. It returns what would be served: after, with the earlier revisions of
// the Ingresses whose edit would break a path.
func (r *run) checkHolds(ctx context.Context, before, after *rendering) *rendering {
	refused := after.refusals(before.snapshot, render.ServedObjects{})
	for _, message := range describeRefusals(refused) {
		r.fail(message)
	}

	earlier := map[objectID]*object{}
	for key, refusal := range refused {
		if refusal.Reason == model.ReasonWouldBreakPath {
			id := objectID{networkingv1.SchemeGroupVersion.WithKind(model.KindIngress), key.Namespace, key.Name}
			earlier[id] = before.objects[id]
		}
	}

	if len(earlier) == 0 {
		return after
	}

	kept := after.inputs
	kept.objects = maps.Clone(after.objects)
	maps.Copy(kept.objects, earlier)
	served, err := r.render(ctx, kept)
	if err != nil {
		return after // the holds already make the run fail
	}
	return served
}

// refusals returns the changes since base that would be held. base may be nil.
func (r *rendering) refusals(base render.Snapshot, served render.ServedObjects) map[render.ObjectKey]render.Refusal {
	capacity := admit.Capacity{StoredBytes: admit.DefaultStoredBytes, IsLarge: r.renderer.IsLarge()}
	return r.renderer.Admit(r.snapshot, r.snapshot.Diff(base), served, capacity)
}

func describeRefusals(refused map[render.ObjectKey]render.Refusal) (messages []string) {
	for _, key := range slices.SortedFunc(maps.Keys(refused), render.ObjectKey.Compare) {
		messages = append(messages, fmt.Sprintf("%s would be held: %s", key, refused[key].Message))
	}
	return messages
}

// checkRemovals reports if the removal check would refuse a new template for removing too much. Removals by edited or deleted
// objects must not count, so it compares with the old template's output for the proposed objects.
func (r *run) checkRemovals(ctx context.Context, before, after *rendering) {
	spec := &after.template.Spec
	if before.template == nil || !spec.Mode().LimitsRemovals() || !changesTemplate(before.template, after.template) {
		return
	}

	r.report.assume("Every Service has endpoints, and the template passes its canary.")
	r.checkDefaultCertificate(before, after)

	withOldTemplate := after.inputs
	withOldTemplate.template = before.template
	reference, err := r.render(ctx, withOldTemplate)
	if err != nil {
		reference = before // the old template cannot render these objects, so the current output stays
	}

	served := contents.Of(reference.output, nil)
	excess := contents.ExcessRemovals(served, contents.Of(after.output, served), after.NamesWithoutCertificate, after.maxRemovedPercent())
	if excess != nil {
		r.fail("the removal check would refuse it: " + excess.Message)
	}
}

// checkDefaultCertificate applies the removal check's rule that a default certificate may be replaced only by a usable one.
// A dry run reads no Secrets, so only the manifests can show whether the new one exists.
func (r *run) checkDefaultCertificate(before, after *rendering) {
	previous := optionsOf(before.template).DefaultCertificate
	secret := optionsOf(after.template).DefaultCertificate
	isReplaced := previous.Name != "" && secret.Name != "" && secret != previous
	if !isReplaced {
		return
	}

	id := objectID{secretKind, secret.Namespace, secret.Name}
	switch {
	case after.isDeleted(id):
		r.fail(fmt.Sprintf("the removal check would refuse it: the new default certificate, %s, is deleted", secret))
	case after.objects[id] == nil:
		r.report.Skip("whether %s exists and has a usable certificate; otherwise the removal check refuses the template, so check spec.ingress.tls.defaultCertificate", secret)
	}
}

func (r *rendering) maxRemovedPercent() int {
	return int(ptr.Deref(r.template.Spec.Rollout.MaxRemovedPercent, v1alpha1.DefaultMaxRemovedPercent))
}

// isServedKind reports whether the objects of a kind declare listeners or routes.
func isServedKind(kind string) bool {
	role := model.RoleOf(kind)
	return role == model.RoleGateways || role == model.RoleRoutes
}

// compareProblems reports the new problems. A problem that only moves to another field is not new.
func (r *run) compareProblems(before, after []model.Problem) {
	known := sets.New[string]()
	for _, p := range before {
		known.Insert(p.String())
	}

	unserved := sets.New[string]()
	for _, p := range after {
		if known.Has(p.String()) {
			continue
		}

		r.report.Problems = append(r.report.Problems, Problem{Object: p.Object.String(), Reason: string(p.Reason), Message: p.Text()})
		if isServedKind(p.Kind) && p.Effect >= model.Closed {
			unserved.Insert(p.Object.String())
		}
	}

	for _, name := range sets.List(unserved) {
		r.fail(name + " would not be served as declared; see its new problems")
	}
}

// checkClasses reports the Ingresses that the fleet serves, and that no controller would serve afterwards. Only a
// cluster shows which classes exist.
func (r *run) checkClasses(before, after *rendering) {
	if r.Cluster == nil {
		return
	}

	left := before.ownObjects().Difference(after.ownObjects())
	if len(left) == 0 {
		return
	}

	proposed := r.watchedObjects(after)
	var classes []string
	for _, class := range proposed.Classes {
		classes = append(classes, class.Name)
	}

	for _, i := range proposed.Ingresses {
		if name := parse.ObjectOf(i); left.Has(name) && !parse.HasClass(i, classes, proposed.Classes) {
			r.fail(name.String() + " would not be served, because no IngressClass matches it; set spec.ingressClassName to an existing class")
		}
	}
}

// noteOtherFleets names the Ingresses, Gateways and routes in the files that the fleet ignores, for example because of a misspelled class.
func (r *run) noteOtherFleets(after *rendering) {
	others := sets.New[string]()
	for _, o := range r.Files.Objects {
		if isServedKind(o.GetKind()) {
			others.Insert(idOf(o).String())
		}
	}

	for o := range after.ownObjects() {
		others.Delete(o.String())
	}

	if len(others) > 0 && optionsOf(after.template).Class != "" {
		r.report.assume("Because of their class, parents or namespace, these are not meant for this fleet: %s.", textutil.List(sets.List(others), maxListed))
	}
}

// noteUnservedInputs reports if the rendering of the cluster's inputs is not what the fleet serves.
func (r *run) noteUnservedInputs(current *rendering) {
	if r.served == nil {
		return
	}
	if names, _ := compare.Objects(redacted(r.served, nil), current.forComparison()); len(names) > 0 {
		r.report.assume("The cluster's inputs are served. The checkpoint differs for %s, for example because the fleet is pinned, a change is held or a Secret is missing.", textutil.List(names, maxListed))
	}
}
