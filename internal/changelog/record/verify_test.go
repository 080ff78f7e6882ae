package record

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/secure-systems-lab/go-securesystemslib/dsse"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var (
	edge   = Fleet{Namespace: "web", NamespaceUID: "uid", Template: "edge"}
	start  = time.Date(2026, 1, 2, 3, 4, 5, 6007, time.UTC)
	oldKey = NewSigner([32]byte{1})
	newKey = NewSigner([32]byte{2})
)

type records = []*views.ChangeRecord

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func change(summary string) views.Change {
	return views.Change{Type: views.ChangeDeployed, Time: metav1.NewMicroTime(start), Template: views.TemplateReference{Name: edge.Template}, Summary: summary}
}

// extended returns log with one more record for each letter.
func extended(log records, signer *Signer, letters string) records {
	log = slices.Clone(log)
	for _, letter := range letters {
		var last *views.ChangeRecord
		if len(log) > 0 {
			last = log[len(log)-1]
		}
		log = append(log, must(signer.Sign(change(string(letter)), NextLink(edge, views.ChainDeployments, last))))
	}
	return log
}

func TestVerify_NamesTheCause(t *testing.T) {
	log := extended(nil, oldKey, "abcd")
	link := NextLink(edge, views.ChainDeployments, log[3])
	link.Pruned = 2
	pruned := append(slices.Clone(log), must(oldKey.Sign(change("pruned"), link)))
	edited := func(edit func(*views.ChangeRecord)) records {
		r := log[1].DeepCopy()
		edit(r)
		return records{log[0], r, log[2], log[3]}
	}
	for _, tc := range []struct {
		name    string
		records records
		head    *views.ChangeRecord
		want    string
	}{
		{"intact", log, log[3], ""},
		{"grown and unsorted", records{log[2], log[0], log[1]}, log[1], ""},
		{"first removed", log[1:], nil, ReasonMissing},
		{"last removed", log[:3], log[3], ReasonRecordsLost},
		{"all removed", nil, log[0], ReasonRecordsLost},
		{"restored and continued", extended(log[:2], oldKey, "xyz"), log[3], ReasonRecordsLost},
		{"record of a fork", append(extended(log[:1], oldKey, "x"), log[2:]...), nil, ReasonInvalid + ": written after another record"},
		{"duplicate", records{log[0], log[0]}, nil, ReasonInvalid + ": used twice"},
		{"false summary", edited(func(r *views.ChangeRecord) { r.Status.Summary = "x" }), nil, ReasonInvalid},
		{"false name", edited(func(r *views.ChangeRecord) { r.Name = "x" }), nil, ReasonInvalid},
		{"false pruning", edited(func(r *views.ChangeRecord) { r.Status.Link.Pruned = 1 })[1:], nil, ReasonInvalid + " " + ReasonMissing},
		{"rotated key", extended(log, newKey, "e"), log[3], ""},
		{"retired key", extended(extended(log, newKey, "e"), oldKey, "f"), nil, ReasonInvalid + ": already been replaced"},
		{"unknown key", extended(log, NewSigner([32]byte{3}), "e"), nil, ReasonInvalid},
		{"pruned up to the head", pruned[2:], log[1], ""},
		{"pruned up to another head", pruned[2:], extended(log[:1], oldKey, "x")[1], ReasonRecordsLost},
		{"pruned beyond the head", pruned[2:], log[0], "unchecked"},
		{"pruning interrupted", pruned[1:], log[3], ""},
		{"more removed than pruned", pruned[3:], nil, ReasonMissing},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var head Head
			if tc.head != nil {
				head = must(ParseHead(Head{views.ChainDeployments: PositionOf(tc.head)}.String()))
			}
			var served records
			if err := json.Unmarshal(must(json.Marshal(tc.records)), &served); err != nil {
				t.Fatal(err)
			}
			result := Verify(newKey.Keys().With(oldKey.Keys()), served, head)
			got := slices.Repeat([]string{"unchecked"}, len(result.Unchecked))
			for _, p := range result.Problems {
				got = append(got, p.Reason)
			}
			reasons, detail, _ := strings.Cut(tc.want, ": ")
			if strings.Join(got, " ") != reasons || !strings.Contains(fmt.Sprint(result.Problems), detail) {
				t.Errorf("got %v %v, want %q", result.Problems, result.Unchecked, tc.want)
			}
		})
	}
}

