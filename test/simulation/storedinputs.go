package simulation

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// inputSecretKey is the key of the compressed content in a Secret with last known good inputs.
const inputSecretKey = "content.gz"

// inputSecret is a Secret with last known good inputs.
type inputSecret struct {
	// reference is the SHA-256 of the content. It is empty if the content is damaged.
	reference string
	// pieces are the references in an index.
	pieces []string
}

// storedInputsChecker checks that the Secrets that the intent references exist, and that a claim
// preserves the references.
type storedInputsChecker struct {
	noopChecker
	w *world
	// secrets is keyed by name.
	secrets map[string]inputSecret
	// tampered holds the references of the Secrets that a fault has deleted.
	tampered map[string]bool
	intent   fencing.Intent
	// incomplete is true if the inputs were incomplete at any time since the current claim.
	incomplete bool
	// provenBy is the claim of the last term whose own output a pod has loaded.
	provenBy string
}

// isFileSecret reports whether a Secret stores a file of an output, as opposed to last known good
// inputs or the signing key.
func isFileSecret(raw []byte) bool {
	return decode[corev1.Secret](raw).Labels[v1alpha1.LabelType] != ""
}

func isInputSecret(raw []byte) bool {
	return decode[corev1.Secret](raw).Labels[v1alpha1.LabelInputsFor] != ""
}

func parseInputSecret(raw []byte) inputSecret {
	r, err := gzip.NewReader(bytes.NewReader(decode[corev1.Secret](raw).Data[inputSecretKey]))
	if err != nil {
		return inputSecret{}
	}
	content, err := io.ReadAll(r)
	if err != nil {
		return inputSecret{}
	}
	sum := sha256.Sum256(content)
	secret := inputSecret{reference: hex.EncodeToString(sum[:])}
	if json.Unmarshal(content, &secret.pieces) != nil {
		secret.pieces = nil
	}
	return secret
}

func (c *storedInputsChecker) onChange(change fakeapi.Change) {
	switch {
	case change.GVR.Resource == resourceSecrets && isInputSecret(change.JSON):
		c.changedSecret(change)
	case change.GVR.Resource == "leases" && change.Name == retainedName:
		c.changedIntent(change.Client)
	}
}

func (c *storedInputsChecker) changedSecret(change fakeapi.Change) {
	if change.Type != "DELETED" {
		c.secrets[change.Name] = parseInputSecret(change.JSON)
		return
	}
	reference := c.secrets[change.Name].reference
	delete(c.secrets, change.Name)
	if change.Client == fakeapi.Admin {
		c.incomplete = true
		c.tampered[reference] = true
		return
	}
	isDelta := reference != "" && reference == c.intent.Origin.Delta
	if (isDelta || slices.Contains(c.missing(), reference)) && !c.w.restored {
		c.w.violate(invariantInputs, "%s deleted Secret %s, which the intent references", change.Client, change.Name)
	}
}

func (c *storedInputsChecker) changedIntent(process string) {
	before := c.intent
	next := c.w.leases.intent()
	c.intent = next
	if delta := next.Origin.Delta; delta != "" && !c.has(delta) && !c.tampered[delta] && !c.w.restored {
		c.w.violate(invariantInputs, "%s recorded the delta %s, which no Secret has", process, delta)
	}
	changed := !reflect.DeepEqual(before.Inputs, next.Inputs)
	switch {
	case next.Claim == "":
		c.incomplete = true
	case next.Claim != before.Claim:
		c.incomplete = !c.isStored()
		if changed && next.PlanID == before.PlanID {
			c.w.violate(invariantInputs, "%s claimed the retained-state Lease with the inputs %+v instead of preserving %+v", process, next.Inputs, before.Inputs)
		}
	case changed || next.PlanID != before.PlanID:
		for _, reference := range c.missing() {
			if !c.tampered[reference] && !c.w.restored {
				c.w.violate(invariantInputs, "%s recorded the reference %s, which no Secret has", process, reference)
			}
		}
	}
}

func (c *storedInputsChecker) onLoad(l load) {
	if l.token.RenderSeq > 0 && !l.canary && l.term == c.intent.Claim {
		c.provenBy = l.term
	}
}

