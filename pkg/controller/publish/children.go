package publish

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Children are named after their content, so a publication can reuse an unreferenced child just as another writer
// deletes it as garbage. A claim, which is a random token in an annotation, settles that race:
//
//  1. The publication writes a new claim to each child that it needs and that is not referenced yet.
//  2. It then commits the references, by writing them to the status of the HAProxyCfg.
//  3. A deletion requires the resourceVersion that was listed, and gives up if the claim has changed since.

// objectKey identifies an object in the template's namespace.
type objectKey struct {
	kind, name string
}

// childSet describes the file objects that one publication needs.
type childSet struct {
	owner  *metav1.OwnerReference
	labels labels.Set
	// claim is the random token of this publication.
	claim string
	// name returns the name of the object that stores a file.
	name func(*encodedFile) string
	// committed holds the children that a committed reference list already names. They keep their
	// claim. All other children get the new claim, which changes their resourceVersion and so
	// makes a concurrent deletion fail.
	committed sets.Set[objectKey]
	// listed holds the children that were found in the cluster.
	listed []*storedObject
}

// desiredObject pairs the desired state of an object with its stored state.
type desiredObject struct {
	key    objectKey
	want   metav1.Object
	stored *storedObject
	// committed is true if a committed reference list already names the object.
	committed bool
	// file is the file that the object stores. It is nil for a HAProxyCfg.
	file *encodedFile
}

// ensureChildren creates or updates an object for every file of the output. It returns these
// objects and whether any of them needed a write.
func (p *Publisher) ensureChildren(ctx context.Context, e *encodedOutput, set childSet) (children []desiredObject, wrote bool, err error) {
	found := make(map[objectKey]*storedObject, len(set.listed))
	for _, c := range set.listed {
		found[c.key()] = c
	}

	children = make([]desiredObject, len(e.files))
	var toWrite []*desiredObject
	for i := range e.files {
		f := &e.files[i]
		key := objectKey{kind: f.Family.Kind(), name: set.name(f)}
		c := &children[i]
		*c = desiredObject{
			key: key, file: f, stored: found[key], committed: set.committed.Has(key),
			want: buildChild(f, metav1.ObjectMeta{
				Name:            key.name,
				Namespace:       p.settings.Template.Namespace,
				Labels:          set.labels,
				OwnerReferences: []metav1.OwnerReference{*set.owner},
			}, set.claim),
		}
		write, err := c.needsWrite()
		if err != nil {
			return nil, false, fmt.Errorf("publish %s: %w", f.Path, err)
		}
		if write {
			toWrite = append(toWrite, c)
		}
	}

	err = p.writeInBatches(ctx, len(toWrite), func(i int) error {
		if err := p.writeObject(ctx, toWrite[i]); err != nil {
			return fmt.Errorf("publish %s: %w", toWrite[i].file.Path, err)
		}
		return nil
	})
	return children, len(toWrite) > 0, err
}

// writeObject creates or updates the object. The caller must have checked the Leases immediately
// before.
func (p *Publisher) writeObject(ctx context.Context, c *desiredObject) error {
	var written *storedObject
	var err error
	if c.stored == nil {
		written, err = p.clients.forKey(c.key).create(ctx, c.want)
	} else {
		written, err = c.stored.update(ctx, c.want)
	}
	if apierrors.IsAlreadyExists(err) {
		// The object exists but was not listed, because it lost the label that the list selects.
		c.stored, err = p.clients.forKey(c.key).get(ctx, c.key.name)
		if err != nil {
			return err
		}
		if write, err := c.needsWrite(); err != nil || !write {
			return err
		}
		if err := p.fence.Check(ctx); err != nil {
			return err
		}
		return p.writeObject(ctx, c)
	}
	if err != nil {
		return wrapWriteError(err, "write %s %s", c.key.kind, c.key.name)
	}

	c.stored = written
	return nil
}

