package publish

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// An output is either stored and verified, or CheckSize rejects it with an error that names the
// file. The public issues kubernetes/kubernetes #107233 and helm/helm #8281 describe objects that
// outgrow etcd's limit.
func TestCheckSize_AcceptsOnlyStorableOutputs(t *testing.T) {
	t.Parallel()
	const kB, MB = 1000, 1000 * 1000
	// Use long lines, because every line of a map becomes an entry in the plan.
	line := "host.example.org " + strings.Repeat("backend", 100) + "\n"
	tests := []struct {
		name    string
		file    string
		content string
		refused string
	}{
		{name: "a map of 100 kB", file: "maps/a.map", content: randomText(100 * kB)},
		{name: "a map of 700 kB", file: "maps/a.map", content: randomText(700 * kB)},
		{
			name: "a map of 1.1 MB, whose entries the plan repeats", file: "maps/a.map",
			content: randomText(1100 * kB), refused: "checkpoint object",
		},
		{name: "an error page of 1.1 MB", file: "files/a.http", content: randomText(1100 * kB)},
		{name: "a map of 1.6 MB", file: "maps/a.map", content: randomText(1600 * kB), refused: "object"},
		{name: "a map of 2 MB", file: "maps/a.map", content: randomText(2 * MB), refused: "object"},
		{name: "a repetitive map of 3 MB", file: "maps/a.map", content: strings.Repeat(line, 3*MB/len(line))},
		{
			name: "an error page that would double if it were stored as JSON", file: "files/a.http",
			content: strings.Repeat("\"\n", 500*kB),
		},
		{name: "a Secret of 900 kB", file: "ssl/a.pem", content: randomText(900 * kB)},
		{name: "a Secret over 1 MiB", file: "ssl/a.pem", content: randomText(1<<20 + 1), refused: "secret data"},
		{name: "a repetitive Secret over 1 MiB", file: "ssl/a.pem", content: strings.Repeat(line, 2<<20/len(line))},
		{name: "a Secret that fits only when compressed", file: "ssl/a.pem", content: strings.Repeat(line, (1<<20-1)/len(line))},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if sampleOnly() && len(tc.content) > 1<<20 && tc.refused == "" {
				return
			}
			o := newOutput(t, "global\n", map[string]string{tc.file: tc.content})
			api := newAPI(t)
			p := newPublisher(api, &fakeFence{})
			err := p.checkSize(o)
			if tc.refused == "" {
				must(t, err)
				if sampleOnly() && len(tc.content) > 500*kB && tc.content[0] != line[0] {
					return // Large objects take seconds.
				}
				must(t, p.outputNow(t, o))
				must(t, p.checkpointNow(t, o))
				if got := verifiedPointers(t, api); len(got) != 1 {
					t.Errorf("pointers %v, want one that verifies", got)
				}
				return
			}
			var size *SizeError
			if !errors.As(err, &size) {
				t.Fatalf("CheckSize() = %v, want a SizeError", err)
			}
			if size.File != tc.file || size.Subject != tc.refused || size.Bytes <= size.Limit {
				t.Errorf("CheckSize() = %v", err)
			}
		})
	}
}

func TestCheckSize_MeasuresWhenEstimateIsHigh(t *testing.T) {
	t.Parallel()
	rows := func(from, to int) string {
		var b strings.Builder
		for i := from; i < to; i++ {
			fmt.Fprintf(&b, "h%d.example/%s b%d\n", i, randomText(40 + i%7)[i%7:], i)
		}
		return b.String()
	}
	before := rows(0, 5000)
	tests := []struct {
		name     string
		file     string
		content  string
		measured bool
		refused  bool
	}{
		{name: "unchanged", file: "maps/a.map", content: before},
		{name: "one row added", file: "maps/a.map", content: before + rows(5000, 5001)},
		{name: "rows changed at both ends", file: "maps/a.map", content: "a b\n" + before[strings.Index(before, "\n")+1:] + "c d\n"},
		{name: "rows reordered", file: "maps/a.map", content: rows(2500, 5000) + rows(0, 2500)},
		{name: "rows shuffled", file: "maps/a.map", content: strings.Join(slices.Sorted(strings.Lines(before)), ""), measured: true},
		{name: "existing rows repeated", file: "maps/a.map", content: strings.Repeat(before, 3), measured: true},
		{name: "same length with all new content", file: "maps/a.map", content: randomText(len(before)), measured: true},
		{name: "too large", file: "maps/a.map", content: randomText(2 << 20), measured: true, refused: true},
		{name: "different file", file: "maps/b.map", content: before, measured: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p := newPublisher(newAPI(t), &fakeFence{})
			must(t, p.checkSize(newOutput(t, "global\n", map[string]string{"maps/a.map": before})))
			last := p.lastEncoded.Load()
			next := newOutput(t, "global\n", map[string]string{tc.file: tc.content})
			if err := p.checkSize(next); (err != nil) != tc.refused {
				t.Fatalf("CheckSize() = %v, want an error: %t", err, tc.refused)
			}
			if bound := last.estimateMaxSize(next); tc.measured != (bound > safeObjectBytes) {
				t.Errorf("estimate is %d bytes and the threshold for measuring is %d; want measured: %t", bound, safeObjectBytes, tc.measured)
			}
			if exact, err := encode(next, p.settings, nil); err == nil && !tc.measured && exact.largestObjectBytes > safeObjectBytes {
				t.Errorf("an object of %d bytes was accepted without being measured", exact.largestObjectBytes)
			}
		})
	}
}

