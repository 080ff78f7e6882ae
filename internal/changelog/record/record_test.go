package record

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The API types also define the signed payloads, so renaming a field would change the meaning of existing logs.
// Never regenerate the stored envelopes.
func TestSigner_ReproducesStoredEnvelopes(t *testing.T) {
	var envelopes map[string]views.Envelope
	if err := json.Unmarshal(must(os.ReadFile("testdata/signed-v1.json")), &envelopes); err != nil {
		t.Fatal(err)
	}
	for name, stored := range envelopes {
		t.Run(name, func(t *testing.T) {
			var got views.Envelope
			if stored.PayloadType == AttestationType {
				got = must(oldKey.Attest(must(oldKey.Keys().OpenAttestation(stored))))
			} else {
				record := must(oldKey.Keys().Open(stored))
				got = must(oldKey.Sign(record.Status.Change, record.Status.Link)).Status.Envelope
			}
			if diff := cmp.Diff(stored, got); diff != "" {
				t.Errorf("envelope after decoding and signing again (-want +got):\n%s", diff)
			}
		})
	}
}
