package viewfeed

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// fleetWithCertificates returns a fixture with additional certificates in its checkpoint and in its
// ordinary output, its objects, and the content of the checkpoint's files by object name.
func fleetWithCertificates(t testing.TB, count int) (*fixture, []object, map[string][]byte) {
	artifacts := fixtureArtifacts()
	for i := range count {
		name := fmt.Sprintf("x%04d.pem", i)
		d := checkpoint.Descriptor{Family: checkpoint.Certificate, Name: name, Path: "ssl/" + name, RuntimePath: "ssl/" + name}
		artifacts = append(artifacts, checkpoint.Artifact{Descriptor: d, Content: []byte(keyBytes)})
	}
	f := fixtureWith(t, "", artifacts)
	f.ordinary.Spec.Content = f.checkpoint.Spec.Content
	ordinary := newOrdinarySet(f, contentID, "a web\n")
	objects := append(f.all(), ordinary.all()...)
	content := map[string][]byte{}
	for i, a := range artifacts {
		sum := checkpoint.FileChecksum(a.Content)
		shared := f.certificate.DeepCopy()
		shared.Name = checkpoint.SharedChildName(a.Descriptor, sum, templateName, templateUID)
		content[shared.Name] = a.Content
		if i < len(artifacts)-count {
			continue
		}
		own := ordinary.certificate.DeepCopy()
		own.Name = checkpoint.OrdinaryChildName(a.Descriptor, sum, ordinary.cfg.Name, string(ordinary.cfg.UID))
		for secret, refs := range map[*corev1.Secret]*v1alpha1.AuxiliaryFileReferences{shared: f.checkpoint.Status.AuxiliaryFiles, own: ordinary.refs()} {
			secret.Annotations[v1alpha1.AnnotationAuxiliaryPath] = a.Path
			secret.Data[v1alpha1.SecretKeyPath] = []byte(a.Path)
			refs.SSLCertificates = append(refs.SSLCertificates, v1alpha1.FileReference{Kind: v1alpha1.KindSecret, Name: secret.Name, Namespace: namespace})
			objects = append(objects, secret)
		}
	}
	return f, objects, content
}

// leaseWithDelta returns the retained-state Lease after a server of so many backends has changed.
func (f *fixture) leaseWithDelta(t testing.TB, backends int) object {
	base := checkpoint.OutputID{PlanID: f.planID, Checksum: f.checksum}
	changes := map[string]json.RawMessage{}
	for i := range backends {
		changes[fmt.Sprint("app-", i)] = json.RawMessage(`[{"count":2},{"name":"s3","address":"10.0.0.3","port":8080}]`)
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression)
	if err := errors.Join(json.NewEncoder(w).Encode(map[string]any{"base": base, "backends": changes}), w.Close()); err != nil {
		t.Fatal(err)
	}
	lease := f.retained.DeepCopy()
	intent := fencing.ReadIntent(lease.Annotations[v1alpha1.AnnotationDeploymentIntent]).Intent
	intent.Checksum = fmt.Sprintf("%016x", backends)
	intent.Delta = &checkpoint.ServerDelta{Base: base, Servers: base64.StdEncoding.EncodeToString(packed.Bytes()), Changed: int32(backends)}
	intent.Delta.Digest = intent.Delta.ComputeDigest(intent.DeltaTarget())
	lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = intent.Encode()
	return lease
}

func TestFeed_ChecksDeltaOfEachIntent(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.put(p.fixture.leaseWithDelta(p, 1))
		if p.intent().Status.Intent.ServerDelta == nil {
			p.Fatal("an intact delta is not shown")
		}
		modified := p.fixture.leaseWithDelta(p, 1)
		annotations := modified.GetAnnotations()
		intent := fencing.ReadIntent(annotations[v1alpha1.AnnotationDeploymentIntent]).Intent
		intent.PlanID = "0123456789abcdef"
		annotations[v1alpha1.AnnotationDeploymentIntent] = intent.Encode()
		p.put(modified)
		if p.intent().Status.Intent.ServerDelta != nil {
			p.Error("the delta of another intent is shown")
		}
	})
}

// BenchmarkLeaseEvent measures the evaluation of a Lease write in a fleet with 3,000 certificates.
func BenchmarkLeaseEvent(b *testing.B) {
	f, objects, content := fleetWithCertificates(b, 3000)
	stored := inventory.New(namespace, func(string, string, *checkpoint.Meta) checkpoint.Presence { return checkpoint.Missing })
	served := NewViews(time.Now(), NewMetrics(prometheus.NewRegistry()))
	defer served.Close()
	var observed *inventory.Observation
	put := func(b *testing.B, objects ...object) {
		for _, o := range objects {
			read, err := ingest(o)
			if err != nil {
				b.Fatal(err)
			}
			stored.Put(read)
		}
		stored.Update(func(e *inventory.Evaluation) *views.RetainedCheckpoint {
			served.Checkpoints.Set(e.View)
			return served.Checkpoints.Peek(namespace, e.View.Name)
		}, func(_ string, v *views.DeploymentIntent) {
			observed = stored.Observe(v)
			served.Intents.Set(v)
		})
	}
	put(b, objects...)
	request := stored.PendingChecksum(f.checkpoint.Name)
	checksum, err := request.Compute(func(file inventory.File) ([]byte, error) { return content[file.Name], nil })
	if err != nil {
		b.Fatal(err)
	}
	stored.SetContentChecksum(f.checkpoint.Name, request, checksum)
	intents := []object{f.leaseWithDelta(b, 100), f.leaseWithDelta(b, 101)}
	put(b, intents...)
	if !observed.Intact[f.checkpoint.Name] || !observed.Intact[f.ordinary.Name] || observed.Status.Intent.ServerDelta == nil {
		b.Fatalf("the fleet is not intact: %v", observed.Status.Conditions)
	}
	for name, leases := range map[string][]object{"endpoint change": intents, "renewal": {f.election}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				put(b, leases[i%len(leases)])
			}
		})
	}
}
