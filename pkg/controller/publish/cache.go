package publish

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxSingleReads is the number of uncached objects up to which reading each is preferred to listing all with their
	// content. It exceeds the usual number of packs.
	maxSingleReads = 128
	// customFileMaxAge is how long the content of files in custom resources is reused. A modified CRD can prune their
	// fields without a new resourceVersion, and the periodic verification must notice that.
	customFileMaxAge = verifyInterval / 2
)

var errManyUnknown = errors.New("too many objects are unknown")

// objectCache holds the last response of the API server for the objects of one kind, because a change affects few of
// them. An entry is used only after a list has confirmed its version.
type objectCache struct {
	// maxAge is the time after which a list reads all content again. 0 means never.
	maxAge time.Duration

	mu sync.Mutex
	// byName holds objects that are shared and must not be modified.
	byName map[string]*storedObject
	// readAt is when all content was last read, by selector.
	readAt map[string]time.Time
}

func newObjectCache(maxAge time.Duration) *objectCache {
	return &objectCache{maxAge: maxAge, byName: map[string]*storedObject{}, readAt: map[string]time.Time{}}
}

// add stores a file, or a checkpoint without its configuration and payload.
func (s *objectCache) add(object storedObject) {
	if cfg, ok := object.Object.(*v1alpha1.HAProxyCfg); ok {
		if !isRetained(cfg) {
			return
		}

		object.Object = &v1alpha1.HAProxyCfg{
			ObjectMeta: cfg.ObjectMeta,
			Spec:       v1alpha1.HAProxyCfgSpec{Checksum: cfg.Spec.Checksum},
			Status:     cfg.Status,
		}
		object.entries = nil // It points into cfg, and would keep the payload in memory.
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.byName[object.GetName()] = &object
}

// isRetained reports whether an object is labeled as a checkpoint or a file of checkpoints.
func isRetained(object metav1.Object) bool {
	return object.GetLabels()[v1alpha1.LabelRetainedFor] != ""
}

func (s *objectCache) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byName) == 0
}

func (s *objectCache) isExpired(selector string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.maxAge > 0 && time.Since(s.readAt[selector]) >= s.maxAge
}

func (s *objectCache) markRead(selector string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readAt[selector] = time.Now()
}

// get returns the listed version of an object, or nil. The resourceVersion alone does not identify it, because it can
// repeat after etcd was restored.
func (s *objectCache) get(listed metav1.Object) *storedObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byName[listed.GetName()]
	if known == nil || known.GetUID() != listed.GetUID() || known.GetResourceVersion() != listed.GetResourceVersion() {
		return nil
	}
	return known
}

// prune forgets the objects that match the selector of a list but were not found. Unless needed is nil, it also forgets
// the checkpoint files that are not in needed.
func (s *objectCache) prune(selector labels.Selector, found []*storedObject, needed sets.Set[objectKey]) {
	names := make(sets.Set[string], len(found))
	for _, object := range found {
		isUnneededFile := needed != nil && !needed.Has(object.key()) && isRetained(object)
		if !isUnneededFile {
			names.Insert(object.GetName())
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byName, func(name string, known *storedObject) bool {
		return !names.Has(name) && selector.Matches(labels.Set(known.GetLabels()))
	})
}

// listCached returns the selected objects. If the mode allows it, it reads only the metadata of unchanged ones. Objects
// that are not in needed may be returned without their content. A nil map means that all are needed.
//
// It also reads all content, in one list, if the cache has expired or if too many of the needed objects are not cached.
func (k *kindClient) listCached(
	ctx context.Context, selector string, needed sets.Set[objectKey], mode fleetmode.Mode,
) (found []*storedObject, err error) {
	parsed, err := labels.Parse(selector)
	if err != nil {
		return nil, err
	}

	allUnknown := needed == nil && k.cache.isEmpty()
	readAll := !mode.CachesReads() || allUnknown || k.cache.isExpired(selector)
	if !readAll {
		found, err = k.listByVersion(ctx, selector, needed)
		readAll = errors.Is(err, errManyUnknown)
	}
	if readAll {
		found, err = k.list(ctx, metav1.ListOptions{LabelSelector: selector})
	}
	if err != nil {
		return nil, err
	}
	if readAll {
		k.cache.markRead(selector)
	}

	k.cache.prune(parsed, found, needed)
	return found, nil
}

// listByVersion lists metadata, and then reads the needed objects whose version is unknown. It returns errManyUnknown
// if there are more than maxSingleReads.
func (k *kindClient) listByVersion(ctx context.Context, selector string, needed sets.Set[objectKey]) (found []*storedObject, err error) {
	var unknown []string
	err = k.listMetadata(ctx, selector, func(listed *metav1.PartialObjectMetadata) {
		if needed != nil && !needed.Has(objectKey{k.name, listed.Name}) {
			found = append(found, &storedObject{Object: listed, kind: k})
		} else if known := k.cache.get(listed); known != nil {
			found = append(found, known)
		} else {
			unknown = append(unknown, listed.Name)
		}
	})
	if err != nil {
		return nil, err
	}
	if len(unknown) > maxSingleReads {
		return nil, errManyUnknown
	}

	for _, name := range unknown {
		// The recovery controller has the permission to list files, but not to get them.
		read, err := k.list(ctx, metav1.ListOptions{
			LabelSelector: selector,
			FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, name).String(),
		})
		if err != nil {
			return nil, err
		}

		found = append(found, read...)
	}
	return found, nil
}
