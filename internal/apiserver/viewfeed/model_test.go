package viewfeed

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// entity is a stored object and the variants that a simulation can write. The first variant is the
// valid one.
type entity struct {
	kind, name string
	variants   []object
}

// catalog holds all objects that simulations can store. It is built once, because compressing the
// payloads takes longer than a whole simulation.
type catalog struct {
	entities []entity
	// files maps a checkpoint name to the names of its file objects.
	files map[string][]string
}

// newCatalog returns one template and three checkpoints. Two checkpoints share all files, and the
// third has a different map.
func newCatalog(t *testing.T) *catalog {
	t.Helper()
	first := newFixture(t, "one")
	second := newFixture(t, "two")
	artifacts := fixtureArtifacts()
	artifacts[0].Content = append(artifacts[0].Content, "b.example web\n"...)
	third := fixtureWith(t, "three", artifacts)
	c := &catalog{files: map[string][]string{}}
	for _, f := range []*fixture{first, second, third} {
		f.hosts.UID = types.UID("m" + f.hosts.Name)
		f.page.UID = types.UID("g" + f.page.Name)
		f.certificate.UID = types.UID("s" + f.certificate.Name)
		c.files[f.checkpoint.Name] = []string{f.hosts.Name, f.page.Name, f.certificate.Name}
		c.add(v1alpha1.KindCfg, f.checkpoint, altered(f.checkpoint, func(o *v1alpha1.HAProxyCfg) { o.Spec.Content += "# tampered\n" }),
			altered(f.checkpoint, func(o *v1alpha1.HAProxyCfg) { o.Status = v1alpha1.HAProxyCfgStatus{} }),
			altered(f.checkpoint, func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences[0].Name = "other" }))
		c.add(v1alpha1.KindMapFile, f.hosts, f.tampered())
	}
	c.add(v1alpha1.KindGeneralFile, first.page, altered(first.page, func(o *v1alpha1.HAProxyGeneralFile) { o.Spec.Content = "x" }))
	bad := first.certificate.DeepCopy()
	bad.Data[v1alpha1.SecretKeyCertificate] = []byte("x")
	c.add(v1alpha1.KindSecret, first.certificate, bad, first.unlabeledCertificate())
	c.add(v1alpha1.KindTemplateConfig, first.template)
	c.add(v1alpha1.KindCfg, withPointers(first.ordinary, first, second, third), withPointers(first.ordinary, second, first),
		withPointers(first.ordinary, third), withPointers(first.ordinary),
		altered(withPointers(first.ordinary, first, second, third), func(o *v1alpha1.HAProxyCfg) { o.DeletionTimestamp = &metav1.Time{Time: time.Unix(1, 0)} }))
	c.add(inventory.KindLease, first.election, altered(first.election, func(o *coordinationv1.Lease) {
		o.Annotations[v1alpha1.AnnotationLeaderEpoch] = "8"
	}))
	c.add(inventory.KindLease, first.retained, second.retained, third.retained)
	return c
}

func (c *catalog) add(kind string, variants ...object) {
	for _, e := range c.entities {
		if e.kind == kind && e.name == variants[0].GetName() {
			return // the file is shared with another checkpoint
		}
	}
	c.entities = append(c.entities, entity{kind: kind, name: variants[0].GetName(), variants: variants})
}

func altered[O interface {
	object
	DeepCopy() O
}](obj O, change func(O)) O {
	copied := obj.DeepCopy()
	change(copied)
	return copied
}

// withPointers returns a copy of the ordinary HAProxyCfg that points to the given checkpoints.
func withPointers(ordinary *v1alpha1.HAProxyCfg, to ...*fixture) *v1alpha1.HAProxyCfg {
	o := ordinary.DeepCopy()
	o.Status.RetainedConfigs = nil
	for _, f := range to {
		o.Status.RetainedConfigs = append(o.Status.RetainedConfigs, f.ordinary.Status.RetainedConfigs[0])
	}
	return o
}

