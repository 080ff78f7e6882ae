package inventory

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/intern"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Built-in kinds from which views are computed. Package v1alpha1 defines the other stored kinds.
const (
	KindLease = "Lease"
	KindPod   = "Pod"
	KindEvent = "Event"
)

// Resource describes the API resource of a stored kind.
type Resource struct {
	Kind string
	schema.GroupVersionResource
	// Example is an empty object of the Go type that Read expects for this kind.
	Example runtime.Object
}

// Resources lists the resources from which views are computed. Checkpoints come first. A caller
// that lists the resources in order therefore sees every file that a listed checkpoint references,
// because files are created before they are referenced.
var Resources = []Resource{
	{v1alpha1.KindCfg, v1alpha1.SchemeGroupVersion.WithResource("haproxycfgs"), &v1alpha1.HAProxyCfg{}},
	{v1alpha1.KindTemplateConfig, v1alpha1.SchemeGroupVersion.WithResource("haproxytemplateconfigs"), &unstructured.Unstructured{}},
	{v1alpha1.KindMapFile, v1alpha1.SchemeGroupVersion.WithResource("haproxymapfiles"), &v1alpha1.HAProxyMapFile{}},
	{v1alpha1.KindGeneralFile, v1alpha1.SchemeGroupVersion.WithResource("haproxygeneralfiles"), &v1alpha1.HAProxyGeneralFile{}},
	{v1alpha1.KindCRTListFile, v1alpha1.SchemeGroupVersion.WithResource("haproxycrtlistfiles"), &v1alpha1.HAProxyCRTListFile{}},
	{v1alpha1.KindSecret, corev1.SchemeGroupVersion.WithResource("secrets"), &corev1.Secret{}},
	{KindLease, coordinationv1.SchemeGroupVersion.WithResource("leases"), &coordinationv1.Lease{}},
	{KindPod, corev1.SchemeGroupVersion.WithResource("pods"), &corev1.Pod{}},
	{KindEvent, corev1.SchemeGroupVersion.WithResource("events"), &corev1.Event{}},
}

// StoresFiles reports whether objects of this resource store auxiliary files.
func (r *Resource) StoresFiles() bool {
	_, stored := Child(r.Example)
	return stored != nil
}

// AddSelectors restricts a list or watch request to relevant objects. An empty namespace means all
// namespaces. It excludes unrelated Secrets, which are confidential, and node Leases and unrelated
// pods and events, which change constantly.
func (r *Resource) AddSelectors(namespace string, opts metav1.ListOptions) metav1.ListOptions {
	switch {
	case r.Kind == v1alpha1.KindSecret:
		opts.LabelSelector = v1alpha1.LabelType
	case r.Kind == KindPod:
		opts.LabelSelector = fleetstatus.ProxyLabel + "=" + fleetstatus.ProxyLabelValue
	case r.Kind == KindEvent:
		opts.FieldSelector = fields.OneTermEqualSelector("involvedObject.kind", v1alpha1.KindTemplateConfig).String()
	case r.Kind == KindLease && namespace == "":
		opts.FieldSelector = fields.OneTermNotEqualSelector("metadata.namespace", corev1.NamespaceNodeLease).String()
	}
	return opts
}

// Object holds the metadata and digests of a stored object, without its content.
type Object struct {
	Kind, Namespace, Name string
	// Renewed is when a Lease was last renewed, and Duration is its lease duration. Both are zero
	// for other kinds.
	Renewed  time.Time
	Duration time.Duration
	// Reported is when kube-apiserver stored a report Lease. It is zero for other objects.
	Reported time.Time
	// fact is the data extracted from the object: a *Template, *OrdinaryCfg, *Lease, *storedCheckpoint,
	// *storedFile, *storedPod or *recoveryEvent.
	fact any
}

// Expired returns a copy of the Lease that is marked as expired. The caller decides when a Lease
// has expired, because this package has no clock. It panics if o is not a Lease.
func (o *Object) Expired() *Object {
	expired := *o
	lease := *o.fact.(*Lease)
	lease.Expired = o.Renewed.Add(o.Duration)
	expired.fact = &lease
	return &expired
}

// Unconfirmed returns a copy of the Lease that is marked as unconfirmed. It panics if o is not a Lease.
func (o *Object) Unconfirmed() *Object {
	unconfirmed := *o
	unconfirmed.fact = o.fact.(*Lease).asUnconfirmed()
	return &unconfirmed
}

