// Package clitest provides stored objects and a fake cluster for the tests of the kubectl plugin.
package clitest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	Namespace    = "edge"
	TemplateName = "web"
	TemplateUID  = "10000000-0000-4000-8000-000000000001"
	// KeyBytes and ConfigBytes are markers that must never appear in a report.
	KeyBytes    = "bm90LWEta2V5LWJ1dC1rZXB0LWxpa2Utb25l"
	ConfigBytes = "log-tag never-shown"
)

// Fixture holds the stored objects of one template with two checkpoints that share most of their
// files.
type Fixture struct {
	Template            *v1alpha1.HAProxyTemplateConfig
	Ordinary            *v1alpha1.HAProxyCfg
	Newest, Predecessor *v1alpha1.HAProxyCfg
	Maps                []*v1alpha1.HAProxyMapFile
	General             []*v1alpha1.HAProxyGeneralFile
	CRTLists            []*v1alpha1.HAProxyCRTListFile
	Secrets             []*corev1.Secret
	Leader, Retained    *coordinationv1.Lease
	// LeaderReport, if set, is on a Lease that was renewed at the time Reported.
	LeaderReport *fleetstatus.LeaderReport
	Reported     time.Time
	// Others are objects that are irrelevant to verification.
	Others []runtime.Object
}

func output(t testing.TB, hosts string, extra ...checkpoint.Artifact) *checkpoint.Output {
	t.Helper()
	sections := []string{
		"global\n    " + ConfigBytes + "\n\n",
		"backend app\n    balance roundrobin\n    # " + strings.TrimSpace(hosts) + "\n    server s1 192.0.2.10:8080\n",
	}
	body := []string{"balance roundrobin"}
	comments := []string{"# " + strings.TrimSpace(hosts)}
	p := &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Backends: map[string]plan.Backend{"app": {
			Name: "app", Balance: "roundrobin", Shape: plan.ShapeDynamic,
			Servers:    []plan.Server{{Name: "s1", Address: "192.0.2.10", Port: 8080}},
			BodyDigest: plan.LinesDigest(body), CommentsDigest: plan.LinesDigest(comments),
			RecordDigest: plan.DigestString("record"), TextDigest: plan.DigestString(sections[1]),
		}},
		Profiles: map[string]plan.Profile{},
		Maps:     map[string]plan.Map{},
	}
	record := p.Backends["app"]
	var err error
	record.RecordDigest, err = record.ComputeRecordDigest()
	if err != nil {
		t.Fatal(err)
	}
	p.Backends["app"] = record
	for i, text := range sections {
		p.Sections = append(p.Sections, plan.Section{
			Kind: []string{plan.SectionCore, plan.SectionBackend}[i], Name: []string{"global", "app"}[i],
			TextDigest: plan.DigestString(text), Length: int64(len(text)),
		})
	}
	o := &checkpoint.Output{
		ConfigurationPath: "/etc/haproxy/haproxy.cfg",
		Configuration:     []byte(strings.Join(sections, "")),
		Plan:              p,
		Backends:          map[string]checkpoint.BackendText{"app": {Body: body, Comments: comments}},
		Artifacts: []checkpoint.Artifact{
			Artifact(checkpoint.Map, "maps/hosts.map", hosts),
			Artifact(checkpoint.Map, "maps/none.map", ""),
			Artifact(checkpoint.General, "general/503.http", "HTTP/1.0 503 Service Unavailable\r\n\r\n"),
			Artifact(checkpoint.GeneralCA, "general/upstream_ca.pem", "-----BEGIN CERTIFICATE-----\nZ2VuZXJhbA==\n-----END CERTIFICATE-----\n"),
			Artifact(checkpoint.Certificate, "ssl/shop_example.pem", "-----BEGIN PRIVATE KEY-----\n"+KeyBytes+"\n-----END PRIVATE KEY-----\n"),
			Artifact(checkpoint.CA, "ssl/clients.pem", "-----BEGIN CERTIFICATE-----\nY2xpZW50cw==\n-----END CERTIFICATE-----\n"),
			Artifact(checkpoint.CRTList, "ssl/list.txt", "ssl/shop_example.pem [alpn h2] shop.example\n"+strings.Repeat("# filler\n", 300)),
		},
	}
	for _, a := range extra {
		o.Artifacts = slices.DeleteFunc(o.Artifacts, func(replaced checkpoint.Artifact) bool { return replaced.Path == a.Path })
	}
	o.Artifacts = append(o.Artifacts, extra...)
	o.SortArtifacts()
	addFile := func(path, kind string, content []byte) {
		p.Files = append(p.Files, plan.File{Path: path, Kind: kind, Digest: plan.Digest(content), Size: int64(len(content))})
	}
	addFile(plan.ConfigPath, plan.FileConfig, o.Configuration)
	for _, a := range o.Artifacts {
		addFile(a.RuntimePath, a.Family.FileKind(), a.Content)
		if a.Family == checkpoint.Map {
			p.Maps[a.RuntimePath] = plan.Map{Path: a.RuntimePath, Entries: plan.MapEntries(a.Content)}
		}
	}
	id, err := p.ComputeID()
	if err != nil {
		t.Fatalf("computing the plan's ID: %v", err)
	}
	p.ID = id
	return o
}

