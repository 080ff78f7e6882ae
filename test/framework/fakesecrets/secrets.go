// Package fakesecrets holds the Secrets of one namespace in memory, for tests of the change log.
package fakesecrets

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

var resource = corev1.Resource("secrets")

// Secrets implements store.Secrets. It checks preconditions and the size limit.
type Secrets struct {
	// Intercept, if set, runs in place of each request, and calls apply to perform it.
	Intercept func(verb, name string, apply func() error) error
	// Now provides creation times.
	Now func() time.Time

	mu      sync.Mutex
	version int
	objects map[string]*corev1.Secret
}

// New returns an empty namespace.
func New() *Secrets { return &Secrets{Now: time.Now, objects: map[string]*corev1.Secret{}} }

// Snapshot returns the Secrets by name. The caller must not modify them.
func (s *Secrets) Snapshot() map[string]*corev1.Secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.objects)
}

// Restore returns to a snapshot. As after a restore of etcd, resource versions are then used again.
func (s *Secrets) Restore(snapshot map[string]*corev1.Secret) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects = maps.Clone(snapshot)
	s.version = 0
	for _, secret := range snapshot {
		version, _ := strconv.Atoi(secret.ResourceVersion)
		s.version = max(s.version, version)
	}
}

func (s *Secrets) do(verb, name string, request func(stored *corev1.Secret) error) error {
	apply := func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.objects[name] == nil && verb != "list" && verb != "create" {
			return apierrors.NewNotFound(resource, name)
		}
		return request(s.objects[name])
	}
	if s.Intercept != nil {
		return s.Intercept(verb, name, apply)
	}
	return apply()
}

func (s *Secrets) put(secret *corev1.Secret) error {
	size := 0
	for _, data := range secret.Data {
		size += len(data)
	}
	if size > corev1.MaxSecretSize {
		return apierrors.NewRequestEntityTooLargeError(secret.Name)
	}
	s.version++
	secret.ResourceVersion = strconv.Itoa(s.version)
	s.objects[secret.Name] = secret.DeepCopy()
	return nil
}

// List returns the metadata of all Secrets.
func (s *Secrets) List(context.Context, metav1.ListOptions) (*metav1.PartialObjectMetadataList, error) {
	list := &metav1.PartialObjectMetadataList{}
	return list, s.do("list", "", func(*corev1.Secret) error {
		list.Items = make([]metav1.PartialObjectMetadata, len(s.objects))
		for i, name := range slices.Sorted(maps.Keys(s.objects)) {
			list.Items[i].ObjectMeta = s.objects[name].ObjectMeta
		}
		return nil
	})
}

// Get returns a Secret.
func (s *Secrets) Get(_ context.Context, name string, _ metav1.GetOptions) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	return secret, s.do("get", name, func(stored *corev1.Secret) error {
		stored.DeepCopyInto(secret)
		return nil
	})
}

// Create adds a Secret.
func (s *Secrets) Create(_ context.Context, secret *corev1.Secret, _ metav1.CreateOptions) (*corev1.Secret, error) {
	secret = secret.DeepCopy()
	return secret, s.do("create", secret.Name, func(stored *corev1.Secret) error {
		if stored != nil {
			return apierrors.NewAlreadyExists(resource, secret.Name)
		}
		secret.UID = types.UID(rand.Text())
		secret.CreationTimestamp = metav1.NewTime(s.Now())
		return s.put(secret)
	})
}

// Update replaces a Secret. It requires the UID and the resource version.
func (s *Secrets) Update(_ context.Context, secret *corev1.Secret, _ metav1.UpdateOptions) (*corev1.Secret, error) {
	secret = secret.DeepCopy()
	return secret, s.do("update", secret.Name, func(stored *corev1.Secret) error {
		if stored.UID != secret.UID || stored.ResourceVersion != secret.ResourceVersion {
			return apierrors.NewConflict(resource, secret.Name, errors.New("the object has been modified"))
		}
		secret.CreationTimestamp = stored.CreationTimestamp
		return s.put(secret)
	})
}

// Delete removes a Secret.
func (s *Secrets) Delete(_ context.Context, name string, opts metav1.DeleteOptions) error {
	return s.do("delete", name, func(stored *corev1.Secret) error {
		if p := opts.Preconditions; p != nil && (*p.UID != stored.UID || *p.ResourceVersion != stored.ResourceVersion) {
			return apierrors.NewConflict(resource, name, errors.New("the precondition failed"))
		}
		delete(s.objects, name)
		return nil
	})
}

// PodTemplatePrefix begins the name of a Secret that stands for a PodTemplate, so that snapshots and
// Intercept cover both kinds.
const PodTemplatePrefix = "podtemplate/"

// GetPodTemplate returns a PodTemplate.
func (s *Secrets) GetPodTemplate(ctx context.Context, name string) (*corev1.PodTemplate, error) {
	secret, err := s.Get(ctx, PodTemplatePrefix+name, metav1.GetOptions{})
	template := &corev1.PodTemplate{ObjectMeta: secret.ObjectMeta}
	template.Name = name
	template.Template.Annotations = secret.StringData
	return template, err
}

// WritePodTemplate stores the metadata of a PodTemplate and the annotations of its pod.
func (s *Secrets) WritePodTemplate(ctx context.Context, template *corev1.PodTemplate) (err error) {
	secret := &corev1.Secret{ObjectMeta: template.ObjectMeta, StringData: template.Template.Annotations}
	secret.Name = PodTemplatePrefix + template.Name
	if secret.ResourceVersion == "" {
		_, err = s.Create(ctx, secret, metav1.CreateOptions{})
	} else {
		_, err = s.Update(ctx, secret, metav1.UpdateOptions{})
	}
	return err
}