// needsWrite reports whether the stored object differs from the desired one. For a committed
// object, it also copies the stored claim into the desired object.
//
// It returns errTerminating if the object is being deleted, and errForeignOwner if another
// controller owns it. A missing owner reference is restored like any other difference.
func (c *desiredObject) needsWrite() (write bool, err error) {
	current := c.stored
	ours := c.stored != nil && isControlledBy(c.stored, metav1.GetControllerOf(c.want))
	switch {
	case current == nil:
		return true, nil
	case current.GetDeletionTimestamp() != nil:
		return false, fmt.Errorf("%s %s: %w", c.key.kind, c.key.name, errTerminating)
	case !ours && metav1.GetControllerOf(current) != nil:
		return false, fmt.Errorf("%s %s: %w", c.key.kind, c.key.name, errForeignOwner)
	}

	if claim := current.claim(); c.committed && claim != "" {
		c.want.GetAnnotations()[v1alpha1.AnnotationAuxiliaryClaim] = claim
	}
	if !ours || !hasLabels(current.GetLabels(), c.want.GetLabels()) || !hasLabels(current.GetAnnotations(), c.want.GetAnnotations()) {
		return true, nil
	}
	if c.file == nil {
		return changedField(current.haproxyCfg(), c.want.(*v1alpha1.HAProxyCfg)) != "", nil
	}
	return !storesFile(current.file, c.file), nil
}

func hasLabels(current, want labels.Set) bool {
	return labels.ValidatedSetSelector(want).Matches(current)
}

// storesFile reports whether the object holds exactly this file. It compares the decompressed
// bytes, because compressors may encode the same content differently. This includes certificates,
// whose checksum annotation alone is not trusted.
func storesFile(stored *checkpoint.StoredChild, f *encodedFile) bool {
	if stored.Family != f.Family || stored.Path != f.Path || stored.Checksum != f.checksum || len(stored.Problems) > 0 {
		return false
	}
	if f.Family.NamedByFile() && stored.FileName != f.Name {
		return false
	}
	if !f.Family.IsSecret() && stored.Empty != (len(f.content) == 0) {
		return false
	}
	if stored.Compressed == f.compressed && stored.Text == f.text {
		return true
	}

	content, err := checkpoint.DecodeContent(stored.Text, stored.Compressed, nil)
	return err == nil && bytes.Equal(content, f.content)
}

// maxParallelWrites limits the concurrent writes of one publication. Sequential writes would be
// slow for many files, and unlimited concurrency would overload the API server.
const maxParallelWrites = 8

// writeInBatches calls write for 0 to n-1, in concurrent batches of maxParallelWrites. It checks
// the Leases once before each batch. A write that retries must check them again itself.
//
// After an error, no further batch starts. The writes in flight are awaited, not canceled, because
// a canceled write may still take effect.
func (p *Publisher) writeInBatches(ctx context.Context, n int, write func(i int) error) error {
	for from := 0; from < n; from += maxParallelWrites {
		if err := p.fence.Check(ctx); err != nil {
			return err
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}

		var group errgroup.Group
		for i := from; i < min(n, from+maxParallelWrites); i++ {
			group.Go(func() error { return write(i) })
		}

		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// deleteChildren deletes the listed objects for which garbage returns true.
func (p *Publisher) deleteChildren(ctx context.Context, found []*storedObject, garbage func(*storedObject) bool) error {
	candidates := slices.DeleteFunc(slices.Clone(found), func(c *storedObject) bool { return !garbage(c) })
	return p.writeInBatches(ctx, len(candidates), func(i int) error {
		_, err := p.deleteChild(ctx, candidates[i])
		return err
	})
}

// deleteChild deletes an unreferenced object and reports whether it is gone. The caller must have
// checked the Leases immediately before.
//
// After a conflict, it retries only if the UID and the claim are unchanged, as they are after a
// status update. A new claim means that a publication is about to reference the object.
func (p *Publisher) deleteChild(ctx context.Context, object *storedObject) (gone bool, err error) {
	if object.GetDeletionTimestamp() != nil {
		return false, nil
	}

	err = object.delete(ctx)
	for tries := 1; tries < maxConflictAttempts && apierrors.IsConflict(err); tries++ {
		var current *storedObject
		if current, err = object.kind.get(ctx, object.GetName()); err != nil {
			break
		}
		if current.GetUID() != object.GetUID() || current.claim() != object.claim() {
			klog.FromContext(ctx).V(2).Info("Skipped deleting an object because a publication claimed it again", "kind", object.kind.name,
				"object", klog.KObj(object))
			return false, nil
		}
		if err = p.fence.Check(ctx); err == nil {
			err = current.delete(ctx)
		}
	}

	if err == nil {
		p.metrics.Collected.WithLabelValues(object.kind.name).Inc()
	} else if !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("delete %s %s: %w", object.kind.name, object.GetName(), err)
	}
	return true, nil
}