// storedCheckpoint holds the data extracted from a checkpoint HAProxyCfg.
type storedCheckpoint struct {
	*checkpoint.CheckpointSummary
	spec   specHash
	routes int
	labels map[string]string
	// templateName and templateUID identify the template that the checkpoint claims to belong to.
	templateName, templateUID string
	modified                  time.Time
	// writers names the last field managers.
	writers string
}

// references returns the file references in the checkpoint's status, or nil if they have not been
// written yet.
func (f *storedCheckpoint) references() []checkpoint.Reference {
	if f.References == nil {
		return nil
	}
	return f.References.Lists
}

// storedFile holds the data extracted from an object that stores an auxiliary file.
type storedFile struct {
	checkpoint.ChildSummary
	modified time.Time
	// writers names the last field managers.
	writers string
	// published is nil unless the object is labeled as the child of a single HAProxyCfg.
	published *checkpoint.PublishedChild
	// size is the approximate size of the whole object as it is stored, in bytes.
	size int
	// retained is true if the object has the label of files that checkpoints share.
	retained bool
	// certificates is nil unless the file is a certificate, a pack or the records of a packed output.
	certificates *fileCertificates
}

// Read runs the checks that need only this object, and returns its metadata and digests. Templates
// must be passed as *unstructured.Unstructured, because HAPTIC's templates may use different field
// types than Holdfast's. Read returns an error for any type that is not in Resources.
func Read(obj any) (*Object, error) { return ReadUpdate(obj, Previous{}) }

// ReadUpdate returns the same result as Read, but saves work by using the previous version of the object. It does not
// decode a Secret with the same resourceVersion again, or a HAProxyCfg with the same spec.
func ReadUpdate(obj any, previous Previous) (*Object, error) {
	if o, ok := obj.(metav1.Object); ok && previous.isUnchanged(o) {
		return &Object{Kind: previous.kind, Namespace: o.GetNamespace(), Name: o.GetName(), fact: previous.fact}, nil
	}

	switch o := obj.(type) {
	case *unstructured.Unstructured:
		return &Object{Kind: v1alpha1.KindTemplateConfig, Namespace: o.GetNamespace(), Name: o.GetName(), fact: readTemplate(o)}, nil
	case *v1alpha1.HAProxyCfg:
		return &Object{Kind: v1alpha1.KindCfg, Namespace: o.Namespace, Name: o.Name, fact: readCfg(o, previous)}, nil
	case *coordinationv1.Lease:
		lease := readLease(o)
		read := &Object{Kind: KindLease, Namespace: o.Namespace, Name: o.Name, fact: lease}
		if spec := &o.Spec; spec.RenewTime != nil && spec.LeaseDurationSeconds != nil {
			read.Renewed = spec.RenewTime.Time
			read.Duration = time.Duration(*spec.LeaseDurationSeconds) * time.Second
		}
		if lease.Report != nil {
			// A report expires after MaxAge, regardless of the Lease's leaseDurationSeconds.
			read.Reported = convert.RenewedAt(o)
			read.Renewed = cmp.Or(read.Renewed, read.Reported, o.CreationTimestamp.Time)
			read.Duration = fleetstatus.MaxAge
		}
		return read, nil
	case *corev1.Pod:
		pod, running := fleetstatus.PodOf(o)
		fact := &storedPod{Pod: pod, labels: o.Labels, terminated: !running}
		return &Object{Kind: KindPod, Namespace: o.Namespace, Name: o.Name, fact: fact}, nil
	case *corev1.Event:
		return &Object{Kind: KindEvent, Namespace: o.Namespace, Name: o.Name, fact: readEvent(o)}, nil
	}

	meta, stored := Child(obj)
	if stored == nil {
		return nil, fmt.Errorf("unsupported object type %T", obj)
	}

	summary := checkpoint.SummarizeChild(stored)
	fact := &storedFile{
		ChildSummary: *summary,
		modified:     convert.ModifiedAt(meta, false),
		writers:      writersOf(meta),
		published:    checkpoint.SummarizePublishedChild(stored, summary),
		size:         storedSize(obj, meta, stored),
		retained:     stored.RetainedFor != "",
		certificates: readCertificates(stored, summary),
	}
	return &Object{Kind: stored.Kind, Namespace: meta.Namespace, Name: meta.Name, fact: fact}, nil
}

