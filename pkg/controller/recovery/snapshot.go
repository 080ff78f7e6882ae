package recovery

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file reads checkpoints, which are stored in three levels:
//
//  1. The ordinary output has the pointers, in status.retainedConfigs.
//  2. Each pointer names a checkpoint, which is another HAProxyCfg.
//  3. Each checkpoint references its children: the Secrets and custom resources that hold its files.

const (
	// maxCheckpoints limits how many checkpoints are read in addition to those that match the
	// intent. Holdfast keeps at most this many, but HAPTIC's pointer list is unbounded.
	maxCheckpoints = checkpoint.MaxPointers
	// maxNamedSecrets is the number of Secrets up to which each is read by name. Above it, all are listed.
	// It is higher than the number of packs that two checkpoints can have.
	maxNamedSecrets = 256
	// maxSecretReads limits the concurrent reads by name. One after another, they would time out on a slow API server.
	maxSecretReads = 32
	// secretsPerPage limits one response, and with it the memory for decoding it.
	secretsPerPage = 500
)

// readSnapshot reads the pointers, the checkpoints and files that they refer to, and then the
// pointers again to detect concurrent changes. It reads the checkpoints that match the intent and, if there are any, at most
// the given number of others. cache may be nil.
func (r *Recovery) readSnapshot(ctx context.Context, intent fencing.Intent, others int, cache Cache) (s selection.Snapshot, err error) {
	ordinary := checkpoint.OrdinaryName(r.config.Template.Name)
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	getOutput := r.getHAProxyCfg
	s.Verify = r.verify
	if cache != nil {
		getOutput = cache.GetOutput
		s.Verify = cache.Verify
	}

	s.Before, err = getOutput(ctx, ordinary)
	if err != nil || selection.ValidateOrdinaryOutput(r.config.Template, s.Before) != nil {
		return s, err
	}

	pointers, _ := convert.PointersAndPods(s.Before)
	s.Checkpoints = map[string]*v1alpha1.HAProxyCfg{}
	isListed := slices.ContainsFunc(pointers, func(p checkpoint.Pointer) bool { return p.Checksum == intent.Checksum })
	var read []*v1alpha1.HAProxyCfg
	for i, pointer := range pointers {
		mayBeIntended := pointer.Checksum == intent.Checksum
		checkForDamage := isListed && i < others && !r.isKeptForRollback(pointers, i)
		if !mayBeIntended && !checkForDamage {
			continue
		}

		s.Checkpoints[pointer.Name], err = getOutput(ctx, pointer.Name)
		if err != nil {
			return s, err
		}
		if cfg := s.Checkpoints[pointer.Name]; cfg != nil {
			read = append(read, cfg)
		}
	}

	if len(read) > 0 {
		if cache != nil {
			s.Children, err = cache.ListChildren(ctx, read...)
		} else {
			s.Children, err = r.readChildren(ctx, pointers, read...)
		}
		if err != nil {
			return s, err
		}
	}

	s.After, err = getOutput(ctx, ordinary)
	return s, err
}

// verify is pack.Restore. Outside strict mode, it reuses the last result if the objects are equal byte for byte.
func (r *Recovery) verify(b checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output) {
	if r.config.Cache == nil || !r.config.Mode().CachesReads() {
		return pack.Restore(b)
	}
	return r.config.Cache.Verify(b)
}

// isKeptForRollback reports whether the pointer at index i names a checkpoint that is kept for rollbacks. Such a checkpoint is
// read only when it is to be used.
func (r *Recovery) isKeptForRollback(pointers []checkpoint.Pointer, i int) bool {
	const predecessor = 1 // index 0 is the newest checkpoint
	return i > predecessor && !pointers[i].ReplacedAt.IsZero() && r.config.Mode().KeepsHistory()
}

// LoadCheckpoint restores the output that an intent names from its checkpoint.
func (r *Recovery) LoadCheckpoint(ctx context.Context, intent fencing.Intent) (*checkpoint.Output, error) {
	snapshot, err := r.readSnapshot(ctx, intent, 0, nil)
	if err != nil {
		return nil, err
	}
	choice, refusal := selection.Choose(r.config.Template, snapshot, intent.Output())
	if refusal != nil {
		return nil, refusal
	}
	return choice.Output, nil
}

