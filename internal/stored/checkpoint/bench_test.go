package checkpoint

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// storedOutput is an output in the form that the publisher stores.
type storedOutput struct {
	template   TemplateRef
	checkpoint *StoredCheckpoint
	children   []*StoredChild
	bytes      int64
}

func storeOutput(b *testing.B, o *Output) *storedOutput {
	b.Helper()
	id, err := o.Plan.ComputeID()
	if err != nil {
		b.Fatal(err)
	}
	o.Plan.ID = id
	payload, err := EncodePayload(o)
	if err != nil {
		b.Fatal(err)
	}
	s := &storedOutput{template: TemplateRef{Namespace: "n", Name: "t", UID: "tu"}, bytes: int64(len(o.Configuration))}
	owners := []Owner{{APIVersion: Group + "/v1alpha1", Kind: KindTemplate, Name: "t", UID: "tu", Controller: true}}
	checksum := o.Checksum()
	refs := &References{}
	var checksums []string
	for _, a := range o.Artifacts {
		sum := FileChecksum(a.Content)
		name := SharedChildName(a.Descriptor, sum, "t", "tu")
		s.children = append(s.children, &StoredChild{
			Meta: Meta{Namespace: "n", Name: name, Owners: owners}, Kind: a.Family.Kind(), Family: a.Family,
			Path: a.Path, FileName: a.Name, Text: string(a.Content), Checksum: sum, RetainedFor: "tu",
		})
		refs.Lists = append(refs.Lists, Reference{List: a.Family, Kind: a.Family.Kind(), Name: name, Namespace: "n"})
		checksums = append(checksums, sum)
		s.bytes += int64(len(a.Content))
	}
	refs.SetID = SetID(o.Descriptors(), checksums)
	s.checkpoint = &StoredCheckpoint{
		Meta:       Meta{Namespace: "n", Name: CheckpointName("t", checksum, payload), UID: "cu", Owners: owners},
		References: refs, SetIDAnnotation: refs.SetID, TemplateLabel: "t", RetainedFor: "tu",
		Path: "/p", Content: string(o.Configuration), Checksum: checksum, RetainedPlan: payload,
	}
	return s
}

func randomText(rng *rand.Rand, size int) []byte {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789 -_.:/\n"
	text := make([]byte, size)
	for i := range text {
		text[i] = letters[rng.IntN(len(letters))]
	}
	return text
}

// largeOutput returns a 1 MiB configuration with 100 files of 64 KiB and a small plan.
func largeOutput() *Output {
	rng := rand.New(rand.NewPCG(1, 2))
	o := &Output{ConfigurationPath: "/p", Configuration: randomText(rng, 1<<20), Plan: &plan.Plan{SchemaVersion: plan.SchemaVersion}}
	file := func(path, kind string, content []byte) plan.File {
		return plan.File{Path: path, Kind: kind, Digest: plan.Digest(content), Size: int64(len(content))}
	}
	o.Plan.Files = append(o.Plan.Files, file(plan.ConfigPath, plan.FileConfig, o.Configuration))
	for rest := o.Configuration; len(rest) > 0; rest = rest[16<<10:] {
		part := rest[:16<<10]
		o.Plan.Sections = append(o.Plan.Sections, plan.Section{Kind: plan.SectionCore, TextDigest: plan.Digest(part), Length: int64(len(part))})
	}
	for i := range 100 {
		name := fmt.Sprintf("file-%03d.http", i)
		a := Artifact{Descriptor: Descriptor{Family: General, Name: name, Path: "/g/" + name, RuntimePath: "general/" + name}, Content: randomText(rng, 64<<10)}
		o.Artifacts = append(o.Artifacts, a)
		o.Plan.Files = append(o.Plan.Files, file(a.RuntimePath, plan.FileGeneral, a.Content))
	}
	return o
}

// BenchmarkVerify reports verification throughput relative to plain SHA-256 over the same bytes.
// The format requires two passes, so the best possible ratio is 0.5. The target is at least 0.4.
// Restoring the output adds a copy and is measured separately.
func BenchmarkVerify(b *testing.B) {
	o := largeOutput()
	s := storeOutput(b, o)
	bundle := Bundle{Template: s.template, Checkpoint: s.checkpoint, Children: s.children}
	b.Run("verdict", func(b *testing.B) {
		benchmarkAgainstSHA256(b, o, s.bytes, func() Verification { return bundle.VerifyOnly() })
	})
	b.Run("verdict and output", func(b *testing.B) {
		benchmarkAgainstSHA256(b, o, s.bytes, func() Verification {
			v, restored := bundle.Verify()
			if restored == nil {
				b.Fatal("no output was restored")
			}
			return v
		})
	})
}

func benchmarkAgainstSHA256(b *testing.B, o *Output, size int64, verdict func() Verification) {
	b.SetBytes(size)
	b.ReportAllocs()
	var plain, verify time.Duration
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for b.Loop() {
		start := cpuTime(b)
		_ = sha256.Sum256(o.Configuration)
		for i := range o.Artifacts {
			_ = sha256.Sum256(o.Artifacts[i].Content)
		}
		hashed := cpuTime(b)
		v := verdict()
		verify += cpuTime(b) - hashed
		plain += hashed - start
		if v.State != Verified {
			b.Fatalf("verdict %s: %s", v.Cause, v.Message)
		}
	}
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.Mallocs-before.Mallocs)/(float64(size)*float64(b.N)/(1<<20)), "allocs/verified-MiB")
	b.ReportMetric(float64(plain)/float64(verify), "ratio-to-sha256")
	b.ReportMetric(float64(size)*float64(b.N)/verify.Seconds()/1e6, "verified-MB/s")
}

// cpuTime returns the CPU time used by this process. Wall time would depend on other load on the
// machine.
func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkPayload decodes a payload with 3,000 backends.
func BenchmarkPayload(b *testing.B) {
	o := &Output{Plan: &plan.Plan{SchemaVersion: plan.SchemaVersion, Backends: map[string]plan.Backend{}}, Backends: map[string]BackendText{}}
	var text strings.Builder
	for i := range 3000 {
		name := fmt.Sprintf("be-%04d", i)
		body := []string{"server s1 10.0.0.1:8080 check", "server s2 10.0.0.2:8080 check", "option httpchk GET /healthz"}
		section := "backend " + name + "\n  " + strings.Join(body, "\n  ") + "\n"
		text.WriteString(section)
		o.Plan.Sections = append(o.Plan.Sections, plan.Section{Kind: plan.SectionBackend, Name: name, TextDigest: plan.DigestString(section), Length: int64(len(section))})
		o.Plan.Backends[name] = plan.Backend{
			Name: name, Profile: "http", Mode: "http", Shape: plan.ShapeDynamic,
			Servers: []plan.Server{
				{Name: "s1", Address: "10.0.0.1", Port: 8080, Extra: []plan.Keyword{{Name: "check"}}},
				{Name: "s2", Address: "10.0.0.2", Port: 8080, Extra: []plan.Keyword{{Name: "check"}}},
			},
			BodyDigest: plan.LinesDigest(body), CommentsDigest: plan.LinesDigest(nil),
			RecordDigest: plan.DigestString(name), TextDigest: plan.DigestString(section),
		}
		o.Backends[name] = BackendText{Body: body}
	}
	o.Configuration = []byte(text.String())
	o.Plan.ID, _ = o.Plan.ComputeID()
	payload, err := EncodePayload(o)
	if err != nil {
		b.Fatal(err)
	}
	p, err := decodePayload(payload)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(len(p.inner.Plan)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decodePayload(payload); err != nil {
			b.Fatal(err)
		}
	}
}
