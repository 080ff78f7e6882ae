package simulation

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// inputSecretKey is the key of the compressed content in a Secret with last known good inputs.
const inputSecretKey = "content.gz"

// inputSecret is a Secret with last known good inputs.
type inputSecret struct {
	// reference is the SHA-256 of the content. It is empty if the content is damaged.
	reference string
	// revisions are the references that a quarantine list contains.
	revisions map[string]string
	// defaultMode is true unless the content is a template in strict mode.
	defaultMode bool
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
	// complete is false if the current leader may have started without all of the stored inputs.
	complete bool
	// lostInTerm is true if the inputs were incomplete at any time since the current claim.
	lostInTerm bool
	// warmClaim is the claim of the last term that is known to have accepted an output.
	warmClaim string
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
	var list struct {
		Revisions map[string]string
		Recovery  v1alpha1.RecoverySettings
	}
	if err != nil || json.Unmarshal(content, &list) != nil {
		return inputSecret{}
	}
	sum := sha256.Sum256(content)
	return inputSecret{hex.EncodeToString(sum[:]), list.Revisions, !list.Recovery.Strict}
}

// secretOf returns the Secret with a reference, or the zero value.
func (c *storedInputsChecker) secretOf(reference string) inputSecret {
	for _, secret := range c.secrets {
		if secret.reference == reference {
			return secret
		}
	}
	return inputSecret{}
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
		c.complete = c.complete || change.Client == c.w.leases.claimant && c.isStored()
		return
	}
	reference := c.secrets[change.Name].reference
	delete(c.secrets, change.Name)
	if change.Client == fakeapi.Admin {
		c.lostInTerm = true
		c.tampered[reference] = true
		c.complete = false
	} else if slices.Contains(c.missing(), reference) && !c.w.restored {
		c.w.violate(invariantInputs, "%s deleted Secret %s, which the intent references", change.Client, change.Name)
	}
}

func (c *storedInputsChecker) changedIntent(process string) {
	before := c.intent
	next := c.w.leases.intent()
	c.intent = next
	changed := !reflect.DeepEqual(before.Inputs, next.Inputs)
	switch {
	case next.Claim == "":
		c.complete = false
	case next.Claim != before.Claim:
		c.lostInTerm = !c.isStored()
		if changed && next.PlanID == before.PlanID {
			c.w.violate(invariantInputs, "%s claimed the retained-state Lease with the inputs %+v instead of preserving %+v", process, next.Inputs, before.Inputs)
		}
	case changed || next.PlanID != before.PlanID:
		for _, reference := range c.missing() {
			if !c.tampered[reference] && !c.w.restored {
				c.w.violate(invariantInputs, "%s recorded the reference %s, which no Secret has", process, reference)
			}
		}
		c.complete = c.isStored()
		c.warmClaim = next.Claim
	case before.HMAC == "" && next.HMAC != "":
		c.complete = c.isStored()
	}
}

func (c *storedInputsChecker) onLoad(l load) {
	if l.token.RenderSeq > 0 && !l.canary && l.term == c.intent.Claim {
		c.warmClaim = l.term
	}
}

// missing returns the intent's references that have no intact Secret.
func (c *storedInputsChecker) missing() []string {
	wanted := []string{c.intent.Inputs.Template, c.intent.Inputs.Quarantine}
	found := map[string]bool{"": true}
	for _, secret := range c.secrets {
		found[secret.reference] = true
		if secret.reference == c.intent.Inputs.Quarantine {
			wanted = slices.AppendSeq(wanted, maps.Values(secret.revisions))
		}
	}
	return slices.DeleteFunc(wanted, func(reference string) bool { return found[reference] })
}

// isStored reports whether a new leader could restore all last known good inputs. That requires a signed intent.
func (c *storedInputsChecker) isStored() bool {
	return c.intent.HMAC != "" && c.intent.Inputs.Template != "" && c.intent.Inputs.ResourceVersions != nil && len(c.missing()) == 0
}

// isLost reports whether the current leader may lack the last known good inputs.
func (c *storedInputsChecker) isLost() bool {
	return !c.complete && c.warmClaim != c.intent.Claim || c.intent.Claim == ""
}

func (c *storedInputsChecker) onRestore() {
	clear(c.secrets)
	c.lostInTerm = true
	for _, tree := range c.w.server.Objects(resourceSecrets) {
		if raw := encode(tree); isInputSecret(raw) {
			c.secrets[decode[corev1.Secret](raw).Name] = parseInputSecret(raw)
		}
	}
	c.intent = c.w.leases.intent()
	c.complete = false
	c.warmClaim = ""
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

// installSigningKey stores a fixed key, so that signatures are the same in every run of a schedule.
func (w *world) installSigningKey() {
	client := w.core.CoreV1().Secrets(namespace)
	secret, err := client.Create(w.t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: store.KeySecretName}}, metav1.CreateOptions{})
	if err == nil {
		secret.Data = map[string][]byte{"secret.uid": []byte(secret.UID), "hmac.key": bytes.Repeat([]byte("k"), 32)}
		_, err = client.Update(w.t.Context(), secret, metav1.UpdateOptions{})
	}
	if err != nil {
		w.t.Fatalf("installing the signing key: %v", err)
	}
}
