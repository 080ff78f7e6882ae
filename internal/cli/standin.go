package cli

import (
	"fmt"
	"slices"

	"k8s.io/client-go/util/cert"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// SubstituteCertificates replaces the certificates and CA bundles that the user has no permission
// to read with a new self-signed certificate, so that HAProxy can validate everything else. It
// returns the number of replaced files. It returns an error if a secret file of another family is
// unreadable, because its format is unknown.
func (r *Restored) SubstituteCertificates() (int, error) {
	if len(r.unread) == 0 {
		return 0, nil
	}
	chain, key, err := cert.GenerateSelfSignedCertKey("stand-in.invalid", nil, nil)
	if err != nil {
		return 0, fmt.Errorf("generating a stand-in certificate: %w", err)
	}
	standIns := map[checkpoint.Family][]byte{checkpoint.Certificate: slices.Concat(chain, key), checkpoint.CA: chain}
	for i := range r.Output.Artifacts {
		if a := &r.Output.Artifacts[i]; slices.Contains(r.unread, a.Path) {
			a.Content = standIns[a.Family]
			if a.Family == checkpoint.SecretFile && !a.ReloadOnChange {
				a.Content = []byte{} // HAProxy does not read the file
			}
			if a.Content == nil {
				return 0, fmt.Errorf("checkpoint %s needs the secret file %s, and you have no permission to read Secrets", r.DisplayName, display.Printable(a.Path))
			}
		}
	}
	return len(r.unread), nil
}
