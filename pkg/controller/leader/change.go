package leader

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// Each intent tells the change log how its output differs from the previous one, and which inputs caused that. For
// example: one route was added, because of Ingress shop/web. The result depends on what is known about the previous
// output:
//
//   - If there is none, everything counts as added.
//   - Without its checkpoint, the differences are unknown, and the change is Incomplete.
//   - Without its objects, the causes among them are unknown, and the change is Incomplete too.

// lastRecorded is the output of the last confirmed intent, with which the next one is compared for the change log.
type lastRecorded struct {
	// id is zero if there is no intent yet.
	id checkpoint.OutputID
	// output and table are nil if a predecessor recorded the output and left no readable checkpoint. table is a function
	// because a new leader rarely needs it.
	output *checkpoint.Output
	table  func() *contents.Table
	// template is the hash of the template.
	template string
	// objects is nil if a predecessor recorded the output and its stored objects are lost.
	objects render.Snapshot
	// ahead is the comparison with the output that was last validated, until that is recorded.
	ahead comparison
}

// comparison says how the next output differs from the last recorded one.
type comparison struct {
	next   *checkpoint.Output
	access access.Difference
	// change has no causes. It is nil if only servers differ.
	change *fencing.Change
}

// compareAhead computes the result of compareWith while HAProxy validates the next output.
func (last *lastRecorded) compareAhead(next *build.BuiltOutput, removed []access.Removed) {
	last.ahead = last.compareWith(next, removed)
}

// compareWith returns a comparison that the caller may modify. removed is the same in all calls, because it was recorded
// together with the last output.
func (last *lastRecorded) compareWith(next *build.BuiltOutput, removed []access.Removed) comparison {
	output := next.Prepared.Output
	ahead := last.ahead
	last.ahead = comparison{}
	if ahead.next == output {
		return ahead
	}

	c := comparison{next: output, access: last.accessTo(output, removed)}
	if last.output == nil || !runtimeops.DifferOnlyInServers(last.output.Plan, output.Plan) {
		c.change = last.differenceTo(next.Table)
	}
	return c
}

func (last lastRecorded) exists() bool { return last.id.Checksum != "" }

func recordedFrom(r queue.Record) lastRecorded {
	return lastRecorded{
		id: r.Output.ID, output: r.Output.Prepared.Output, table: func() *contents.Table { return r.Output.Table },
		template: r.Template, objects: r.Objects,
	}
}

// inheritedFrom describes a predecessor's output. stored is its checkpoint, or nil.
func inheritedFrom(intent fencing.Intent, stored *checkpoint.Output, objects render.Snapshot) lastRecorded {
	last := lastRecorded{id: intent.Output(), template: intent.Inputs.Template, objects: objects}
	if _, isPartial := objects[queue.UnlistedResource]; isPartial {
		last.objects = nil // objects that are missing from the snapshot would look new
	}
	if stored != nil && !routes.HasNewerFormat(stored) {
		last.output = stored
		last.table = func() *contents.Table { return contents.Of(stored, nil) }
	}
	return last
}

// withCauses adds the causes to the change of a comparison, which may be nil. ofTemplate are the causes that apply if
// the template has changed.
func (last lastRecorded) withCauses(
	c *fencing.Change, next queue.Record, changes []render.ObjectChange, ofTemplate []fencing.ChangeCause,
) *fencing.Change {
	if c == nil {
		return nil
	}
	if last.template != next.Template {
		c.Causes = append(c.Causes, ofTemplate...)
	}

	// Endpoints and statuses change all the time, so they are causes only if nothing else has changed.
	edits := slices.DeleteFunc(slices.Clone(changes), describe.IsRoutine)
	if len(edits) > 0 || len(c.Causes) > 0 {
		changes = edits
	}

	listed := min(len(changes), fencing.MaxChangeNames-len(c.Causes))
	for _, change := range servicesFirst(changes)[:listed] {
		c.Causes = append(c.Causes, describe.Cause(change))
	}

	c.OmittedCauses = len(changes) - listed
	return c
}

