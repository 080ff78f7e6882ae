package store

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// The labels let administrators select Secrets. The store finds them by name.
	labelPart      = views.GroupName + "/log-part"
	labelNamespace = views.GroupName + "/log-namespace"

	annotationNamespaceUID = views.GroupName + "/log-namespace-uid"
	annotationTemplate     = views.GroupName + "/log-template"
	annotationBytes        = views.GroupName + "/log-bytes"

	// The parts of the log are also the data keys of their Secrets.
	partRecords = "records"
	partContent = "content"

	secretType corev1.SecretType = views.GroupName + "/change-log"

	requestTimeout = 30 * time.Second
	// requestsPerSecond lets a replica load a full log within seconds.
	requestsPerSecond = 100
)

// Secrets is the client for the log's Secrets, and for the PodTemplate that holds a part of the signing key (see key.go).
type Secrets interface {
	List(ctx context.Context, opts metav1.ListOptions) (*metav1.PartialObjectMetadataList, error)
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*corev1.Secret, error)
	Create(ctx context.Context, secret *corev1.Secret, opts metav1.CreateOptions) (*corev1.Secret, error)
	Update(ctx context.Context, secret *corev1.Secret, opts metav1.UpdateOptions) (*corev1.Secret, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
	GetPodTemplate(ctx context.Context, name string) (*corev1.PodTemplate, error)
	// WritePodTemplate creates a PodTemplate, or updates it if it has a resource version.
	WritePodTemplate(ctx context.Context, template *corev1.PodTemplate) error
}

type clusterSecrets struct {
	corev1client.SecretInterface
	templates corev1client.PodTemplateInterface
	metadata  metadata.ResourceInterface
}

func (c clusterSecrets) List(ctx context.Context, opts metav1.ListOptions) (*metav1.PartialObjectMetadataList, error) {
	return c.metadata.List(ctx, opts)
}

func (c clusterSecrets) GetPodTemplate(ctx context.Context, name string) (*corev1.PodTemplate, error) {
	return c.templates.Get(ctx, name, metav1.GetOptions{})
}

func (c clusterSecrets) WritePodTemplate(ctx context.Context, template *corev1.PodTemplate) (err error) {
	if template.ResourceVersion == "" {
		_, err = c.templates.Create(ctx, template, metav1.CreateOptions{})
	} else {
		_, err = c.templates.Update(ctx, template, metav1.UpdateOptions{})
	}
	return err
}

// NewSecrets returns a client with a rate limit of its own, so that the log cannot delay other views.
func NewSecrets(config *rest.Config, namespace string) (Secrets, error) {
	config = rest.CopyConfig(config)
	config.Timeout = requestTimeout
	config.RateLimiter = nil
	config.QPS = requestsPerSecond
	config.Burst = requestsPerSecond
	typed, err := corev1client.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating the change log's client: %w", err)
	}

	partial, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating the change log's metadata client: %w", err)
	}
	return clusterSecrets{
		SecretInterface: typed.Secrets(namespace),
		templates:       typed.PodTemplates(namespace),
		metadata:        partial.Resource(corev1.SchemeGroupVersion.WithResource("secrets")).Namespace(namespace),
	}, nil
}

// secretVersion identifies the content of a Secret. It is zero if the Secret does not exist.
type secretVersion struct {
	uid             types.UID
	resourceVersion string
}

func versionOf(o metav1.Object) secretVersion {
	return secretVersion{o.GetUID(), o.GetResourceVersion()}
}

// newSecret returns a Secret that replaces the version old.
func newSecret(name string, old secretVersion, f record.Fleet, part string, data []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, UID: old.uid, ResourceVersion: old.resourceVersion,
			Labels: map[string]string{labelPart: part, labelNamespace: f.Namespace},
			Annotations: map[string]string{
				annotationNamespaceUID: string(f.NamespaceUID), annotationTemplate: f.Template, annotationBytes: fmt.Sprint(len(data)),
			},
		},
		Type: secretType,
		Data: map[string][]byte{part: data},
	}
}

// write creates a Secret, or updates it if it has a resource version.
func write(ctx context.Context, secrets Secrets, secret *corev1.Secret) (written *corev1.Secret, err error) {
	if secret.ResourceVersion == "" {
		written, err = secrets.Create(ctx, secret, metav1.CreateOptions{})
	} else {
		written, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
	}
	if err != nil {
		return nil, fmt.Errorf("writing Secret %s: %w", secret.Name, err)
	}
	return written, nil
}

func remove(ctx context.Context, secrets Secrets, name string, r secretVersion) error {
	err := secrets.Delete(ctx, name, metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &r.uid, ResourceVersion: &r.resourceVersion},
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("deleting Secret %s: %w", name, err)
	}
	return nil
}
