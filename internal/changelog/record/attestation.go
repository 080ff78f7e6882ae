package record

import (
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// AttestationType is the payload type of an attestation. The signature covers it, so an attestation
// cannot pass for a record.
const AttestationType = "application/vnd.holdfast.attestation.v1+json"

// Attestation is the API server's statement about a checkpoint at one time.
type Attestation struct {
	Time       time.Time               `json:"time"`
	Namespace  string                  `json:"namespace"`
	Template   views.TemplateReference `json:"template"`
	Name       string                  `json:"name"`
	StoredName string                  `json:"storedName"`
	UID        types.UID               `json:"uid"`
	Created    time.Time               `json:"created"`
	Checksum   string                  `json:"checksum"`
	PlanID     string                  `json:"planID"`
	Verified   metav1.ConditionStatus  `json:"verified"`
	Reason     string                  `json:"reason,omitempty"`
	Files      []AttestedFile          `json:"files"`
	// Head is the head of the fleet's change log.
	Head string `json:"head,omitempty"`
	// Subject is a digest that the client chose. The server attests only that it existed at Time.
	Subject string `json:"subject,omitempty"`
}

// AttestedFile is one file of a checkpoint. Digest is empty for a secret file, of which the plan has only a keyed digest.
type AttestedFile struct {
	Path   string `json:"path"`
	Digest string `json:"digest,omitempty"`
}

// AttestationOf returns the attestation for a view. It leaves Head empty.
func AttestationOf(v *views.RetainedCheckpoint, subject string, now time.Time) *Attestation {
	s := &v.Status
	a := &Attestation{
		Time: now.UTC(), Namespace: v.Namespace, Template: s.Template, Name: v.Name, StoredName: s.StoredName, UID: v.UID,
		Created: v.CreationTimestamp.UTC(), Checksum: s.Checksum, PlanID: s.PlanID, Verified: metav1.ConditionUnknown, Subject: subject,
	}
	if c := s.Configuration; c != nil {
		a.Files = append(a.Files, AttestedFile{Path: c.Path, Digest: c.SHA256})
	}

	for _, f := range s.StoredFiles {
		attested := AttestedFile{Path: f.Path}
		if family := checkpoint.ParseFamily(string(f.Family)); family.Valid() && !family.IsSealed() {
			attested.Digest = f.Checksum
		}

		a.Files = append(a.Files, attested)
	}

	if c := meta.FindStatusCondition(s.Conditions, views.ConditionVerified); c != nil {
		a.Verified = c.Status
		a.Reason = c.Reason
	}
	return a
}

// Attest signs an attestation.
func (s *Signer) Attest(a *Attestation) (views.Envelope, error) {
	payload, err := json.Marshal(a)
	if err != nil {
		return views.Envelope{}, fmt.Errorf("encoding the attestation: %w", err)
	}
	return s.seal(AttestationType, payload), nil
}

// OpenAttestation verifies and decodes an attestation.
func (k Keys) OpenAttestation(e views.Envelope) (*Attestation, error) {
	if err := k.verify(e, AttestationType); err != nil {
		return nil, err
	}
	a := &Attestation{}
	if err := json.Unmarshal(e.Payload, a); err != nil {
		return nil, fmt.Errorf("decoding the attestation: %w", err)
	}
	return a, nil
}
