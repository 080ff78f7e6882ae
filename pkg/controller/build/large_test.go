package build

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

var largeCapacity = admit.Capacity{StoredBytes: publish.MaxCheckpointBytes, IsLarge: true}

func newLargeFiller(t testing.TB) *filler {
	f := newFiller(t, publish.MaxCheckpointBytes, "limits.capacity: Large")
	f.builder.MayBeLarge = true
	return f
}

// build renders the changes since the previous output, which must all be admitted.
func (f *filler) build(previous *BuiltOutput, change func()) *BuiltOutput {
	f.Helper()
	f.attempt.Intended = previous
	f.attempt.Changes = nil
	change()
	result := f.builder.Render(f.Context(), f.renderer, f.attempt)
	if result.Failure != nil {
		f.Fatalf("the change is refused: %s", result.Failure.Message)
	}
	return result.Output
}

// enlargeCertificates renews every certificate with the longest chain that is allowed.
func (f *filler) enlargeCertificates() {
	const largestBytes = 12<<10 - 1<<10 // the rest is for the key
	secrets := slices.Clone(f.attempt.Objects["certificates"].Objects)
	for at, old := range secrets {
		encoded, _, _ := unstructured.NestedString(old.Object, "data", "tls.crt")
		chain := must(base64.StdEncoding.DecodeString(encoded))
		chain = append(chain, bytes.Repeat(f.authority.PEM, (largestBytes-len(chain))/len(f.authority.PEM))...)
		renewed := old.DeepCopy()
		renewed.SetResourceVersion("renewed")
		f.must(unstructured.SetNestedField(renewed.Object, base64.StdEncoding.EncodeToString(chain), "data", "tls.crt"))
		secrets[at] = renewed
		f.attempt.Changes = append(f.attempt.Changes, render.ObjectChange{Key: render.KeyOf("certificates", old), Old: old, New: renewed})
	}

	f.attempt.Objects["certificates"] = render.Kind{Objects: secrets}
}

// addChallenge adds the Ingress that cert-manager creates to renew the certificate of an application.
func (f *filler) addChallenge(a application) {
	const solver = "cm-acme-http-solver-x7k2p"
	f.add(application{
		namespace: a.namespace, name: solver, hosts: a.hosts, services: []string{solver},
		paths: []string{"/.well-known/acme-challenge/" + strings.Repeat("t", 43)},
	})
}

func checkRestores(t *testing.T, o *checkpoint.Output) {
	t.Helper()
	published := fleettest.Publish(t, o.Stored())
	bundle := checkpoint.Bundle{Template: fleettest.Template, Checkpoint: convert.Checkpoint(published.Checkpoint)}
	for _, child := range published.Children {
		switch object := child.(type) {
		case *v1alpha1.HAProxyMapFile:
			bundle.Children = append(bundle.Children, convert.MapFile(object))
		case *v1alpha1.HAProxyGeneralFile:
			bundle.Children = append(bundle.Children, convert.GeneralFile(object))
		case *corev1.Secret:
			bundle.Children = append(bundle.Children, convert.Secret(object))
		}
	}

	verdict, restored := pack.Restore(bundle)
	if verdict.State != checkpoint.Verified || restored == nil {
		t.Fatalf("the checkpoint is %s: %s", verdict.State, verdict.Message)
	}

	isSame := func(a, b checkpoint.Artifact) bool {
		return a.Descriptor == b.Descriptor && bytes.Equal(a.Content, b.Content)
	}
	if !bytes.Equal(restored.PlanJSON, must(o.EncodedPlan())) || !slices.EqualFunc(restored.Artifacts, o.Artifacts, isSame) {
		t.Error("the restored output differs")
	}
}

// mainBytes returns the size of a checkpoint's HAProxyCfg, without its metadata.
func mainBytes(o *checkpoint.Output) int {
	const referenceBytes = len(`{"kind":"HAProxyGeneralFile","name":"","namespace":"edge"},`)
	text, _ := checkpoint.EncodeContent(o.Configuration, 1)
	size := len(text) + len(must(checkpoint.EncodePayload(o.Stored())))
	for _, a := range o.Stored().Artifacts {
		size += referenceBytes + len(checkpoint.SharedChildName(a.Descriptor, "", "edge", "uid"))
	}
	return size
}