// An output with thousands of certificates is close to the limit. Small changes must still not
// encode it.
func TestCheckSize_SmallChangesNearLimitAreNotMeasured(t *testing.T) {
	t.Parallel()
	configuration := randomText(maxObjectBytes*85/100) + "\n"
	p := newPublisher(newAPI(t), &fakeFence{})
	must(t, p.checkSize(newOutput(t, configuration, map[string]string{"ssl/a.pem": "one"})))
	measured := p.lastEncoded.Load()
	for name, o := range map[string]*checkpoint.Output{
		"a new server":      newOutput(t, configuration+"  server s 10.0.0.1:80\n", map[string]string{"ssl/a.pem": "one"}),
		"a renewal":         newOutput(t, configuration, map[string]string{"ssl/a.pem": randomText(20_000)}),
		"a new certificate": newOutput(t, configuration, map[string]string{"ssl/a.pem": "one", "ssl/b.pem": "two"}),
	} {
		must(t, p.checkSize(o))
		if p.lastEncoded.Load() != measured {
			t.Fatalf("%s: the output was encoded", name)
		}
	}
	if err := p.checkSize(newOutput(t, configuration, map[string]string{"ssl/a.pem": randomText(maxSecretBytes)})); err == nil {
		t.Error("a renewal that does not fit into a Secret was accepted")
	}
}

func TestEncode_ReusesOnlyUnchangedFiles(t *testing.T) {
	t.Parallel()
	previous, err := encode(sampleOutput(t, "a"), testSettings(), nil)
	must(t, err)
	for i := range previous.files {
		previous.files[i].text = "reused"
	}
	next, err := encode(sampleOutput(t, "b"), testSettings(), previous)
	must(t, err)
	for _, f := range next.files {
		if reused := f.text == "reused"; reused == (f.Path == "maps/hosts.map") {
			t.Errorf("%s: reused = %t", f.Path, reused)
		}
	}
}

func TestSettingsFor_CompressesAllButSmallContentByDefault(t *testing.T) {
	t.Parallel()
	o := newOutput(t, strings.Repeat("# comment\n", 500), map[string]string{"maps/a.map": strings.Repeat("a b\n", 100)})
	e, err := encode(o, SettingsFor(&v1alpha1.HAProxyTemplateConfig{}), nil)
	must(t, err)
	if !e.compressed || e.files[0].compressed {
		t.Errorf("compressed = %t for 5,000 bytes and %t for 400 bytes, want true and false", e.compressed, e.files[0].compressed)
	}
}

func TestEncode_CompressesConfigurationBeforeFleetIsNearlyFull(t *testing.T) {
	t.Parallel()
	s := testSettings()
	s.CompressionThreshold = 1 << 20
	e, err := encode(newOutput(t, strings.Repeat("#", maxObjectBytes*4/5)+"\n", nil), s, nil)
	must(t, err)
	if !e.compressed {
		t.Errorf("a checkpoint of %d bytes is not compressed", e.capacityBytes)
	}
}

func TestEncode_RejectsOversizedConfiguration(t *testing.T) {
	t.Parallel()
	_, err := encode(newOutput(t, randomText(1500*1000), nil), testSettings(), nil)
	var size *SizeError
	if !errors.As(err, &size) || size.File != "haproxy.cfg" {
		t.Errorf("CheckSize() = %v, want a SizeError for haproxy.cfg", err)
	}
}

func TestEncode_ZeroThresholdDisablesCompression(t *testing.T) {
	t.Parallel()
	s := testSettings()
	s.CompressionThreshold = 0
	o := newOutput(t, "global\n", map[string]string{"maps/a.map": strings.Repeat("a "+strings.Repeat("b", 1<<10)+"\n", 2<<10)})
	if _, err := encode(o, s, nil); err == nil {
		t.Error("an object of 2 MiB was accepted")
	}
}

func TestCheckSize_RejectsUnrestorableOutput(t *testing.T) {
	t.Parallel()
	o := sampleOutput(t, "a")
	o.Plan.ID = "0000000000000000"
	if _, err := encode(o, testSettings(), nil); err == nil {
		t.Error("a plan under a wrong ID was accepted")
	}
	p := newPublisher(newAPI(t), &fakeFence{})
	must(t, p.checkSize(sampleOutput(t, "a")))
	if err := p.checkSize(o); err == nil {
		t.Error("a plan under a wrong ID was accepted after a valid one")
	}
}

func statusError(code int32, message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: code, Message: message}}
}

func TestWrapWriteError_MarksPermanentRejections(t *testing.T) {
	t.Parallel()
	status := statusError
	tests := []struct {
		name string
		err  error
		want bool
	}{
		{name: "etcd request limit", err: status(http.StatusInternalServerError, "etcdserver: request is too large"), want: true},
		{
			name: "gRPC message limit", want: true,
			err: status(http.StatusInternalServerError, "rpc error: code = ResourceExhausted desc = trying to send message larger than max"),
		},
		{name: "API server request limit", err: status(http.StatusRequestEntityTooLarge, "limit is 3145728"), want: true},
		{name: "invalid object", err: apierrors.NewInvalid(schema.GroupKind{}, "x", nil), want: true},
		{name: "transient server error", err: status(http.StatusInternalServerError, "leader changed")},
		{name: "conflict", err: apierrors.NewConflict(schema.GroupResource{}, "x", errDown)},
		{name: "missing RBAC permission", err: apierrors.NewForbidden(schema.GroupResource{}, "x", errDown)},
		{name: "too many requests", err: apierrors.NewTooManyRequests("later", 1)},
		{name: "no response", err: errDown},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, errors.Is(wrapWriteError(tc.err, "write x"), errRejected)); diff != "" {
				t.Errorf("errors.Is(err, errRejected) (-want +got):\n%s", diff)
			}
		})
	}
}

// checkSize calls CheckSize and allows an estimate.
func (p *Publisher) checkSize(o *checkpoint.Output) error {
	_, err := p.CheckSize(o, MaxCheckpointBytes)
	return err
}