// differenceTo returns a change without causes.
func (last lastRecorded) differenceTo(next *contents.Table) *fencing.Change {
	if !last.exists() {
		return describe.Difference(contents.Diff(nil, next))
	}
	if last.table == nil {
		return &fencing.Change{Incomplete: true}
	}
	c := describe.Difference(contents.Diff(last.table(), next))
	c.Incomplete = last.objects == nil
	return c
}

// accessTo compares the access of the last output with that of the next one.
func (last lastRecorded) accessTo(next *checkpoint.Output, removed []access.Removed) access.Difference {
	if last.output == nil {
		return access.Difference{Removed: removed, Incomplete: last.exists() && rows.Maps(next.Plan.Maps).AreOfLibrary()}
	}
	return access.CompareOutputs(last.output, next, removed)
}

// changedObjects returns the objects that have changed since the last output, or nil if that is unknown.
func (last lastRecorded) changedObjects(objects render.Snapshot, hashes queue.Hashes) []render.ObjectChange {
	if last.objects == nil {
		return nil
	}

	// A predecessor's revisions lack their resourceVersions, so they all look changed. Keep only those whose hash is known
	// and differs.
	return slices.DeleteFunc(objects.Diff(last.objects), func(c render.ObjectChange) bool {
		isInherited := c.Old != nil && c.Old.GetResourceVersion() == ""
		if !isInherited {
			return false
		}
		return hashes.SameContent(c.Old, c.New) || queue.ContentHash(c.Old) == ""
	})
}

// unmergedChanges returns the causes that are not among the merged changes, because they are held or waiting, or were
// withdrawn meanwhile. For example, a held edit that adds an allow list closes the served paths. accessChanged tells such an
// Ingress or route from one whose edit has no effect yet.
func (last lastRecorded) unmergedChanges(
	objects render.Snapshot, merged []render.ObjectChange, accessChanged sets.Set[model.Object],
) (causes []render.ObjectChange) {
	before := last.objects.Unmerged()
	after := objects.Unmerged()
	if last.objects == nil || maps.Equal(before, after) {
		return nil
	}

	mergedKeys := sets.New[render.ObjectKey]()
	hasMergedEdit := false
	for _, c := range merged {
		mergedKeys.Insert(c.Key)
		hasMergedEdit = hasMergedEdit || !describe.IsRoutine(c)
	}

	for _, c := range objects.With(after).Diff(last.objects.With(before)) {
		// Other kinds, such as a held grant, close the routes of other objects, so their effect cannot be told from that of an edit.
		isCause := !hasMergedEdit
		if render.TraitsOf(cmp.Or(c.New, c.Old)).Role == model.RoleRoutes {
			freesHosts := c.New == nil
			isCause = freesHosts || accessChanged.Has(describe.ObjectOf(c))
		}
		if isCause && before[c.Key] != after[c.Key] && !mergedKeys.Has(c.Key) {
			causes = append(causes, c)
		}
	}
	return causes
}

// withoutScopeChanges corrects the changes of objects that have entered or left the scope of a template revision. For
// example, an Ingress that has moved to another class was edited and not deleted, and its Service has not changed at all.
func (r *compiledTemplates) withoutScopeChanges(template string, changes []render.ObjectChange) (corrected []render.ObjectChange) {
	filter := r.byHash[template].filter
	for _, c := range changes {
		mayBeCause := true
		switch {
		case c.Old == nil:
			mayBeCause = filter.IsNeeded(c.New)
		case c.New == nil:
			c.New = r.inputs.watches.Excluded(c.Key, filter)
			mayBeCause = c.New == nil || queue.ContentHash(c.New) != queue.ContentHash(c.Old)
		}

		if mayBeCause {
			corrected = append(corrected, c)
		}
	}
	return corrected
}