// getHAProxyCfg reads an HAProxyCfg from the API server and returns nil if it does not exist. Like
// every read in this file it sets no resourceVersion, so the response is never stale.
func (r *Recovery) getHAProxyCfg(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	cfg, err := r.config.Haptic.HapticV1alpha1().HAProxyCfgs(r.config.Template.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("getting %s %s: %w", v1alpha1.KindCfg, name, err)
	}
	return cfg, nil
}

// readChildren returns at least the files that the checkpoints reference. If pointers includes checkpoints for rollbacks,
// it reads Secrets by name, because a list could return every private key a dozen times.
func (r *Recovery) readChildren(
	ctx context.Context, pointers []checkpoint.Pointer, checkpoints ...*v1alpha1.HAProxyCfg,
) ([]*checkpoint.StoredChild, error) {
	hasRollbackTargets := false
	for i := range pointers {
		hasRollbackTargets = hasRollbackTargets || r.isKeptForRollback(pointers, i)
	}

	names := referencedSecrets(checkpoints)
	if !hasRollbackTargets || len(names) > maxNamedSecrets {
		return r.listChildren(ctx)
	}

	children, err := r.listCustomFiles(ctx)
	if err != nil {
		return nil, err
	}

	secrets := make([][]*checkpoint.StoredChild, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxSecretReads)
	for i, name := range names {
		group.Go(func() (err error) {
			// The recovery controller has the permission to list Secrets, but not to get them.
			secrets[i], err = r.appendSecrets(ctx, nil, fields.OneTermEqualSelector(metav1.ObjectNameField, name))
			return err
		})
	}

	if err := group.Wait(); err != nil {
		return nil, err
	}
	return append(children, slices.Concat(secrets...)...), nil
}

// referencedSecrets returns the sorted names of the Secrets that the checkpoints reference.
func referencedSecrets(checkpoints []*v1alpha1.HAProxyCfg) []string {
	names := sets.New[string]()
	for _, cfg := range checkpoints {
		references := convert.Checkpoint(cfg).References
		if references == nil {
			continue
		}

		for _, reference := range references.Lists {
			if reference.Kind == v1alpha1.KindSecret {
				names.Insert(reference.Name)
			}
		}
	}
	return sets.List(names)
}

// listChildren returns all stored auxiliary files in the namespace, using one list per kind.
//
// The custom resources are listed without a selector, because they only ever hold auxiliary files
// and no label is common to all releases. Secrets are selected by their type label, which every
// release sets.
func (r *Recovery) listChildren(ctx context.Context) ([]*checkpoint.StoredChild, error) {
	children, err := r.listCustomFiles(ctx)
	if err != nil {
		return nil, err
	}
	return r.appendSecrets(ctx, children, fields.Everything())
}

// listCustomFiles returns the children that are custom resources, which are all except the Secrets.
func (r *Recovery) listCustomFiles(ctx context.Context) ([]*checkpoint.StoredChild, error) {
	stored := r.config.Haptic.HapticV1alpha1()
	namespace := r.config.Template.Namespace
	mapFiles, err := stored.HAProxyMapFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindMapFile, err)
	}

	files, err := stored.HAProxyGeneralFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindGeneralFile, err)
	}

	lists, err := stored.HAProxyCRTListFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindCRTListFile, err)
	}

	var children []*checkpoint.StoredChild
	children = appendConverted(children, mapFiles.Items, convert.MapFile)
	children = appendConverted(children, files.Items, convert.GeneralFile)
	children = appendConverted(children, lists.Items, convert.CRTListFile)
	return children, nil
}

func (r *Recovery) appendSecrets(
	ctx context.Context, children []*checkpoint.StoredChild, selector fields.Selector,
) ([]*checkpoint.StoredChild, error) {
	options := metav1.ListOptions{LabelSelector: v1alpha1.LabelType, FieldSelector: selector.String(), Limit: secretsPerPage}
	for {
		secrets, err := r.config.Core.CoreV1().Secrets(r.config.Template.Namespace).List(ctx, options)
		if err != nil {
			return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindSecret, err)
		}

		children = appendConverted(children, secrets.Items, convert.Secret)
		if secrets.Continue == "" {
			return children, nil
		}

		options.Continue = secrets.Continue
	}
}

func appendConverted[T any](
	children []*checkpoint.StoredChild, items []T, translate func(*T) *checkpoint.StoredChild,
) []*checkpoint.StoredChild {
	for i := range items {
		children = append(children, translate(&items[i]))
	}
	return children
}