func writersOf(meta *metav1.ObjectMeta) string {
	return intern.String(convert.LastWriters(meta.ManagedFields))
}

// storedSize estimates the size of an object that stores a file, in bytes.
func storedSize(obj any, meta *metav1.ObjectMeta, stored *checkpoint.StoredChild) int {
	if secret, ok := obj.(*corev1.Secret); ok {
		return secret.Size() // a Secret can have other keys besides the file's content
	}
	return meta.Size() + len(stored.Text)
}

// Child converts an object that stores an auxiliary file. Both results are nil for any other
// object.
func Child(obj any) (meta *metav1.ObjectMeta, stored *checkpoint.StoredChild) {
	switch o := obj.(type) {
	case *v1alpha1.HAProxyMapFile:
		return &o.ObjectMeta, convert.MapFile(o)
	case *v1alpha1.HAProxyGeneralFile:
		return &o.ObjectMeta, convert.GeneralFile(o)
	case *v1alpha1.HAProxyCRTListFile:
		return &o.ObjectMeta, convert.CRTListFile(o)
	case *corev1.Secret:
		return &o.ObjectMeta, convert.Secret(o)
	}
	return nil, nil
}

// readTemplate extracts the fields that views need. A field with an unexpected type is treated as
// absent, which is also how the template's controller treats it.
func readTemplate(o *unstructured.Unstructured) *Template {
	election := []string{"spec", "controller", "leaderElection"}
	enabled, stated, err := unstructured.NestedBool(o.Object, append(election, "enabled")...)
	leaseName, _, _ := unstructured.NestedString(o.Object, append(election, "leaseName")...)
	selector, _, _ := unstructured.NestedStringMap(o.Object, "spec", "podSelector", "matchLabels")
	intervalText, _, _ := unstructured.NestedString(o.Object, "spec", "dataplane", "configPublishInterval")
	interval, _ := time.ParseDuration(intervalText)
	ignoreTraffic, _, _ := unstructured.NestedBool(o.Object, "spec", "rollout", "ignoreTraffic")
	override, _, _ := unstructured.NestedString(o.Object, "status", "override")
	if strings.Trim(override, "0123456789abcdef,-") != "" {
		override = "" // a backup has not passed the CRD's validation, and the value is printed in a shell command
	}

	release, _, _ := unstructured.NestedString(o.Object, "status", "library", "release")
	var settings []byte
	if ingress, found, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "ingress"); found {
		settings, _ = json.Marshal(ingress) // it was decoded from JSON
	}
	return &Template{
		Namespace:       o.GetNamespace(),
		Name:            o.GetName(),
		UID:             string(o.GetUID()),
		Created:         o.GetCreationTimestamp().Time,
		Labels:          ViewLabels(o.GetLabels()),
		Standalone:      err == nil && stated && !enabled,
		ElectionName:    leaseName,
		Generation:      o.GetGeneration(),
		PodSelector:     selector,
		PublishInterval: interval,
		Mode:            ModeOf(o),
		IgnoreTraffic:   ignoreTraffic,
		Pin:             readAnnotation(o, v1alpha1.AnnotationPin),
		PinReason:       readAnnotation(o, v1alpha1.AnnotationPinReason),
		Settings:        string(settings),
		Override:        override,
		Release:         release,
		Conditions:      StoredConditions(o),
	}
}

// readCfg returns a *storedCheckpoint, or an *OrdinaryCfg for the ordinary HAProxyCfg.
func readCfg(o *v1alpha1.HAProxyCfg, previous Previous) any {
	spec := hashSpec(o)
	if !convert.IsCheckpoint(o) {
		pointers, pods := convert.PointersAndPods(o)
		set := checkpoint.NewPublishedSet(convert.Checkpoint(o))
		return &OrdinaryCfg{
			set: set, files: referencedFiles(set), content: previous.reuseOrReadContent(o, spec),
			uid: string(o.UID), resourceVersion: o.ResourceVersion, spec: spec,
			Pointers: pointers, Pods: pods, Terminating: o.DeletionTimestamp != nil,
			owner: convert.ControllerOwner(&o.ObjectMeta), writers: writersOf(&o.ObjectMeta),
			setID: o.Annotations[v1alpha1.AnnotationAuxiliarySetID], written: convert.ModifiedAt(&o.ObjectMeta, false),
		}
	}

	summary, routes := previous.reuseOrSummarize(o, spec)
	fact := &storedCheckpoint{
		CheckpointSummary: summary,
		routes:            routes,
		spec:              spec,
		labels:            ViewLabels(o.Labels),
		modified:          convert.ModifiedAt(&o.ObjectMeta, true),
		writers:           writersOf(&o.ObjectMeta),
	}
	name, uid := convert.TemplateOf(o)
	fact.templateName = intern.String(name)
	fact.templateUID = intern.String(uid)
	return fact
}