// checkMainBytes compares the growth of the HAProxyCfg with its count, on which a large fleet relies.
func checkMainBytes(t *testing.T, empty, full *BuiltOutput) {
	t.Helper()
	counted := full.Routes.Usage
	allowed := counted.MainBytes + min(counted.Files, pack.Buckets)*parse.PackReferenceBytes
	const noiseBytes = 1 << 10 // the built-in template compresses differently beside backends
	if grown := mainBytes(full.Prepared.Output) - mainBytes(empty.Prepared.Output); grown > allowed+noiseBytes {
		t.Errorf("the HAProxyCfg has grown by %d bytes, but %d were counted", grown, allowed)
	}
}

func TestLargeFleet_HoldsEightThousandApplicationsWithTheLargestCertificates(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const want = 8000
	f := newLargeFiller(t)
	output, usage := f.fill(ordinaryApplication)
	t.Logf("%d applications: %+v, counted as %+v", len(output.Routes.Served), usage, output.Routes.Usage.Size)
	if got := len(output.Routes.Served); got < want {
		t.Errorf("%d applications fit, want at least %d", got, want)
	}

	// The first rows of every file move, so all chunks change.
	challenged := f.build(output, func() { f.addChallenge(ordinaryApplication(8)) })
	encoded, err := delta.Encode(output.Prepared.Output, challenged.Prepared.Output)
	f.must(err)
	if _, err := delta.Rebuild(output.Prepared.Output, encoded, challenged.ID); err != nil {
		t.Errorf("rebuilding from a delta of %d bytes: %v", len(encoded), err)
	}

	renewed := f.build(challenged, f.enlargeCertificates).Prepared.Output
	var total int64
	for _, file := range renewed.Plan.Files {
		total += file.Size
	}

	t.Logf("the delta has %d bytes, and the renewed files %d", len(encoded), total)
	if total <= checkpoint.MaxTotalBytes {
		t.Errorf("the files have only %d bytes, so the certificates have not grown", total)
	}

	checkRestores(t, renewed)
}

func TestLargeFleet_HostileTenantBlocksNoRenewalOrChallenge(t *testing.T) {
	effort.SkipIfShort(t)
	random := rand.New(rand.NewPCG(1, 1))
	text := func(alphabet string, length int) string {
		out := make([]byte, length)
		for at := range out {
			out[at] = alphabet[random.IntN(len(alphabet))]
		}
		return "a" + string(out)
	}
	const lower = "abcdefghijklmnopqrstuvwxyz0123456789"
	for name, shape := range map[string]struct{ paths, pathBytes, serviceBytes int }{
		"long paths":    {paths: 5, pathBytes: 1400, serviceBytes: 4},
		"long Services": {paths: 10, pathBytes: 2, serviceBytes: 62},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLargeFiller(t)
			bystander := ordinaryApplication(0)
			f.build(nil, func() { f.add(bystander) })
			f.attempt.Changes = nil
			output, usage := f.fill(func(n int) application {
				a := application{namespace: "hostile", name: fmt.Sprint("i", n), hosts: []string{text(lower, 20)}}
				for range shape.paths {
					a.services = append(a.services, text(lower, shape.serviceBytes))
					a.paths = append(a.paths, "/"+text(lower+"ABCDEFGHIJKLMNOPQRSTUVWXYZ-_~!&',:=@", shape.pathBytes))
				}
				return a
			})
			counted := output.Routes.Usage.Fullness(largeCapacity)
			t.Logf("%+v, counted as %+v", usage, output.Routes.Usage.Size)
			if counted < 0.9 || usage.Measured > counted {
				t.Errorf("the output takes %.2f of the fleet, and %.2f was counted", usage.Measured, counted)
			}

			renewed := f.build(output, func() {
				f.enlargeCertificates()
				f.addChallenge(bystander)
			})
			if got, want := len(renewed.Routes.Served), len(output.Routes.Served)+1; got != want {
				t.Errorf("%d Ingresses are served, want %d", got, want)
			}

			checkRestores(t, renewed.Prepared.Output)
		})
	}
}