func Artifact(family checkpoint.Family, path, content string) checkpoint.Artifact {
	base := path[strings.LastIndex(path, "/")+1:]
	d := checkpoint.Descriptor{Family: family, Name: base, Path: "/etc/haproxy/" + path, RuntimePath: path}
	if family == checkpoint.Map {
		d.Name = d.Path
	}
	return checkpoint.Artifact{Descriptor: d, Content: []byte(content)}
}

// WithFiles stores two outputs that differ only in some additional files.
func WithFiles(t testing.TB, older, newer []checkpoint.Artifact) *Fixture {
	t.Helper()
	return Of(t, output(t, "shop.example app\n", older...), output(t, "shop.example app\n", newer...))
}

// New stores two outputs in the same way as the controller's publisher.
func New(t testing.TB, extra ...checkpoint.Artifact) *Fixture {
	t.Helper()
	return Of(t, output(t, "old.example app\n"), output(t, "shop.example app\n", extra...))
}

// Of is like New, for the given stored forms.
func Of(t testing.TB, older, newer *checkpoint.Output) *Fixture {
	t.Helper()
	e := &Fixture{}
	e.Template = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: e.Meta(TemplateName, TemplateUID)}
	e.Template.Spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
	e.Template.Spec.HAProxyConfig.Template = "global\n"
	e.Predecessor = e.store(t, older, "10000000-0000-4000-8000-00000000000a")
	e.Newest = e.store(t, newer, "10000000-0000-4000-8000-00000000000b")

	e.Ordinary = &v1alpha1.HAProxyCfg{ObjectMeta: e.owned(checkpoint.OrdinaryName(TemplateName), "10000000-0000-4000-8000-00000000000c")}
	e.Ordinary.Labels = map[string]string{v1alpha1.LabelTemplateConfig: TemplateName}
	e.Ordinary.Spec = v1alpha1.HAProxyCfgSpec{Path: newer.ConfigurationPath, Content: string(newer.Configuration), Checksum: newer.Checksum()}
	for _, cfg := range []*v1alpha1.HAProxyCfg{e.Newest, e.Predecessor} {
		e.Ordinary.Status.RetainedConfigs = append(e.Ordinary.Status.RetainedConfigs,
			v1alpha1.RetainedConfigReference{Name: cfg.Name, UID: cfg.UID, Checksum: cfg.Spec.Checksum})
	}
	e.Ordinary.Status.DeployedToPods = e.Newest.Status.DeployedToPods

	intent := fencing.Intent{
		UID: TemplateUID, Epoch: 3, Claim: "CLAIM", PlanID: newer.Plan.ID, Checksum: newer.Checksum(), Holder: "controller-1",
		History: fencing.History{
			{PlanID: newer.Plan.ID, Checksum: newer.Checksum(), First: Created.Time, Last: Created.Time, Epoch: 3},
			{PlanID: older.Plan.ID, Checksum: older.Checksum(), First: Created.Add(-time.Hour), Last: Created.Add(-time.Minute), Epoch: 2},
			{PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6", First: Created.Add(-25 * time.Hour), Last: Created.Add(-24 * time.Hour), Epoch: 2, Outcome: fencing.OutcomeAcknowledged},
		},
	}
	e.Retained = convert.NewRetainedLease(Namespace, checkpoint.RetainedStateLeaseName(TemplateName), fencing.TemplateRef{Name: TemplateName, UID: TemplateUID}, intent)
	e.Retained.UID = "10000000-0000-4000-8000-00000000000d"
	e.Retained.CreationTimestamp = Created
	holder := "controller-1"
	transitions := int32(2)
	e.Leader = convert.WithEpoch(&coordinationv1.Lease{
		ObjectMeta: e.Meta(TemplateName+"-leader", "10000000-0000-4000-8000-00000000000e"),
		Spec: coordinationv1.LeaseSpec{
			HolderIdentity: &holder, LeaseTransitions: &transitions,
			AcquireTime: &metav1.MicroTime{Time: Created.Add(time.Hour)},
		},
	}, 3, fencing.TemplateRef{Name: TemplateName, UID: TemplateUID})
	e.Others = []runtime.Object{
		&corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: e.Meta("unrelated", "x")},
	}
	return e
}