// readLease extracts the fields that views need. The result does not change when the Lease is only
// renewed.
func readLease(o *coordinationv1.Lease) *Lease {
	holdsReport := strings.HasSuffix(o.Name, checkpoint.ReportLeaseSuffix) || strings.HasSuffix(o.Name, checkpoint.RecoveryLeaseSuffix)
	if report := fleetstatus.ReportOf(o); report != nil && holdsReport {
		return &Lease{Report: report}
	}
	l := &Lease{Election: convert.ElectionLease(o), Retained: convert.RetainedLease(o)}
	l.Acquired = ptr.Deref(o.Spec.AcquireTime, metav1.MicroTime{}).Time
	if l.Retained.Owner.UID != "" { // skip leader-election Leases, whose last write is just a renewal
		l.Recorded = convert.ModifiedAt(&o.ObjectMeta, true)
	}
	return l
}

// Template holds the fields of a HAProxyTemplateConfig that views need.
type Template struct {
	Namespace, Name, UID string
	Created              time.Time
	Labels               map[string]string
	// Standalone is true if leader election is disabled, so there is no leader-election Lease.
	Standalone bool
	// ElectionName is the configured name of the leader-election Lease. It may be empty.
	ElectionName string
	Generation   int64
	PodSelector  map[string]string
	// PublishInterval is spec.dataplane.configPublishInterval, or zero if that is not set.
	PublishInterval time.Duration
	// Mode is spec.recovery.strict.
	Mode fleetmode.Mode
	// IgnoreTraffic is spec.rollout.ignoreTraffic.
	IgnoreTraffic bool
	// Pin and PinReason are the annotations, even if the pin is not in force.
	Pin, PinReason string
	// Settings is spec.ingress as JSON. It is empty for a custom template.
	Settings string
	// Override, Release and Conditions are from the template's status. Release names the build of the leader.
	Override   string
	Release    string
	Conditions []metav1.Condition
}

// validated returns the template's Validated condition, or the zero value.
func (t *Template) validated() metav1.Condition {
	return FindCondition(t.Conditions, v1alpha1.ConditionValidated)
}

// OrdinaryCfg holds the fields of a template's ordinary HAProxyCfg that views need. The ordinary
// HAProxyCfg is the one that is not a checkpoint: it holds the current output, and its status
// points to the promoted checkpoints.
type OrdinaryCfg struct {
	// Pointers are the committed checkpoint pointers, newest first.
	Pointers []checkpoint.Pointer
	// Pods are the per-pod status entries.
	Pods []checkpoint.PodEntry
	// Terminating is true if the object, and with it the pointers, is being deleted.
	Terminating bool
	owner       checkpoint.Owner
	// setID identifies the object's auxiliary files, and written is when the object was last
	// written.
	setID   string
	written time.Time
	// writers names the last field managers.
	writers string
	// set is the list of files in status.auxiliaryFiles, or nil. files holds the objects that it references.
	set     *checkpoint.PublishedSet
	files   sets.Set[File]
	content ordinaryContent

	uid, resourceVersion string
	spec                 specHash
}

// pointerTo returns the pointer to the named checkpoint. If several pointers have that name, it
// prefers the one whose UID and checksum match, as recovery does. It returns nil if there is no
// such pointer or o is nil.
func (o *OrdinaryCfg) pointerTo(name, uid, checksum string) *checkpoint.Pointer {
	if o == nil {
		return nil
	}

	i := slices.IndexFunc(o.Pointers, checkpoint.Pointer{Name: name, UID: uid, Checksum: checksum}.SameTarget)
	if i < 0 {
		i = slices.IndexFunc(o.Pointers, func(p checkpoint.Pointer) bool { return p.Name == name })
	}
	if i < 0 {
		return nil
	}
	return &o.Pointers[i]
}
