package apis

import (
	"math/rand"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	"k8s.io/apimachinery/pkg/api/apitesting/roundtrip"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/randfill"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// TestTypes_SurviveRoundTrip fills every kind with random values, and checks that copying, encoding and decoding lose nothing.
func TestTypes_SurviveRoundTrip(t *testing.T) {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(v1alpha1.AddToScheme, views.AddToScheme)
	if err := builder.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	codecs := serializer.NewCodecFactory(scheme)
	filler := fuzzer.FuzzerFor(metafuzzer.Funcs, rand.NewSource(rand.Int63()), codecs).NilChance(0.2).Funcs(
		func(r *v1alpha1.AuxiliaryFileReferences, c randfill.Continue) {
			c.FillNoCustom(r)
			r.Unsupported = nil // it is never serialized
		},
		func(s *v1alpha1.HAProxyTemplateConfigSpec, c randfill.Continue) {
			c.FillNoCustom(s)
			s.Problems = nil // it is never serialized
			s.Controller.LeaderElection.LeaseDuration = &metav1.Duration{Duration: time.Minute}
			s.Controller.LeaderElection.RetryPeriod = &metav1.Duration{Duration: time.Second}
		},
		func(d *metav1.Duration, _ randfill.Continue) { d.Duration = 20 * time.Second }, // within the bounds of every field
		func(r *runtime.RawExtension, _ randfill.Continue) { r.Raw = []byte(`{"key":"value"}`) },
	)
	roundtrip.RoundTripExternalTypesWithoutProtobuf(t, scheme, codecs, filler, nil)
}
