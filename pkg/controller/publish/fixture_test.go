package publish

import (
	"context"
	"errors"
	"math/rand/v2"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

var ordinaryKey = objectKey{kind: v1alpha1.KindCfg, name: "web-haproxycfg"}

func testSettings() Settings {
	return settingsOf(checkpoint.TemplateRef{Namespace: namespace, Name: "web", UID: "t-uid"})
}

func settingsOf(template checkpoint.TemplateRef) Settings {
	return Settings{Template: template, CompressionThreshold: defaultThreshold, Interval: 10 * time.Second}
}

// fakeFence is a Fence that counts its checks and that a test can make fail.
type fakeFence struct {
	mu     sync.Mutex
	checks int
	// endAt is the number of the first check that fails. 0 means that none fails.
	endAt  int
	intent fencing.Intent
}

func (f *fakeFence) Check(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checks++
	if f.endAt > 0 && f.checks >= f.endAt {
		return fencing.ErrFenced
	}
	return nil
}

func (f *fakeFence) Intent(ctx context.Context) (fencing.Intent, error) {
	if err := f.Check(ctx); err != nil {
		return fencing.Intent{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.intent, nil
}

func (f *fakeFence) set(change func(*fakeFence)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// newOutput builds an output from a configuration and a map from file path to content. A file's
// directory determines its family.
func newOutput(t testing.TB, configuration string, files map[string]string) *checkpoint.Output {
	t.Helper()
	o := &checkpoint.Output{
		ConfigurationPath: "haproxy.cfg", Configuration: []byte(configuration),
		Backends: map[string]checkpoint.BackendText{},
	}
	for file, content := range files {
		d := checkpoint.Descriptor{Family: familyOf(file), Name: file, Path: file, RuntimePath: file}
		if d.Family != checkpoint.Map {
			d.Name = path.Base(file)
		}
		if d.Family.IsSealed() {
			d.Seal = checkpoint.SaltedSeal([]byte(content))
		}
		o.Artifacts = append(o.Artifacts, checkpoint.Artifact{Descriptor: d, Content: []byte(content)})
	}
	o.SortArtifacts()
	p := &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Sections: []plan.Section{{
			Kind: plan.SectionCore, TextDigest: plan.Digest(o.Configuration), Length: int64(len(configuration)),
		}},
		Backends: map[string]plan.Backend{}, Profiles: map[string]plan.Profile{}, Maps: map[string]plan.Map{},
		Files: []plan.File{{
			Path: plan.ConfigPath, Kind: plan.FileConfig, Digest: plan.Digest(o.Configuration), Size: int64(len(configuration)),
		}},
	}
	for _, a := range o.Artifacts {
		if a.Family == checkpoint.Map {
			p.Maps[a.Path] = plan.Map{Path: a.Path, Entries: plan.MapEntries(a.Content)}
		}
		file := plan.File{Path: a.RuntimePath, Kind: a.Family.FileKind(), Size: int64(len(a.Content)), Seal: a.Seal}
		if a.Seal == "" {
			file.Digest = plan.Digest(a.Content)
		}
		p.Files = append(p.Files, file)
	}
	id, err := p.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	p.ID = id
	o.Plan = p
	return o
}

func familyOf(file string) checkpoint.Family {
	switch path.Dir(file) {
	case "maps":
		return checkpoint.Map
	case "ssl":
		return checkpoint.Certificate
	case "ca":
		return checkpoint.CA
	case "secrets":
		return checkpoint.SecretFile
	case "lists":
		return checkpoint.CRTList
	default:
		return checkpoint.General
	}
}

// sampleOutput returns an output with one file of each kind. Only its map and its configuration
// depend on version.
func sampleOutput(t testing.TB, version string) *checkpoint.Output {
	return newOutput(t, "# "+version+"\nglobal\n", map[string]string{
		"maps/hosts.map": "host-" + version + " backend\n", "ssl/site.pem": "certificate", "ca/root.pem": "authority",
		"lists/all.txt": "ssl/site.pem\n", "files/503.http": "",
	})
}

func entryFor(o *checkpoint.Output, pod string) checkpoint.PodEntry {
	return checkpoint.PodEntry{
		PodName: pod, PodUID: pod + "-uid", PodRuntimeID: "1-1", Checksum: o.Checksum(),
		AppliedPlanID: o.PlanID(), RunningPlanID: o.PlanID(), Mode: v1alpha1.ModeReload,
	}
}

type noRegistry struct{}

func (noRegistry) Register(prometheus.Collector) error  { return nil }
func (noRegistry) MustRegister(...prometheus.Collector) {}
func (noRegistry) Unregister(prometheus.Collector) bool { return true }

func quietContext() context.Context { return klog.NewContext(context.Background(), logr.Discard()) }

func newPublisher(a *testServer, f Fence) *Publisher {
	return New(settingsOf(a.web), a.clients("controller"), f, &recordingSink{}, NewMetrics(noRegistry{}))
}

// recordingSink is a Sink that records damage and repair reports.
type recordingSink struct {
	mu      sync.Mutex
	reports []string
}

func (n *recordingSink) OnCheckpointDamaged(_ *v1alpha1.HAProxyCfg, note string) {
	n.add("damaged: " + note)
}
func (n *recordingSink) OnCheckpointRepaired(_ *v1alpha1.HAProxyCfg, note string) {
	n.add("repaired: " + note)
}

func (n *recordingSink) OnCheckpointResult(error) {}

func (n *recordingSink) add(note string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reports = append(n.reports, note)
}

// takeReports returns the reports since the last call.
func (p *Publisher) takeReports() []string {
	n := p.sink.(*recordingSink)
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := n.reports
	n.reports = nil
	return taken
}

// accept queues an output without a receipt.
func (p *Publisher) accept(o *checkpoint.Output, sequence uint64) {
	p.EnqueueOutput(o, o.ID(), sequence)
}

func (p *Publisher) outputNow(t testing.TB, o *checkpoint.Output) error {
	t.Helper()
	e, err := p.encodeCached(o)
	must(t, err)
	_, err = p.publishOrdinary(quietContext(), e)
	return err
}

func receiptFor(o *checkpoint.Output, pod string, sequence uint64) receipt {
	return receipt{
		output: o, key: checkpoint.OutputID{PlanID: o.Plan.ID, Checksum: o.Checksum()}, sequence: sequence, entry: entryFor(o, pod),
	}
}

// checkpointNow publishes a checkpoint with a sequence higher than any promoted one.
func (p *Publisher) checkpointNow(t testing.TB, o *checkpoint.Output) error {
	t.Helper()
	e, err := p.encodeCached(o)
	must(t, err)
	p.mu.Lock()
	var sequence uint64
	for _, known := range p.receipts.order {
		sequence = max(sequence, known)
	}
	p.mu.Unlock()
	_, err = p.publishCheckpoint(quietContext(), receiptFor(o, "pod-1", sequence+1), e)
	return err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// verifiedPointers verifies every committed pointer as an independent reader would, and returns
// their checksums.
func verifiedPointers(t testing.TB, a *testServer) []string {
	t.Helper()
	same := func(cfg *v1alpha1.HAProxyCfg) *v1alpha1.HAProxyCfg { return cfg }
	outputs := map[string]*v1alpha1.HAProxyCfg{}
	for _, o := range a.Objects(resources[v1alpha1.KindCfg].Resource) {
		cfg := decodeCached(a, v1alpha1.KindCfg, o, same)
		outputs[cfg.Name] = cfg
	}
	if outputs[ordinaryKey.name] == nil {
		return nil
	}
	committed, _ := convert.PointersAndPods(outputs[ordinaryKey.name])
	children := a.children()
	var checksums []string
	for _, pointer := range committed {
		checksums = append(checksums, pointer.Checksum)
		cfg := outputs[pointer.Name]
		if cfg == nil {
			t.Errorf("pointer %s names a checkpoint that does not exist", pointer.Name)
			continue
		}
		verdict, _ := checkpoint.Bundle{Template: a.web, Checkpoint: convert.Checkpoint(cfg), Children: children, Pointer: &pointer}.Verify()
		if verdict.State != checkpoint.Verified || !verdict.Acknowledged {
			t.Errorf("pointer %s: %s %s %s, acknowledged %v", pointer.Name, verdict.State, verdict.Reason, verdict.Message, verdict.Acknowledged)
		}
	}
	return checksums
}

var errDown = errors.New("down")

// randomText returns deterministic text that compresses poorly.
func randomText(size int) string {
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, size)
	for i := range b {
		b[i] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"[r.IntN(64)]
	}
	return string(b)
}

// wantNoWrites checks the requests since the last call of takeRequests.
func wantNoWrites(t *testing.T, api *testServer) {
	t.Helper()
	for _, r := range api.takeRequests() {
		if r.writes() {
			t.Errorf("unexpected write: %+v", r)
		}
	}
}
