package lastgood

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/quarantine"
)

const (
	// requestTimeout bounds one read, and saveTimeout one Save or Collect. A deployment
	// waits for Save.
	requestTimeout = 10 * time.Second
	saveTimeout    = 10 * time.Second
	// verifyInterval is how often Save checks that the Secrets still exist and are intact.
	verifyInterval = time.Minute
	// retryInterval is how soon Save retries a part that it could not store.
	retryInterval = 10 * time.Second
	// maxHTTPResources bounds the references in the intent.
	maxHTTPResources = 64
	// maxWriteAttempts bounds the retries of one Secret after conflicts.
	maxWriteAttempts = 3
)

// Fence checks that the caller still leads. An election.Term implements it.
type Fence interface {
	Check(ctx context.Context) error
}

// Store reads and writes the Secrets of one template during one term. It must be used
// only by the goroutine that records intents.
type Store struct {
	secrets  corev1client.SecretInterface
	template *v1alpha1.HAProxyTemplateConfig
	fence    Fence

	// recorded are the names of the Secrets that the last confirmed intent references.
	recorded sets.Set[string]
	// last is the most recent write, or nil.
	last *write
}

// NewStore returns a store for the Secrets that template owns.
func NewStore(secrets corev1client.SecretInterface, template *v1alpha1.HAProxyTemplateConfig, fence Fence) *Store {
	return &Store{secrets: secrets, template: template, fence: fence}
}

// Save stores a state and returns the references to record in the intent. It never fails:
// a part that cannot be stored has no reference and is described in problems.
//
// Save sends no request if the content is the same as in the previous call, until
// NextVerification is reached.
func (s *Store) Save(ctx context.Context, state State) (refs fencing.Inputs, problems []string) {
	if s.last == nil || !s.last.state.sameContent(state) || !time.Now().Before(s.last.expires) {
		ctx, cancel := context.WithTimeout(ctx, saveTimeout)
		defer cancel()
		s.last = &write{store: s, state: state, wanted: sets.New[string](), expires: time.Now().Add(verifyInterval)}
		s.last.run(ctx)
	}
	// ResourceVersions tells the next leader which objects were already validated. Record it only
	// if the template and the quarantine list were stored, because it is misleading without them.
	if refs = s.last.refs; s.last.listStored && refs.Template != "" {
		refs.ResourceVersions = state.ResourceVersions
	}
	return refs, s.last.problems
}

// NextVerification returns when Save should be called again even if nothing has changed.
// It must not be called before Save.
func (s *Store) NextVerification() time.Time { return s.last.expires }

// Collect deletes unreferenced Secrets. Call it only after the references of the last Save
// were recorded in the intent. Following ADR-0031, it deletes only Secrets that were listed
// before that write. If another leader has updated one since then, the deletion fails its
// precondition.
func (s *Store) Collect(ctx context.Context) error {
	w := s.last
	s.recorded = w.wanted
	unreferenced := maps.Clone(w.listed)
	maps.DeleteFunc(unreferenced, func(name string, _ *corev1.Secret) bool { return w.wanted.Has(name) })
	if w.listed = nil; len(unreferenced) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	if err := s.fence.Check(ctx); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(unreferenced)) {
		err := s.secrets.Delete(ctx, name, unchanged(unreferenced[name]))
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return fmt.Errorf("deleting Secret %s: %w", name, err)
		}
	}
	return nil
}

// write is one attempt to store a state.
type write struct {
	store   *Store
	state   State
	expires time.Time

	// listed are the template's Secrets before the first change, by name. It is nil if the
	// list failed.
	listed map[string]*corev1.Secret
	// fenceChecked is true once the term has been checked for this write.
	fenceChecked bool

	refs fencing.Inputs
	// listStored is false if the quarantine list is not empty and could not be stored.
	listStored bool
	// wanted are the names of the Secrets that refs references.
	wanted   sets.Set[string]
	problems []string
}

func (w *write) run(ctx context.Context) {
	selector := v1alpha1.LabelInputsFor + "=" + string(w.store.template.UID)
	if list, err := w.store.secrets.List(ctx, metav1.ListOptions{LabelSelector: selector}); err == nil {
		w.listed = map[string]*corev1.Secret{}
		for i := range list.Items {
			w.listed[list.Items[i].Name] = &list.Items[i]
		}
	}

	w.refs.Template = w.put(ctx, "the template", encode(w.state.Spec))
	for i, url := range slices.Sorted(maps.Keys(w.state.HTTPResources)) {
		if i == maxHTTPResources {
			w.problems = append(w.problems, fmt.Sprintf("cannot store more than %d HTTP resources", maxHTTPResources))
			break
		}
		if reference := w.put(ctx, "an HTTP resource", []byte(w.state.HTTPResources[url])); reference != "" {
			if w.refs.HTTPResources == nil {
				w.refs.HTTPResources = map[string]string{}
			}
			w.refs.HTTPResources[url] = reference
		}
	}
	if len(w.state.Quarantined) > 0 {
		w.refs.Quarantine = w.putQuarantined(ctx, w.state.Quarantined)
	}
	w.listStored = len(w.state.Quarantined) == 0 || w.refs.Quarantine != ""
}

