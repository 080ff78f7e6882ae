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
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// objectKey names a stored file.
type objectKey struct {
	kind, name string
}

// list reads files live, each kind once and side by side. Those of the ordinary
// output carry the same label in every form that was ever published. Those of one
// checkpoint, which HAPTIC 0.5 wrote, have no label in common: without a selector
// every file in the namespace is read. All Secrets that store files have a role.
func list(ctx context.Context, kinds []*kind, selector string) ([]*child, error) {
	lists := make([][]*child, len(kinds))
	var group errgroup.Group
	for i, k := range kinds {
		group.Go(func() (err error) {
			selector := selector
			if selector == "" && k.name == v1alpha1.KindSecret {
				selector = v1alpha1.LabelType
			}
			if lists[i], err = k.list(ctx, selector); err != nil {
				return fmt.Errorf("list %s objects: %w", k.name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(lists...), nil
}

// childSet is the children that a publication needs, and what it knows of them.
type childSet struct {
	owner  *metav1.OwnerReference
	labels labels.Set
	// claim is this publication's own.
	claim string
	// name gives a file's object name.
	name func(*file) string
	// committed are the children that committed references already name. They
	// keep their claim; all others get a fresh one, so that a deletion which is
	// under way loses.
	committed map[objectKey]bool
	listed    []*child
}

// wantedObject is an object as it should be, and what is stored of it.
type wantedObject struct {
	key    objectKey
	want   metav1.Object
	stored *child
	// committed says that committed references name it already.
	committed bool
	// file is what it stores, nil for an output.
	file *file
}

// ensureChildren makes every file of the output exist as it should be. It gives
// what is stored of each, and whether anything had to be written.
func (p *Publisher) ensureChildren(ctx context.Context, e *encoded, set childSet) (children []wantedObject, wrote bool, err error) {
	found := make(map[objectKey]*child, len(set.listed))
	for _, c := range set.listed {
		found[c.key()] = c
	}
	children = make([]wantedObject, len(e.files))
	var due []*wantedObject
	for i := range e.files {
		f := &e.files[i]
		key := objectKey{kind: f.Family.Kind(), name: set.name(f)}
		c := &children[i]
		*c = wantedObject{
			key: key, file: f, stored: found[key], committed: set.committed[key],
			want: buildChild(f, metav1.ObjectMeta{
				Name: key.name, Namespace: p.settings.Template.Namespace, Labels: set.labels, OwnerReferences: []metav1.OwnerReference{*set.owner},
			}, set.claim),
		}
		write, err := c.due()
		if err != nil {
			return nil, false, fmt.Errorf("publish %s: %w", f.Path, err)
		}
		if write {
			due = append(due, c)
		}
	}
	err = p.writeTogether(ctx, len(due), func(i int) error {
		if err := p.writeObject(ctx, due[i]); err != nil {
			return fmt.Errorf("publish %s: %w", due[i].file.Path, err)
		}
		return nil
	})
	return children, len(due) > 0, err
}

// writeObject is called right behind a check of the Leases.
func (p *Publisher) writeObject(ctx context.Context, c *wantedObject) error {
	var written *child
	var err error
	if c.stored == nil {
		written, err = p.clients.kind(c.key).create(ctx, c.want)
	} else {
		written, err = c.stored.update(ctx, c.want)
	}
	if apierrors.IsAlreadyExists(err) {
		// It lost the label by which it is listed.
		if c.stored, err = p.clients.kind(c.key).get(ctx, c.key.name); err != nil {
			return err
		}
		if write, err := c.due(); err != nil || !write {
			return err
		}
		if err := p.fence.Check(ctx); err != nil {
			return err
		}
		return p.writeObject(ctx, c)
	}
	if err != nil {
		return explain(err, "write %s %s", c.key.kind, c.key.name)
	}
	c.stored = written
	return nil
}

// due decides whether an object must be written, and sets the claim that it then
// carries. An object that is being deleted cannot satisfy a publication, and one
// that another controller owns is not ours to change. An owner that was taken off
// our object is put back like anything else.
func (c *wantedObject) due() (write bool, err error) {
	current, ours := c.stored, c.stored != nil && isControlledBy(c.stored, metav1.GetControllerOf(c.want))
	switch {
	case current == nil:
		return true, nil
	case current.GetDeletionTimestamp() != nil:
		return false, fmt.Errorf("%s %s: %w", c.key.kind, c.key.name, errTerminating)
	case !ours && metav1.GetControllerOf(current) != nil:
		return false, fmt.Errorf("%s %s: %w", c.key.kind, c.key.name, errForeign)
	}
	if claim := current.claim(); c.committed && claim != "" {
		c.want.GetAnnotations()[v1alpha1.AnnotationAuxiliaryClaim] = claim
	}
	if !ours || !contains(current.GetLabels(), c.want.GetLabels()) || !contains(current.GetAnnotations(), c.want.GetAnnotations()) {
		return true, nil
	}
	if c.file == nil {
		return changedField(current.output(), c.want.(*v1alpha1.HAProxyCfg)) != "", nil
	}
	return !storesFile(current.stored, c.file), nil
}

func contains(current, want labels.Set) bool { return want.AsSelector().Matches(current) }

// storesFile tells whether an object holds exactly the file: the bytes, not the
// text by which a compressor may spell them. Certificates are compared by their
// bytes too.
func storesFile(stored *checkpoint.StoredChild, f *file) bool {
	if stored.Family != f.Family || stored.Path != f.Path || stored.Checksum != f.checksum || len(stored.Problems) > 0 {
		return false
	}
	if f.Family.NamedByFile() && stored.FileName != f.Name {
		return false
	}
	if !f.Family.IsSecret() && stored.Empty != (len(f.content) == 0) {
		return false
	}
	content, err := checkpoint.Load(stored.Text, stored.Compressed, nil)
	return err == nil && bytes.Equal(content, f.content)
}

// maxParallelWrites bounds the writes of one publication that are under way at
// once: many files must not take many round trips one after another, and the
// API server must not get them all at once.
const maxParallelWrites = 8

// writeTogether makes n writes, as many side by side as may be. Those leave in
// the moment in which one check of the Leases allows them all; a write that is
// tried again needs a check of its own. After an error no other group begins, and
// what is under way is waited for, since a write that is broken off may have
// happened all the same.
func (p *Publisher) writeTogether(ctx context.Context, n int, write func(i int) error) error {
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

// deleteChildren deletes what was listed and is garbage.
func (p *Publisher) deleteChildren(ctx context.Context, found []*child, garbage func(*child) bool) error {
	candidates := slices.DeleteFunc(slices.Clone(found), func(c *child) bool { return !garbage(c) })
	return p.writeTogether(ctx, len(candidates), func(i int) error {
		_, err := p.deleteChild(ctx, candidates[i])
		return err
	})
}

// deleteChild deletes an object that nothing references, as it was judged. Only
// a write that left its claim alone, such as a status, may be in between: a new
// claim means that a publication is about to reference it. It is called right
// behind a check of the Leases, and tells whether the object is gone.
func (p *Publisher) deleteChild(ctx context.Context, judged *child) (gone bool, err error) {
	if judged.GetDeletionTimestamp() != nil {
		return false, nil
	}
	err = judged.delete(ctx)
	for tries := 1; tries < maxRaces && apierrors.IsConflict(err); tries++ {
		var current *child
		if current, err = judged.kind.get(ctx, judged.GetName()); err != nil {
			break
		}
		if current.GetUID() != judged.GetUID() || current.claim() != judged.claim() {
			klog.FromContext(ctx).V(2).Info("Kept an object that was claimed again", "kind", judged.kind.name, "object", klog.KObj(judged))
			return false, nil
		}
		if err = p.fence.Check(ctx); err == nil {
			err = current.delete(ctx)
		}
	}
	if err == nil {
		p.metrics.Collected.WithLabelValues(judged.kind.name).Inc()
	} else if !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("delete %s %s: %w", judged.kind.name, judged.GetName(), err)
	}
	return true, nil
}