// modelObject is an object that the test has stored in the simulated cluster. variant identifies
// which of the object's possible contents it has.
type modelObject struct {
	obj     object
	fact    *inventory.Object
	variant int
}

// event is one event in a kind's stream. fact is nil for a deletion.
type event struct {
	name string
	fact *inventory.Object
}

// clusterModel holds the stored objects and one event stream per kind. The streams are not ordered
// relative to each other.
type clusterModel struct {
	catalog *catalog
	version int64
	objects map[string]*modelObject
	streams map[string][]event
}

func newClusterModel(c *catalog) *clusterModel {
	return &clusterModel{catalog: c, version: 100, objects: map[string]*modelObject{}, streams: map[string][]event{}}
}

func idOf(kind, name string) string { return kind + "/" + name }

// change writes or deletes a random object and returns a description of the change.
func (tr *clusterModel) change(r *rand.Rand) string {
	e := &tr.catalog.entities[r.IntN(len(tr.catalog.entities))]
	switch before := tr.objects[idOf(e.kind, e.name)]; {
	case before != nil && r.IntN(4) == 0:
		tr.remove(e)
		return "delete " + idOf(e.kind, e.name)
	case r.IntN(2) == 0:
		tr.put(e, 0)
		return "write valid " + idOf(e.kind, e.name)
	default:
		variant := r.IntN(len(e.variants))
		tr.put(e, variant)
		return "write variant " + strconv.Itoa(variant) + " of " + idOf(e.kind, e.name)
	}
}

func (tr *clusterModel) put(e *entity, variant int) {
	tr.version++
	version := strconv.FormatInt(tr.version, 10)
	at := time.Unix(1_770_000_000+tr.version, 0).UTC()
	obj := e.variants[variant].DeepCopyObject().(object)
	obj.SetResourceVersion(version)
	obj.SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "test", Time: &metav1.Time{Time: at}}})
	fact, err := inventory.Read(obj)
	if err != nil {
		panic(err)
	}
	id := idOf(e.kind, e.name)
	was := tr.objects[id]
	now := &modelObject{obj, fact, variant}
	tr.objects[id] = now
	switch {
	case now.streamed():
		tr.streams[e.kind] = append(tr.streams[e.kind], event{e.name, fact})
	case was != nil && was.streamed():
		tr.streams[e.kind] = append(tr.streams[e.kind], event{name: e.name})
	}
}

func (tr *clusterModel) remove(e *entity) {
	id := idOf(e.kind, e.name)
	was := tr.objects[id]
	delete(tr.objects, id)
	if was.streamed() {
		tr.streams[e.kind] = append(tr.streams[e.kind], event{name: e.name})
	}
}

// streamed is false for a Secret that lacks the watched label.
func (w *modelObject) streamed() bool {
	return kindOf(w.obj) != v1alpha1.KindSecret || w.obj.GetLabels()[v1alpha1.LabelType] != ""
}

// all returns the objects that a list request for a kind would return.
func (tr *clusterModel) all(kind string) []any {
	var found []any
	for _, e := range tr.catalog.entities {
		if w := tr.objects[idOf(e.kind, e.name)]; e.kind == kind && w != nil && w.streamed() {
			found = append(found, w.fact)
		}
	}
	return found
}

// verified returns, for each existing checkpoint, whether it and all its files are unmodified. It
// is independent of the verification code under test.
func (tr *clusterModel) verified() map[string]bool {
	valid := map[string]bool{}
	for _, e := range tr.catalog.entities {
		if w := tr.objects[idOf(e.kind, e.name)]; w != nil {
			valid[e.name] = w.variant == 0
		}
	}
	want := map[string]bool{}
	for name, files := range tr.catalog.files {
		if tr.objects[idOf(v1alpha1.KindCfg, name)] == nil {
			continue
		}
		want[name] = valid[name]
		for _, file := range files {
			want[name] = want[name] && valid[file]
		}
	}
	return want
}