func (w *write) putQuarantined(ctx context.Context, entries []quarantine.Entry) (reference string) {
	list := quarantineList{Revisions: map[string]string{}}
	for _, e := range entries {
		list.Entries = append(list.Entries, storedEntry{
			Resource: e.Key.Resource, Namespace: e.Key.Namespace, Name: e.Key.Name, UID: e.UID, Hash: e.Hash, Reason: e.Reason,
		})
	}
	byNamespace, overBudget := groupRevisions(entries)
	if len(overBudget) > 0 {
		w.problems = append(w.problems, fmt.Sprintf("cannot store the last accepted revision of %d quarantined objects, such as %s: a namespace is limited to %d KiB",
			len(overBudget), overBudget[0], namespaceBudget>>10))
	}
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		// If a namespace's revisions cannot be stored, do not store the quarantine list either. Without a list, the
		// next leader deploys nothing that would remove a served route. An incomplete list would make it drop the
		// routes of this namespace's quarantined objects.
		if list.Revisions[namespace] = w.put(ctx, describeRevisions(namespace), encode(byNamespace[namespace])); list.Revisions[namespace] == "" {
			return ""
		}
	}
	return w.put(ctx, "the quarantine list", encode(list))
}

// put stores one part and returns its reference, or "" if it could not be stored.
func (w *write) put(ctx context.Context, what string, content []byte) (reference string) {
	reference = digest(content)
	name := secretName(w.store.template, reference)
	var err error
	switch {
	case w.wanted.Has(name): // two parts have the same content
	case w.listed == nil && w.store.recorded.Has(name):
		// Listing the Secrets failed. Keep the existing reference and verify the Secret later.
		w.expires = time.Now().Add(retryInterval)
	default:
		err = w.ensure(ctx, name, reference, content)
	}
	if err != nil {
		w.problems = append(w.problems, fmt.Sprintf("cannot store %s: %v", what, err))
		w.expires = time.Now().Add(retryInterval)
		return ""
	}
	w.wanted.Insert(name)
	return reference
}

// ensure makes sure that a Secret exists and is intact, and that a previous leader's delayed
// Collect cannot delete it.
func (w *write) ensure(ctx context.Context, name, reference string, content []byte) error {
	secret := w.listed[name]
	if secret != nil && w.store.recorded.Has(name) && isIntact(secret, reference) {
		return nil
	}
	if !w.fenceChecked {
		if err := w.store.fence.Check(ctx); err != nil {
			return err
		}
		w.fenceChecked = true
	}
	var err error
	for range maxWriteAttempts {
		err = w.createOrClaim(ctx, secret, reference, content)
		if !apierrors.IsAlreadyExists(err) && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			return err
		}
		var getErr error
		if secret, getErr = w.store.secrets.Get(ctx, name, metav1.GetOptions{}); apierrors.IsNotFound(getErr) {
			secret = nil
		} else if getErr != nil {
			return errors.Join(err, getErr)
		}
	}
	return err
}

// createOrClaim writes a Secret. existing is its last known state, or nil.
func (w *write) createOrClaim(ctx context.Context, existing *corev1.Secret, reference string, content []byte) error {
	secrets := w.store.secrets
	if existing != nil && isIntact(existing, reference) {
		// The new claim changes the resourceVersion, so a previous leader's pending deletion fails its precondition.
		claimed := existing.DeepCopy()
		metav1.SetMetaDataLabel(&claimed.ObjectMeta, v1alpha1.LabelInputsFor, string(w.store.template.UID))
		metav1.SetMetaDataAnnotation(&claimed.ObjectMeta, v1alpha1.AnnotationAuxiliaryClaim, string(uuid.NewUUID()))
		_, err := secrets.Update(ctx, claimed, metav1.UpdateOptions{})
		return err
	}
	secret, err := newSecret(w.store.template, content)
	if err != nil {
		return err
	}
	if existing != nil {
		if err := secrets.Delete(ctx, existing.Name, unchanged(existing)); err != nil {
			return err
		}
	}
	_, err = secrets.Create(ctx, secret, metav1.CreateOptions{})
	return err
}

func isIntact(secret *corev1.Secret, reference string) bool {
	_, err := verifiedContent(secret, reference)
	return err == nil && secret.DeletionTimestamp == nil
}