var Created = metav1.NewTime(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC))

func (e *Fixture) Meta(name, uid string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: Namespace, Name: name, UID: types.UID(uid), ResourceVersion: "7", CreationTimestamp: Created}
}

func (e *Fixture) owned(name, uid string) metav1.ObjectMeta {
	m := e.Meta(name, uid)
	controller := true
	m.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig,
		Name: TemplateName, UID: TemplateUID, Controller: &controller, BlockOwnerDeletion: &controller,
	}}
	return m
}

// store adds a checkpoint and any of its files that are not stored yet.
func (e *Fixture) store(t testing.TB, o *checkpoint.Output, uid string) *v1alpha1.HAProxyCfg {
	t.Helper()
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		t.Fatalf("encoding a payload: %v", err)
	}
	cfg := &v1alpha1.HAProxyCfg{ObjectMeta: e.owned(checkpoint.CheckpointName(TemplateName, o.Checksum(), payload), uid)}
	cfg.Labels = map[string]string{v1alpha1.LabelTemplateConfig: TemplateName, v1alpha1.LabelRetainedFor: TemplateUID}
	cfg.Spec = v1alpha1.HAProxyCfgSpec{
		Path: o.ConfigurationPath, Content: string(o.Configuration), Checksum: o.Checksum(), RetainedPlan: payload,
	}
	refs := &v1alpha1.AuxiliaryFileReferences{}
	var checksums []string
	for i := range o.Artifacts {
		checksums = append(checksums, checkpoint.FileChecksum(o.Artifacts[i].Content))
		e.storeChild(&o.Artifacts[i], refs)
	}
	refs.SetID = checkpoint.SetID(o.Descriptors(), checksums)
	cfg.Annotations = map[string]string{v1alpha1.AnnotationAuxiliarySetID: refs.SetID}
	cfg.Status.AuxiliaryFiles = refs
	cfg.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{
		PodName: "proxy-0", PodUID: "pod-uid", PodRuntimeID: "containerd://1", Checksum: o.Checksum(),
		AppliedPlanID: o.Plan.ID, RunningPlanID: o.Plan.ID, WorkerOpsPlanID: o.Plan.ID, Mode: v1alpha1.ModeReload,
	}}
	return cfg
}

func (e *Fixture) storeChild(a *checkpoint.Artifact, refs *v1alpha1.AuxiliaryFileReferences) {
	sum := checkpoint.FileChecksum(a.Content)
	name := checkpoint.SharedChildName(a.Descriptor, sum, TemplateName, TemplateUID)
	ref := v1alpha1.FileReference{Kind: a.Family.Kind(), Name: name, Namespace: Namespace}
	list := map[checkpoint.Family]*[]v1alpha1.FileReference{
		checkpoint.Map: &refs.MapFiles, checkpoint.General: &refs.GeneralFiles, checkpoint.GeneralCA: &refs.GeneralFiles,
		checkpoint.Certificate: &refs.SSLCertificates, checkpoint.CA: &refs.SSLCaFiles, checkpoint.CRTList: &refs.CRTListFiles,
		checkpoint.SecretFile: &refs.SecretFiles,
	}[a.Family]
	*list = append(*list, ref)
	for _, there := range e.Stored() {
		if there.(metav1.Object).GetName() == name {
			return
		}
	}
	text, compressed := checkpoint.EncodeContent(a.Content, 1024)
	m := e.owned(name, fmt.Sprintf("20000000-0000-4000-8000-%012d", len(e.Stored())))
	m.Labels = map[string]string{v1alpha1.LabelRetainedFor: TemplateUID}
	base := a.Path[strings.LastIndex(a.Path, "/")+1:]
	empty := len(a.Content) == 0
	switch a.Family {
	case checkpoint.Map:
		e.Maps = append(e.Maps, &v1alpha1.HAProxyMapFile{ObjectMeta: m, Spec: v1alpha1.HAProxyMapFileSpec{
			MapName: base, Path: a.Path, Entries: text, Empty: empty, Checksum: sum, Compressed: compressed,
		}})
	case checkpoint.General, checkpoint.GeneralCA:
		e.General = append(e.General, &v1alpha1.HAProxyGeneralFile{ObjectMeta: m, Spec: v1alpha1.HAProxyGeneralFileSpec{
			FileName: a.Name, Path: a.Path, Content: text, Checksum: sum, Compressed: compressed, CAFile: a.Family.IsCA(),
		}})
	case checkpoint.CRTList:
		e.CRTLists = append(e.CRTLists, &v1alpha1.HAProxyCRTListFile{ObjectMeta: m, Spec: v1alpha1.HAProxyCRTListFileSpec{
			ListName: base, Path: a.Path, Entries: text, Checksum: sum, Compressed: compressed,
		}})
	default:
		e.Secrets = append(e.Secrets, SecretOf(m, a, text, sum, compressed))
	}
}

