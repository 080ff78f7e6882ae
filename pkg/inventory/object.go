package inventory

import (
	"fmt"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/intern"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// KindLease is the kind of Leases, beside those that package v1alpha1 names.
const KindLease = "Lease"

// Resource is where the objects of a kind are stored.
type Resource struct {
	Kind string
	schema.GroupVersionResource
	// Example is empty, and of the type that Read takes.
	Example runtime.Object
}

// Resources are those that views are computed from, checkpoints first: whatever a
// checkpoint references is then older than what is read after it.
var Resources = []Resource{
	{v1alpha1.KindCfg, v1alpha1.SchemeGroupVersion.WithResource("haproxycfgs"), &v1alpha1.HAProxyCfg{}},
	{v1alpha1.KindTemplateConfig, v1alpha1.SchemeGroupVersion.WithResource("haproxytemplateconfigs"), &unstructured.Unstructured{}},
	{v1alpha1.KindMapFile, v1alpha1.SchemeGroupVersion.WithResource("haproxymapfiles"), &v1alpha1.HAProxyMapFile{}},
	{v1alpha1.KindGeneralFile, v1alpha1.SchemeGroupVersion.WithResource("haproxygeneralfiles"), &v1alpha1.HAProxyGeneralFile{}},
	{v1alpha1.KindCRTListFile, v1alpha1.SchemeGroupVersion.WithResource("haproxycrtlistfiles"), &v1alpha1.HAProxyCRTListFile{}},
	{v1alpha1.KindSecret, corev1.SchemeGroupVersion.WithResource("secrets"), &corev1.Secret{}},
	{KindLease, coordinationv1.SchemeGroupVersion.WithResource("leases"), &coordinationv1.Lease{}},
}

// StoresFiles tells resources whose objects store files of outputs.
func (r *Resource) StoresFiles() bool {
	_, stored := Child(r.Example)
	return stored != nil
}

// Narrow confines a request for a namespace, or for all, to what can matter: other
// Secrets are confidential, and nodes renew Leases all the time.
func (r *Resource) Narrow(namespace string, opts metav1.ListOptions) metav1.ListOptions {
	switch {
	case r.Kind == v1alpha1.KindSecret:
		opts.LabelSelector = v1alpha1.LabelType
	case r.Kind == KindLease && namespace == "":
		opts.FieldSelector = fields.OneTermNotEqualSelector("metadata.namespace", corev1.NamespaceNodeLease).String()
	}
	return opts
}

// Object is what remains of a stored object once it was read.
type Object struct {
	Kind, Namespace, Name string
	// Renewed is when a Lease was renewed last, and Duration for how long its holder
	// then counts as alive; zero for other kinds.
	Renewed  time.Time
	Duration time.Duration
	// fact is one of the types below, *Template or *Output.
	fact any
}

// Expired is the Lease once its holder does not renew it any more. That time has passed
// is for the caller to find out.
func (o *Object) Expired() *Object {
	expired, lease := *o, *o.fact.(*Lease)
	lease.Expired = o.Renewed.Add(o.Duration)
	expired.fact = &lease
	return &expired
}

// retainedFact is a checkpoint.
type retainedFact struct {
	*checkpoint.CheckpointFacts
	labels map[string]string
	// templateName and templateUID are what it says of its template.
	templateName, templateUID string
	modified                  time.Time
}

// references are those that are committed, if any are.
func (f *retainedFact) references() []checkpoint.Reference {
	if f.References == nil {
		return nil
	}
	return f.References.Lists
}

// childFact is an object that stores a file.
type childFact struct {
	checkpoint.ChildFacts
	modified time.Time
}

// Read verifies a stored object as far as it alone allows, and keeps none of its
// bytes. Templates are read without a schema (unstructured), because those of
// another controller may have fields of other types. It fails for a kind that no
// view depends on.
func Read(obj any) (*Object, error) {
	switch o := obj.(type) {
	case *unstructured.Unstructured:
		return &Object{Kind: v1alpha1.KindTemplateConfig, Namespace: o.GetNamespace(), Name: o.GetName(), fact: readTemplate(o)}, nil
	case *v1alpha1.HAProxyCfg:
		return &Object{Kind: v1alpha1.KindCfg, Namespace: o.Namespace, Name: o.Name, fact: readCfg(o)}, nil
	case *coordinationv1.Lease:
		read := &Object{Kind: KindLease, Namespace: o.Namespace, Name: o.Name, fact: readLease(o)}
		if spec := &o.Spec; spec.RenewTime != nil && spec.LeaseDurationSeconds != nil {
			read.Renewed, read.Duration = spec.RenewTime.Time, time.Duration(*spec.LeaseDurationSeconds)*time.Second
		}
		return read, nil
	}
	meta, stored := Child(obj)
	if stored == nil {
		return nil, fmt.Errorf("a %T is no input of a view", obj)
	}
	return &Object{
		Kind: stored.Kind, Namespace: meta.Namespace, Name: meta.Name,
		fact: &childFact{*checkpoint.IngestChild(stored), record.ModifiedAt(meta, false)},
	}, nil
}

// Child translates an object that stores a file; stored is nil for any other.
func Child(obj any) (meta *metav1.ObjectMeta, stored *checkpoint.StoredChild) {
	switch o := obj.(type) {
	case *v1alpha1.HAProxyMapFile:
		return &o.ObjectMeta, record.MapFile(o)
	case *v1alpha1.HAProxyGeneralFile:
		return &o.ObjectMeta, record.GeneralFile(o)
	case *v1alpha1.HAProxyCRTListFile:
		return &o.ObjectMeta, record.CRTListFile(o)
	case *corev1.Secret:
		return &o.ObjectMeta, record.Secret(o)
	}
	return nil, nil
}

// readTemplate takes the little that views need. A field of an unexpected type
// counts as absent, as it does for its own controller.
func readTemplate(o *unstructured.Unstructured) *Template {
	election := []string{"spec", "controller", "leaderElection"}
	enabled, stated, err := unstructured.NestedBool(o.Object, append(election, "enabled")...)
	leaseName, _, _ := unstructured.NestedString(o.Object, append(election, "leaseName")...)
	return &Template{
		Namespace: o.GetNamespace(), Name: o.GetName(), UID: string(o.GetUID()),
		Created: o.GetCreationTimestamp().Time, Labels: o.GetLabels(),
		Standalone: err == nil && stated && !enabled, ElectionName: leaseName,
		Elected: meta.FindStatusCondition(StoredConditions(o), v1alpha1.ConditionLeaderElected),
	}
}

func readCfg(o *v1alpha1.HAProxyCfg) any {
	if !record.IsCheckpoint(o) {
		pointers, pods := record.Ordinary(o)
		return &Output{
			Pointers: pointers, Pods: pods, Terminating: o.DeletionTimestamp != nil,
			owner: record.Controller(&o.ObjectMeta),
			setID: o.Annotations[v1alpha1.AnnotationAuxiliarySetID], written: record.ModifiedAt(&o.ObjectMeta, false),
		}
	}
	fact := &retainedFact{
		CheckpointFacts: checkpoint.IngestCheckpoint(record.Checkpoint(o)),
		labels:          o.Labels,
		modified:        record.ModifiedAt(&o.ObjectMeta, true),
	}
	name, uid := record.TemplateOf(o)
	fact.templateName, fact.templateUID = intern.Text(name), intern.Text(uid)
	return fact
}

// readLease is the same for a renewed Lease, which changes nothing.
func readLease(o *coordinationv1.Lease) *Lease {
	l := &Lease{Election: record.ElectionLease(o), Retained: record.RetainedLease(o)}
	l.Acquired = ptr.Deref(o.Spec.AcquireTime, metav1.MicroTime{}).Time
	if l.Retained.Owner.UID != "" { // the last write of the other sort is a renewal
		l.Recorded = record.ModifiedAt(&o.ObjectMeta, true)
	}
	return l
}

// Template is what a view needs of a HAProxyTemplateConfig.
type Template struct {
	Namespace, Name, UID string
	Created              time.Time
	Labels               map[string]string
	// Standalone: leader election is off, so there is no leader-election Lease.
	Standalone bool
	// ElectionName is the leader-election Lease that it names, or empty.
	ElectionName string
	// Elected is its condition LeaderElected, if it has one.
	Elected *metav1.Condition
}

// Output is what a view needs of a template's ordinary output.
type Output struct {
	// Pointers are the committed checkpoint pointers, newest first.
	Pointers []checkpoint.Pointer
	// Pods are the per-pod entries.
	Pods []checkpoint.PodEntry
	// Terminating: it is being deleted, and its pointers with it.
	Terminating bool
	owner       checkpoint.Owner
	// setID is of the files it was written with, and written is when.
	setID   string
	written time.Time
}

// PointerTo is the promoted pointer that names a checkpoint: of several the one that
// is right, which is the one that recovery takes. It is nil without one, or without
// an output.
func (o *Output) PointerTo(name, uid, checksum string) *checkpoint.Pointer {
	if o == nil {
		return nil
	}
	i := slices.Index(o.Pointers, checkpoint.Pointer{Name: name, UID: uid, Checksum: checksum})
	if i < 0 {
		i = slices.IndexFunc(o.Pointers, func(p checkpoint.Pointer) bool { return p.Name == name })
	}
	if i < 0 {
		return nil
	}
	return &o.Pointers[i]
}

// latest returns the newest of some stored times.
func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
