package publish

import (
	"context"
	"errors"
	"maps"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
)

// maxSecretGets is the number of unknown Secrets up to which reading each is preferred to listing all with their content.
const maxSecretGets = 32

var errManyUnknown = errors.New("too many Secrets are unknown")

// secretCache holds the last response of the API server for each Secret that stores a file. An output can have
// thousands of them, and most changes affect none. An entry is used only after a list has confirmed its version.
//
// Custom resources are not cached, because a modified CRD can prune their fields without a new resourceVersion.
type secretCache struct {
	mu sync.Mutex
	// byName holds objects that are shared and must not be modified.
	byName map[string]*storedObject
}

func (s *secretCache) add(secret *storedObject) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byName[secret.GetName()] = secret
}

func (s *secretCache) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byName) == 0
}

// get returns the listed version of a Secret, or nil. The resourceVersion alone does not identify it, because it can
// repeat after etcd was restored.
func (s *secretCache) get(listed metav1.Object) *storedObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byName[listed.GetName()]
	if known == nil || known.GetUID() != listed.GetUID() || known.GetResourceVersion() != listed.GetResourceVersion() {
		return nil
	}
	return known
}

// prune forgets the Secrets that match the selector of a list but were not found.
func (s *secretCache) prune(selector labels.Selector, found []*storedObject) {
	names := make(sets.Set[string], len(found))
	for _, secret := range found {
		names.Insert(secret.GetName())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byName, func(name string, known *storedObject) bool {
		return !names.Has(name) && selector.Matches(labels.Set(known.GetLabels()))
	})
}

// list returns the selected Secrets. Unless readAll is set, it reads only the metadata of unchanged ones.
func (s *secretCache) list(ctx context.Context, k *kindClient, selector string, readAll bool) (found []*storedObject, err error) {
	parsed, err := labels.Parse(selector)
	if err != nil {
		return nil, err
	}
	readAll = readAll || s.isEmpty()
	if !readAll {
		found, err = s.listByVersion(ctx, k, selector)
	}
	if readAll || errors.Is(err, errManyUnknown) {
		found, err = k.list(ctx, selector)
	}
	if err != nil {
		return nil, err
	}
	s.prune(parsed, found)
	return found, nil
}

// listByVersion lists metadata, and then reads the Secrets whose version is unknown. It returns errManyUnknown if
// there are more than maxSecretGets.
func (s *secretCache) listByVersion(ctx context.Context, k *kindClient, selector string) (found []*storedObject, err error) {
	var unknown []string
	err = k.listMetadata(ctx, selector, func(listed *metav1.PartialObjectMetadata) {
		if known := s.get(listed); known != nil {
			found = append(found, known)
		} else {
			unknown = append(unknown, listed.Name)
		}
	})
	if err != nil {
		return nil, err
	}
	if len(unknown) > maxSecretGets {
		return nil, errManyUnknown
	}
	for _, name := range unknown {
		secret, err := k.get(ctx, name)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found = append(found, secret)
	}
	return found, nil
}