func SecretOf(m metav1.ObjectMeta, a *checkpoint.Artifact, text, sum string, compressed bool) *corev1.Secret {
	role := v1alpha1.SecretTypeCertificate
	key := v1alpha1.SecretKeyCertificate
	if a.Family.IsCA() {
		role = v1alpha1.SecretTypeCA
		key = v1alpha1.SecretKeyCA
	}
	data := map[string][]byte{v1alpha1.SecretKeyPath: []byte(a.Path)}
	if a.Family == checkpoint.SecretFile {
		role = v1alpha1.SecretTypeFile
		key = v1alpha1.SecretKeyFile
		data[v1alpha1.SecretKeyChecksum] = []byte(sum)
	}
	data[key] = []byte(text)
	m.Labels = map[string]string{v1alpha1.LabelType: role, v1alpha1.LabelRetainedFor: TemplateUID}
	m.Annotations = map[string]string{
		v1alpha1.AnnotationAuxiliaryPath: a.Path, v1alpha1.AnnotationChecksum: a.IdentityChecksum(sum),
		v1alpha1.AnnotationCompressed: fmt.Sprint(compressed),
	}
	return &corev1.Secret{ObjectMeta: m, Type: corev1.SecretTypeOpaque, Data: data}
}

// Stored returns all objects with apiVersion and kind set.
func (e *Fixture) Stored() []runtime.Object {
	haptic := v1alpha1.SchemeGroupVersion.String()
	var objects []runtime.Object
	add := func(o runtime.Object, apiVersion, kind string) {
		o.GetObjectKind().SetGroupVersionKind(schema.FromAPIVersionAndKind(apiVersion, kind))
		objects = append(objects, o)
	}
	if e.Template != nil {
		add(e.Template, haptic, v1alpha1.KindTemplateConfig)
	}
	for _, cfg := range []*v1alpha1.HAProxyCfg{e.Ordinary, e.Newest, e.Predecessor} {
		if cfg != nil {
			add(cfg, haptic, v1alpha1.KindCfg)
		}
	}
	for _, o := range e.Maps {
		add(o, haptic, v1alpha1.KindMapFile)
	}
	for _, o := range e.General {
		add(o, haptic, v1alpha1.KindGeneralFile)
	}
	for _, o := range e.CRTLists {
		add(o, haptic, v1alpha1.KindCRTListFile)
	}
	for _, o := range e.Secrets {
		add(o, "v1", v1alpha1.KindSecret)
	}
	for _, o := range []*coordinationv1.Lease{e.Leader, e.Retained} {
		if o != nil {
			add(o, "coordination.k8s.io/v1", inventory.KindLease)
		}
	}
	if e.LeaderReport != nil {
		lease := &coordinationv1.Lease{ObjectMeta: e.Meta(checkpoint.ReportLeaseName(TemplateName), "report-uid")}
		add(fleetstatus.WithReport(lease, e.Template, e.LeaderReport, e.Reported), "coordination.k8s.io/v1", inventory.KindLease)
	}
	return append(objects, e.Others...)
}

// YAML returns the fixture in the format of kubectl get -o yaml.
func (e *Fixture) YAML(t testing.TB) []byte {
	t.Helper()
	return MarshalYAML(t, map[string]any{
		"apiVersion": "v1", "kind": "List", "metadata": map[string]any{"resourceVersion": ""}, "items": e.Stored(),
	})
}

func MarshalYAML(t testing.TB, value any) []byte {
	t.Helper()
	raw, err := yaml.Marshal(value)
	if err != nil {
		t.Fatalf("writing YAML: %v", err)
	}
	return raw
}

func MarshalJSON(t testing.TB, value any) []byte {
	t.Helper()
	raw, err := json.Marshal(value)
	if err != nil {
		t.Fatalf("writing JSON: %v", err)
	}
	return raw
}

// Untyped returns a value as generic JSON.
func Untyped(t *testing.T, typed any) any {
	t.Helper()
	var value any
	if err := json.Unmarshal(MarshalJSON(t, typed), &value); err != nil {
		t.Fatal(err)
	}
	return value
}
