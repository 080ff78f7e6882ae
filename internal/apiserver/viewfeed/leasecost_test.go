package viewfeed

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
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

// BenchmarkLeaseEvent measures the evaluation of a Lease write in a fleet with 3,000 certificates.
func BenchmarkLeaseEvent(b *testing.B) {
	f, objects, content := fleetWithCertificates(b, 3000)
	stored := inventory.New(namespace, func(string, string, *checkpoint.Meta) checkpoint.Presence { return checkpoint.Missing })
	served := NewViews(time.Now(), NewMetrics(prometheus.NewRegistry()))
	defer served.Close()
	var observed *inventory.Observation
	put := func(b *testing.B, objects ...object) {
		for _, o := range objects {
			read, err := inventory.Read(o)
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
	if !observed.Intact[f.checkpoint.Name] || !observed.Intact[f.ordinary.Name] {
		b.Fatalf("the fleet is not intact: %v", observed.Status.Conditions)
	}
	for name, lease := range map[string]object{"intent": f.retained, "renewal": f.election} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				put(b, lease)
			}
		})
	}
}