// The records of the stored log have no hosts. Never regenerate it.
func TestVerify_AcceptsRecordsAndViewsWithoutHosts(t *testing.T) {
	var earlier records
	if err := json.Unmarshal(must(os.ReadFile("testdata/log-without-hosts.json")), &earlier); err != nil {
		t.Fatal(err)
	}

	c := change("1 route changed")
	c.Reported = &views.ReportedChange{Diff: &views.RoutingDiff{Hosts: []string{"a.example", "b.example"}, HasMoreHosts: true}}
	newer := must(oldKey.Sign(c, NextLink(edge, views.ChainDeployments, earlier[1])))

	for _, tc := range []struct {
		name    string
		view    views.RoutingDiff
		isValid bool
	}{
		{name: "as signed", view: *c.Reported.Diff, isValid: true},
		{name: "saved without hosts", view: views.RoutingDiff{}, isValid: true},
		{name: "one host removed", view: views.RoutingDiff{Hosts: []string{"a.example"}, HasMoreHosts: true}},
		{name: "claimed to be complete", view: views.RoutingDiff{Hosts: c.Reported.Diff.Hosts}},
		{name: "hosts replaced by backends", view: views.RoutingDiff{BackendNames: []string{"other"}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			view := newer.DeepCopy()
			view.Status.Reported.Diff = &tc.view
			head := Head{views.ChainDeployments: PositionOf(earlier[1])}

			result := Verify(oldKey.Keys(), append(slices.Clone(earlier), view), head)
			if isValid := len(result.Problems) == 0 && len(result.Records) == 3; isValid != tc.isValid {
				t.Errorf("got %d records and the problems %v, want valid = %t", len(result.Records), result.Problems, tc.isValid)
			}
		})
	}
}

func TestSign_AcceptsHostileChanges(t *testing.T) {
	for _, summary := range []string{"a\xff\n<", strings.Repeat("<", MaxPayloadBytes)} {
		c := change(summary)
		c.Template.Name = strings.Repeat("a.", 126) + "a"
		r := must(oldKey.Sign(c, NextLink(edge, views.ChainDeployments, nil)))
		if errs := validation.IsDNS1123Subdomain(r.Name); len(errs) > 0 || !States(r, c) {
			t.Errorf("summary %.10q: name errors %v, States() = %t", summary, errs, States(r, c))
		}
	}
}

func TestOpenAt_HidesRecordsOfOtherFleets(t *testing.T) {
	successor := edge
	successor.NamespaceUID = "another"
	r := oldKey.Keys().OpenAt(extended(nil, oldKey, "a")[0].Status.Envelope, successor, views.ChainDeployments, 1, start)
	if r.Status.Type != views.ChangeUnverified || r.Status.Envelope.Payload != nil {
		t.Errorf("got %+v", r.Status)
	}
}

func TestAttestation_IsNotARecord(t *testing.T) {
	want := &Attestation{Time: start, Name: "edge"}
	envelope := must(oldKey.Attest(want))
	if diff := cmp.Diff(want, must(oldKey.Keys().OpenAttestation(envelope))); diff != "" {
		t.Error(diff)
	}
	for _, payloadType := range []string{AttestationType, RecordType} {
		envelope.PayloadType = payloadType
		if _, err := oldKey.Keys().Open(envelope); err == nil {
			t.Errorf("opened as a record with type %s", payloadType)
		}
	}
}

type libraryKey struct{ key ed25519.PublicKey }

func (k libraryKey) KeyID() (string, error)   { return keyID(k.key), nil }
func (k libraryKey) Public() crypto.PublicKey { return k.key }
func (k libraryKey) Verify(_ context.Context, data, sig []byte) error {
	if !ed25519.Verify(k.key, data, sig) {
		return errors.New("invalid signature")
	}
	return nil
}

func TestEnvelope_IsStandardDSSE(t *testing.T) {
	var envelope dsse.Envelope
	if err := json.Unmarshal(must(json.Marshal(extended(nil, oldKey, "a")[0].Status.Envelope)), &envelope); err != nil {
		t.Fatal(err)
	}
	if _, err := must(dsse.NewEnvelopeVerifier(libraryKey{oldKey.Keys()[0]})).Verify(t.Context(), &envelope); err != nil {
		t.Error(err)
	}
}

// FuzzOpen signs its input, because the decoders are otherwise never reached.
func FuzzOpen(f *testing.F) {
	f.Add(extended(nil, oldKey, "ab")[1].Status.Envelope.Payload)
	f.Fuzz(func(_ *testing.T, payload []byte) {
		_, _ = oldKey.Keys().OpenAttestation(oldKey.seal(AttestationType, payload))
		if r, err := oldKey.Keys().Open(oldKey.seal(RecordType, payload)); err == nil {
			Verify(oldKey.Keys(), records{r}, nil)
		}
	})
}

func FuzzParseKeysAndHead(f *testing.F) {
	f.Add(newKey.Keys().With(oldKey.Keys()).PEM())
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(oldKey.key))}))
	f.Add([]byte("events:1:" + Digest(nil)))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = ParseSigner(text)
		if keys, err := ParseKeys(text); err == nil && !cmp.Equal(keys, must(ParseKeys(keys.PEM()))) {
			t.Error("the keys changed in a round trip")
		}
		if head, err := ParseHead(string(text)); err == nil && !cmp.Equal(head, must(ParseHead(head.String()))) {
			t.Error("the head changed in a round trip")
		}
	})
}
