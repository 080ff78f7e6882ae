package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
)

// Inherited is what a term takes over from its predecessor.
type Inherited struct {
	// Intent is the predecessor's intent. If it is not authentic, it has no input references and no canary.
	Intent fencing.Intent
	// State lacks the parts that are missing or damaged. If such a part belongs to the quarantine
	// list, State.ResourceVersions is nil.
	State State
	// Problems describes everything that was left out.
	Problems []string
}

// Load authenticates an intent, and reads and verifies the parts that it references. An error means
// that the API server did not respond, and that Load should be retried. It must not be called again
// after it has succeeded.
func (s *Store) Load(ctx context.Context, intent fencing.Intent) (Inherited, error) {
	// 1. Authenticate the intent. A key that cannot be read matters only if the intent is signed.
	keyCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	keys, err := s.ReadKeys(keyCtx)
	if err != nil && !apierrors.IsForbidden(err) && intent.HMAC != "" {
		return Inherited{}, err
	}
	l := &loader{store: s, intact: sets.New[string]()}
	intent, err = intent.Authenticate(keys)
	if err != nil {
		l.problems = append(l.problems, fmt.Sprintf("ignoring the stored inputs and the canary: %v; check who can write Leases and Secret %s in namespace %s",
			err, KeySecretName, s.template.Namespace))
	}

	// 2. Read the parts.
	state := l.state(ctx, intent.Inputs)
	if l.err != nil {
		return Inherited{}, l.err
	}

	// 3. Start Run.
	s.term.Trust(intent)
	s.useKey(keys.Current)
	if keys.Previous == nil {
		s.signedWith = keys.Current
	}
	s.update(func() { s.stored = l.intact })
	close(s.loaded)
	return Inherited{Intent: intent, State: state, Problems: l.problems}, nil
}

// loader collects the results of one Load.
type loader struct {
	store *Store
	// intact has the references of the parts that were read.
	intact   sets.Set[string]
	problems []string
	err      error
}

func (l *loader) state(ctx context.Context, refs fencing.Inputs) State {
	state := State{HTTPResources: map[string]string{}, Override: refs.Override}
	var spec v1alpha1.HAProxyTemplateConfigSpec
	if refs.Template != "" && l.decode(ctx, "the template", refs.Template, &spec) {
		state.Spec = &spec
	}
	for _, url := range slices.Sorted(maps.Keys(refs.HTTPResources)) {
		if body, ok := l.read(ctx, "an HTTP resource", refs.HTTPResources[url]); ok {
			state.HTTPResources[url] = string(body)
		}
	}
	if entries, ok := l.quarantined(ctx, refs.Quarantine); ok {
		state.Quarantined = entries
		state.ResourceVersions = refs.ResourceVersions
	}
	return state
}

func (l *loader) read(ctx context.Context, what, reference string) (content []byte, ok bool) {
	if l.err != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := secretName(l.store.template, reference)
	secret, err := l.store.secrets.Get(ctx, name, metav1.GetOptions{})
	if err == nil {
		content, err = verifiedContent(secret, reference)
	}
	if err == nil {
		l.intact.Insert(reference)
	}
	if errors.Is(err, errDamaged) || apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		l.problems = append(l.problems, fmt.Sprintf("cannot restore %s from Secret %s: %v", what, name, err))
	} else if err != nil {
		l.err = fmt.Errorf("reading %s from Secret %s: %w", what, name, err)
	}
	return content, err == nil
}

func (l *loader) decode(ctx context.Context, what, reference string, into any) bool {
	content, ok := l.read(ctx, what, reference)
	return ok && l.unmarshal(what, content, into)
}

func (l *loader) unmarshal(what string, content []byte, into any) bool {
	// The decoder's error could quote the content.
	if utiljson.Unmarshal(content, into) != nil {
		l.problems = append(l.problems, fmt.Sprintf("cannot restore %s: the stored content has an unknown format", what))
		return false
	}
	return true
}

// quarantined reads the quarantine list with its revisions. It fails if any part is missing, because an entry without
// its revision would remove the routes of that revision.
func (l *loader) quarantined(ctx context.Context, reference string) (entries []core.Entry, ok bool) {
	var list quarantineList
	if reference != "" && !l.decode(ctx, "the quarantine list", reference, &list) {
		return nil, false
	}
	byNamespace := map[string]revisions{}
	for _, namespace := range slices.Sorted(maps.Keys(list.Revisions)) {
		var stored revisions
		if !l.decode(ctx, describeRevisions(namespace), list.Revisions[namespace], &stored) {
			return nil, false
		}
		byNamespace[namespace] = stored
	}
	for _, stored := range list.Entries {
		e := core.Entry{
			Key: core.Key{Resource: stored.Resource, Namespace: stored.Namespace, Name: stored.Name},
			UID: stored.UID, Hash: stored.Hash, Reason: stored.Reason, Unserved: stored.Unserved, RetryDue: stored.RetryDue,
		}
		if raw := byNamespace[e.Key.Namespace][revisionKey(e.Key)]; raw != nil {
			e.Accepted = &core.Object{}
			if !l.unmarshal(describeRevisions(e.Key.Namespace), raw, &e.Accepted.Object) {
				return nil, false
			}
		}
		entries = append(entries, e)
	}
	return entries, true
}

func describeRevisions(namespace string) string {
	return fmt.Sprintf("the last accepted revisions in namespace %q", namespace)
}