// sendsElsewhere reports whether a Service was created, or its selector, ports or type changed. That sends requests to other
// pods, although the output may stay the same.
func sendsElsewhere(c render.ObjectChange) bool {
	if c.New == nil || c.New.GetKind() != "Service" {
		return false
	}

	target := func(o *unstructured.Unstructured) []any {
		spec, _ := o.Object["spec"].(map[string]any)
		return []any{spec["selector"], spec["ports"], spec["type"]}
	}
	return c.Old == nil || !reflect.DeepEqual(target(c.Old), target(c.New))
}

// servicesFirst moves the edits that send a Service's requests elsewhere to the front. They must not be omitted from a long
// list of causes, because no diff shows them.
func servicesFirst(changes []render.ObjectChange) []render.ObjectChange {
	var services, others []render.ObjectChange
	for _, c := range changes {
		if c.Old != nil && sendsElsewhere(c) {
			services = append(services, c)
		} else {
			others = append(others, c)
		}
	}
	return append(services, others...)
}

// serviceChanges describes the routed Services that send their requests elsewhere.
type serviceChanges struct {
	causes   []fencing.ChangeCause
	backends sets.Set[string]
}

func changedServices(changes []render.ObjectChange, routed render.ServiceBackends) serviceChanges {
	backendsByService := sync.OnceValue(func() map[[2]string][]string {
		names := make(map[[2]string][]string, len(routed))
		for _, b := range routed {
			service := [2]string{b.Key.Namespace, b.Key.Service}
			names[service] = append(names[service], b.Name)
		}
		return names
	})

	found := serviceChanges{backends: sets.New[string]()}
	for _, c := range changes {
		if !sendsElsewhere(c) {
			continue
		}
		if backends := backendsByService()[[2]string{c.Key.Namespace, c.Key.Name}]; len(backends) > 0 {
			found.causes = append(found.causes, describe.Cause(c))
			found.backends.Insert(backends...)
		}
	}
	return found
}

// addTo adds the hosts of the Services to c. If c is nil, it returns a change that has only the Services, or nil if there are none.
func (s serviceChanges) addTo(c *fencing.Change, table *contents.Table) *fencing.Change {
	if len(s.causes) == 0 {
		return c
	}
	if c == nil {
		listed := min(len(s.causes), fencing.MaxChangeNames)
		c = &fencing.Change{Causes: s.causes[:listed], OmittedCauses: len(s.causes) - listed}
	}

	describe.AddHosts(c, table.HostsOf(s.backends))
	return c
}

// causesOf returns why one revision of the template has replaced another: an edit, a new built-in template, or both.
func (r *compiledTemplates) causesOf(last lastRecorded, after string) (causes []fencing.ChangeCause) {
	before := last.template
	isUpgrade := before == r.upgrade.from
	if before == "" {
		isUpgrade = r.hasOtherLibrary()
	}

	if !isUpgrade || before == "" || after != r.upgrade.to {
		cause := r.causeOf(after)
		if last.exists() && before != after && !r.hasAuthor(before, after) {
			cause.FieldManager = ""
		}

		causes = append(causes, cause)
	}
	if isUpgrade {
		causes = append(causes, fencing.ChangeCause{Kind: fencing.KindRelease, Name: r.inputs.library.Release})
	}
	return causes
}

// hasAuthor reports whether the template's last writer can be named for the step between two revisions. Kubernetes records
// nobody for a removal. That includes the removal of the pin after a rollback, whose intent has no revision.
func (r *compiledTemplates) hasAuthor(before, after string) bool {
	if r.byHash[before] == nil {
		return before != ""
	}

	from, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(r.byHash[before].stored.Spec) // API types always convert
	to, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(r.byHash[after].stored.Spec)
	return describe.SetsFields(from, to)
}

// causeOf identifies a revision of the template. The writer is known only for the newest one.
func (r *compiledTemplates) causeOf(hash string) fencing.ChangeCause {
	cause := fencing.ChangeCause{Kind: v1alpha1.KindTemplateConfig, Namespace: r.template.Namespace, Name: r.template.Name}
	if hash == r.newest.hash {
		cause.ResourceVersion = r.template.ResourceVersion
		cause.FieldManager = convert.LastWriters(r.template.ManagedFields)
	}
	return cause
}
