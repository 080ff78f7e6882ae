package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
)

// verificationBound is the minimum verification throughput relative to plain SHA-256. The format
// requires two SHA-256 passes, so the ratio is always below 0.5.
const verificationBound = 0.4

// verificationRounds is the number of times that hashing and verification are each measured.
const verificationRounds = 5

// Shapes for the verification benchmark. contentShape has a lot of content and a typical plan, and
// is the one with a target. smallerShape has fewer files. routesShape has the plan of a large
// fleet.
var (
	contentShape = shape{configurationBytes: 960 << 10, backends: 64, blocklistLines: 1024, extraFiles: 100}
	smallerShape = shape{configurationBytes: 960 << 10, backends: 64, blocklistLines: 1024}
	routesShape  = shape{backends: 3000, blocklistLines: 1}
)

// measureVerification measures verification throughput in this process, on one core.
func measureVerification(ctx context.Context, _ *cluster, s settings, r *report) error {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	content, err := newSubject(ctx, contentShape)
	if err != nil {
		return err
	}
	if content.plan >= 64<<10 {
		return fmt.Errorf("the plan has %d bytes, but the target assumes less than 64 KiB", content.plan)
	}
	stop, err := profileSelf(s.profiles, "verification")
	if err != nil {
		return err
	}
	ratio, err := content.compare()
	stop()
	if err != nil {
		return err
	}
	for _, smaller := range []shape{smallerShape, largeShape} {
		f, err := newSubject(ctx, smaller)
		if err != nil {
			return err
		}
		if _, err := f.compare(); err != nil {
			return err
		}
	}
	routes, err := newSubject(ctx, routesShape)
	if err != nil {
		return err
	}
	times, err := cpuTimes(func() { checkpoint.InspectCheckpoint(routes.payloadOnly) })
	if err != nil {
		return err
	}
	logf("  payload of %d backends decoded at %.0f MB/s of %d bytes", routesShape.backends, float64(routes.payload)/times[0].Seconds()/1e6, routes.payload)
	r.add(target{name: "verification-throughput", value: ratio, bound: verificationBound, unit: "x", relation: floor})
	return nil
}

// subject is a stored checkpoint whose verification is measured.
type subject struct {
	bundle checkpoint.Bundle
	// content is the uncompressed configuration and all artifacts except maps.
	content []byte
	// plan is the size of the plan's JSON in bytes. payload also includes the backend lines.
	plan, payload int64
	// payloadOnly is a copy with minimal content, used to measure payload decoding alone.
	payloadOnly *checkpoint.StoredCheckpoint
}

func newSubject(ctx context.Context, s shape) (*subject, error) {
	made, err := newOutputs(ctx, s)
	if err != nil {
		return nil, err
	}
	output, err := made.render(ctx, 1)
	if err != nil {
		return nil, err
	}
	template := made.template
	template.Namespace = largeNamespace
	template.UID = types.UID("9d6c1d3e-6f0e-4a53-9d1e-000000000000")
	set, err := newStoredSet(template, output)
	if err != nil {
		return nil, err
	}
	f := &subject{bundle: checkpoint.Bundle{
		Template:   checkpoint.TemplateRef{Namespace: template.Namespace, Name: template.Name, UID: string(template.UID)},
		Checkpoint: convert.Checkpoint(set.checkpoint),
	}}
	for _, o := range set.maps {
		f.bundle.Children = append(f.bundle.Children, convert.MapFile(o))
	}
	for _, o := range set.files {
		f.bundle.Children = append(f.bundle.Children, convert.GeneralFile(o))
	}
	for _, o := range set.secrets {
		f.bundle.Children = append(f.bundle.Children, convert.Secret(o))
	}
	return f, f.measure(output)
}

func (f *subject) measure(output *checkpoint.Output) error {
	f.content = slices.Clone(output.Configuration)
	for i := range output.Artifacts {
		if output.Artifacts[i].Family != checkpoint.Map {
			f.content = append(f.content, output.Artifacts[i].Content...)
		}
	}
	plan, err := output.Plan.Marshal()
	if err != nil {
		return err
	}
	lines, err := json.Marshal(output.Backends)
	if err != nil {
		return fmt.Errorf("encoding backend lines: %w", err)
	}
	f.plan = int64(len(plan))
	f.payload = int64(len(plan) + len(lines))
	small := *f.bundle.Checkpoint
	small.Content = "#"
	small.Compressed = false
	f.payloadOnly = &small
	return nil
}

var errNotVerified = errors.New("the benchmark checkpoint failed verification")

// compare returns the verification throughput divided by the SHA-256 throughput for the same
// content.
func (f *subject) compare() (float64, error) {
	if verdict := f.bundle.VerifyOnly(); verdict.State != checkpoint.Verified {
		return 0, fmt.Errorf("%w: %s: %s", errNotVerified, verdict.Reason, verdict.Message)
	}
	size := float64(len(f.content))
	var found, hashing, verifying, decoding []float64
	for range verificationRounds {
		times, err := cpuTimes(
			func() { sha256.Sum256(f.content) },
			func() { f.bundle.VerifyOnly() },
			func() { checkpoint.InspectCheckpoint(f.payloadOnly) },
		)
		if err != nil {
			return 0, err
		}
		hashing = append(hashing, size/times[0].Seconds())
		verifying = append(verifying, size/times[1].Seconds())
		decoding = append(decoding, times[2].Seconds()/times[1].Seconds())
		found = append(found, times[0].Seconds()/times[1].Seconds())
	}
	logf("  %d bytes with a plan of %d bytes: SHA-256 %.0f MB/s, verification %.0f MB/s (%.0f %% of it decodes the payload), ratio %.3f (%.3f to %.3f)",
		len(f.content), f.plan, median(hashing)/1e6, median(verifying)/1e6, median(decoding)*100, median(found), percentile(found, 0), percentile(found, 1))
	return median(found), nil
}

// cpuTimes returns the average CPU time of each function, including garbage collection. The
// functions run alternately. CPU time is less sensitive to other load than wall time.
func cpuTimes(functions ...func()) ([]time.Duration, error) {
	sums := make([]time.Duration, len(functions))
	var failed error
	result := testing.Benchmark(func(b *testing.B) {
		clear(sums)
		for b.Loop() {
			for i, do := range functions {
				before, err := cpuTime()
				do()
				after, err2 := cpuTime()
				failed = errors.Join(failed, err, err2)
				sums[i] += after - before
			}
		}
	})
	if failed == nil && result.N == 0 {
		failed = errors.New("the benchmark did not run")
	}
	for i := range sums {
		sums[i] /= time.Duration(max(result.N, 1))
	}
	return sums, failed
}

// cpuTime returns the user and system CPU time that this process has used.
func cpuTime() (time.Duration, error) {
	var used unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &used); err != nil {
		return 0, fmt.Errorf("reading processor time: %w", err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano()), nil
}

// profileSelf writes a CPU profile of this process to dir until stop is called. It does nothing if
// dir is empty.
func profileSelf(dir, name string) (stop func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	file, err := os.Create(filepath.Join(dir, name+".pprof"))
	if err != nil {
		return nil, fmt.Errorf("saving a profile: %w", err)
	}
	if err := pprof.StartCPUProfile(file); err != nil {
		return nil, errors.Join(fmt.Errorf("starting a profile: %w", err), file.Close())
	}
	return func() {
		pprof.StopCPUProfile()
		_ = file.Close()
	}, nil
}
