package controllertest

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
)

func (s *Scenario) KeySecret() *corev1.Secret {
	s.T.Helper()
	secret, err := s.Core.CoreV1().Secrets(Namespace).Get(s.T.Context(), inputstore.KeySecretName, metav1.GetOptions{})
	s.Must(err)
	return secret
}

// DeltaSecret returns the Secret of an intent's delta without its identity, or nil.
func (s *Scenario) DeltaSecret(intent fencing.Intent) *corev1.Secret {
	s.T.Helper()
	secret, err := s.Core.CoreV1().Secrets(Namespace).Get(s.T.Context(), convert.InputSecretName(intent.UID, intent.Origin.Delta), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	s.Must(err)
	secret.UID = ""
	secret.ResourceVersion = ""
	return secret
}

// DeleteDelta deletes and returns the Secret of the current delta.
func (s *Scenario) DeleteDelta() *corev1.Secret {
	s.T.Helper()
	secret := s.DeltaSecret(s.Intent())
	s.Must(s.Core.CoreV1().Secrets(Namespace).Delete(s.T.Context(), secret.Name, metav1.DeleteOptions{}))
	return secret
}

func (s *Scenario) WriteIntent(intent fencing.Intent) {
	s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
}

// RemoveDeltaReference leaves the intent as if its delta could not be stored.
func (s *Scenario) RemoveDeltaReference() {
	intent := s.Intent()
	signer := fencing.Signer{Key: s.SigningKey()}
	signer.DropDelta(&intent, intent.Output())
	s.WriteIntent(intent)
}

// ForgetCheckpointInputs leaves the intent as a release that keeps no inputs for checkpoints writes it.
func (s *Scenario) ForgetCheckpointInputs() {
	intent := s.Intent()
	intent.CheckpointInputs = fencing.CheckpointInputs{}
	s.WriteIntent(intent)
}

// ForgeCheckpointInputs gives every checkpoint the objects of the newest output, without the signing key.
func (s *Scenario) ForgeCheckpointInputs() {
	intent := s.Intent()
	outputs := intent.CheckpointInputs.Outputs
	for i := range outputs {
		outputs[i].Index = outputs[0].Index
	}
	s.WriteIntent(intent)
}

func (s *Scenario) DamageNewestCheckpoint() {
	s.T.Helper()
	client := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace)
	newest, err := s.Verify().Find(s.FirstCheckpoint())
	s.Must(err)
	cfg, err := client.Get(s.T.Context(), newest.View.Status.StoredName, metav1.GetOptions{})
	s.Must(err)
	cfg.Spec.Content += "# modified\n"
	_, err = client.Update(s.T.Context(), cfg, metav1.UpdateOptions{})
	s.Must(err)
}

func (in *Installation) CreateLease(lease *coordinationv1.Lease) {
	in.T.Helper()
	_, err := in.Core.CoordinationV1().Leases(Namespace).Create(in.T.Context(), lease, metav1.CreateOptions{})
	in.Must(err)
}

func (in *Installation) DeleteLease(lease string) {
	in.T.Helper()
	in.Must(in.Core.CoordinationV1().Leases(Namespace).Delete(in.T.Context(), lease, metav1.DeleteOptions{}))
}

func InputSecretName(intent fencing.Intent, reference string) string {
	return fmt.Sprintf("holdfast-inputs-%.20x", sha256.Sum256([]byte(intent.UID+"/"+reference)))
}

// StoreInput creates the Secret for a part of the stored inputs.
func (s *Scenario) StoreInput(raw []byte) (reference string) {
	s.T.Helper()
	var content bytes.Buffer
	w := gzip.NewWriter(&content)
	_, err := w.Write(raw)
	s.Must(err)
	s.Must(w.Close())

	reference = fmt.Sprintf("%x", sha256.Sum256(raw))
	s.CreateSecret(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: InputSecretName(s.Intent(), reference)},
		Data:       map[string][]byte{"content.gz": content.Bytes()},
	})
	return reference
}

const TemplateResource = "haproxytemplateconfigs"

func (in *Installation) StoredSpec() JSONObject {
	return in.Server.Objects(TemplateResource)[0]["spec"].(JSONObject)
}

// ForceSpec bypasses the CRD.
func (in *Installation) ForceSpec(spec JSONObject) {
	in.T.Helper()
	in.Must(in.Server.StoreSpec(in.Server.Objects(TemplateResource)[0], spec))
}

// JSONObject is a decoded JSON object.
type JSONObject = map[string]any

func (s *Scenario) CreateSecret(secret *corev1.Secret) {
	s.T.Helper()
	_, err := s.Core.CoreV1().Secrets(Namespace).Create(s.T.Context(), secret, metav1.CreateOptions{})
	s.Must(err)
}

func (s *Scenario) SigningKey() []byte { return s.KeySecret().Data["hmac.key"] }

var rotateCommand = regexp.MustCompile(`kubectl annotate secret (\S+) -n edge (\S+)=(\S+)`)

// RotateKey sends the request of the documented command.
func (s *Scenario) RotateKey() {
	s.T.Helper()
	page, err := os.ReadFile("../../docs/tasks/keys.md")
	s.Must(err)
	args := rotateCommand.FindSubmatch(page)
	if args == nil {
		s.T.Fatal("the page has no command that rotates the key")
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, args[2], args[3])
	_, err = s.Core.CoreV1().Secrets(Namespace).Patch(s.T.Context(), string(args[1]), types.MergePatchType, patch, metav1.PatchOptions{})
	s.Must(err)
}

func (s *Scenario) InputSecrets() []corev1.Secret {
	s.T.Helper()
	list, err := s.Core.CoreV1().Secrets(Namespace).List(s.T.Context(), metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor})
	s.Must(err)
	return list.Items
}

// Stores reports whether an input Secret contains text.
func (s *Scenario) Stores(text string) bool {
	return slices.ContainsFunc(s.InputSecrets(), func(secret corev1.Secret) bool {
		r, err := gzip.NewReader(bytes.NewReader(secret.Data["content.gz"]))
		if err != nil {
			return false
		}
		content, err := io.ReadAll(r)
		return err == nil && bytes.Contains(content, []byte(text))
	})
}

// StoresAsBase is like Stores, but reads only the objects of the intended output, and not those of earlier checkpoints.
func (s *Scenario) StoresAsBase(text string) bool {
	s.T.Helper()
	intent := s.Intent()
	read := func(reference string) []byte {
		secret, err := s.Core.CoreV1().Secrets(Namespace).Get(s.T.Context(), InputSecretName(intent, reference), metav1.GetOptions{})
		s.Must(err)
		content, err := convert.InputContent(secret, reference, math.MaxInt64)
		s.Must(err)
		return content
	}

	var pieces []string
	s.Must(json.Unmarshal(read(intent.Inputs.Index), &pieces))
	return slices.ContainsFunc(pieces, func(piece string) bool { return bytes.Contains(read(piece), []byte(text)) })
}

// StartSites deploys two sites and an endpoint, and waits for their checkpoint.
func (s *Scenario) StartSites() {
	s.SetSite("a/site", "a1")
	s.SetSite("b/site", "b1")
	s.SetEndpoint("10.0.0.1")
	s.Restart()
}

func (s *Scenario) BreakTemplate() {
	s.SetConfig(ConfigHead + Typo + SiteTags + SiteBackends)
	Pass(5 * time.Second)
}