// has reports whether an intact Secret has the reference.
func (c *storedInputsChecker) has(reference string) bool {
	for _, secret := range c.secrets {
		if reference != "" && secret.reference == reference {
			return true
		}
	}
	return false
}

// missing returns the intent's references that have no intact Secret.
func (c *storedInputsChecker) missing() []string {
	wanted := []string{c.intent.Inputs.Template, c.intent.Inputs.Index}
	if proven := c.intent.Inputs.Proven; proven != nil {
		wanted = append(wanted, proven.Template, proven.Index)
	}
	found := map[string]bool{"": true}
	for _, secret := range c.secrets {
		found[secret.reference] = true
		if slices.Contains(wanted, secret.reference) {
			wanted = append(wanted, secret.pieces...)
		}
	}
	return slices.DeleteFunc(wanted, func(reference string) bool { return found[reference] })
}

// isStored reports whether a new leader could restore all last known good inputs. That requires a signed intent.
func (c *storedInputsChecker) isStored() bool {
	return c.intent.HMAC != "" && c.intent.Inputs.Template != "" && c.intent.Inputs.Index != "" && len(c.missing()) == 0
}

// isLost reports whether the current leader may lack the last known good inputs.
func (c *storedInputsChecker) isLost() bool {
	return c.incomplete && c.provenBy != c.intent.Claim || c.intent.Claim == ""
}

func (c *storedInputsChecker) onRestore() {
	clear(c.secrets)
	c.incomplete = true
	for _, tree := range c.w.server.Objects(resourceSecrets) {
		if raw := encode(tree); isInputSecret(raw) {
			c.secrets[decode[corev1.Secret](raw).Name] = parseInputSecret(raw)
		}
	}
	c.intent = c.w.leases.intent()
	c.provenBy = ""
}

// inputSecretFaults returns the subjects of the "lose inputs" fault: "delete NAME" or "damage NAME".
func (s *schedule) inputSecretFaults() (out []string) {
	for _, name := range slices.Sorted(maps.Keys(s.stored.secrets)) {
		out = append(out, "delete "+name, "damage "+name)
	}
	return out
}

// loseInputSecret deletes a Secret. To damage it, it then recreates it, because it is immutable.
func (s *schedule) loseInputSecret(subject string) error {
	how, name, _ := strings.Cut(subject, " ")
	client := s.core.CoreV1().Secrets(namespace)
	ctx := s.t.Context()
	secret, err := client.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if err := client.Delete(ctx, name, metav1.DeleteOptions{}); err != nil || how == "delete" {
		return err
	}
	secret.UID = ""
	secret.ResourceVersion = ""
	secret.Data[inputSecretKey] = []byte("damaged")
	_, err = client.Create(ctx, secret, metav1.CreateOptions{})
	return err
}

// loseStoredInputs deletes the inputs, but not the intent's delta.
func (s *schedule) loseStoredInputs() {
	delta := s.leases.intent().Origin.Delta
	for _, name := range slices.Sorted(maps.Keys(s.stored.secrets)) {
		if delta == "" || s.stored.secrets[name].reference != delta {
			s.must(s.loseInputSecret("delete " + name))
		}
	}
}

func (s *schedule) toggleQuota(string) error {
	s.quotaFull.Store(!s.quotaFull.Load())
	return nil
}

func (w *world) enforceQuota(_ context.Context, c fakeapi.Call) error {
	if w.quotaFull.Load() && c.Verb == "create" && c.Resource == resourceSecrets && c.Client != fakeapi.Admin {
		return apierrors.NewForbidden(corev1.Resource(resourceSecrets), c.Name, errors.New("exceeded quota"))
	}
	return nil
}

// installSigningKey stores a fixed key, so that signatures are the same in every run of a schedule.
func (w *world) installSigningKey() {
	client := w.core.CoreV1().Secrets(namespace)
	secret, err := client.Create(w.t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: inputstore.KeySecretName}}, metav1.CreateOptions{})
	if err == nil {
		secret.Data = map[string][]byte{"secret.uid": []byte(secret.UID), "hmac.key": bytes.Repeat([]byte("k"), 32)}
		_, err = client.Update(w.t.Context(), secret, metav1.UpdateOptions{})
	}
	if err != nil {
		w.t.Fatalf("installing the signing key: %v", err)
	}
}
