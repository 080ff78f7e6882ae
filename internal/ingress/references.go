package ingress

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// MaxReferencedSecrets bounds the Secrets of one namespace that are watched by name, and those that its
	// annotations use. Each costs a watch on the API server and a file in the output.
	MaxReferencedSecrets = 100
	// maxReferencedBytes bounds the data of all Secrets that the annotations of one namespace use.
	maxReferencedBytes = 1 << 20

	// SecretDir is the directory of an output's secret files.
	SecretDir = "secrets/"
)

// secretAnnotations are the annotations whose value names a Secret.
var secretAnnotations = []string{"nginx.ingress.kubernetes.io/auth-secret", "nginx.ingress.kubernetes.io/auth-tls-secret"}

// SecretNames returns the Secrets of its own namespace that an Ingress names in annotations and in spec.tls.
func SecretNames(i *networkingv1.Ingress) (annotated, tls []string) {
	for _, key := range secretAnnotations {
		if value := i.Annotations[key]; value != "" {
			if name, err := parseSecretName(i.Namespace, value); err == nil {
				annotated = append(annotated, name)
			}
		}
	}
	for _, entry := range i.Spec.TLS {
		if len(validation.IsDNS1123Subdomain(entry.SecretName)) == 0 {
			tls = append(tls, entry.SecretName)
		}
	}
	return annotated, tls
}

// parseSecretName parses "name" or "namespace/name".
func parseSecretName(namespace, value string) (string, error) {
	name := strings.TrimPrefix(strings.TrimSpace(value), namespace+"/")
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return "", errors.New("expected the name of a Secret in the namespace of the Ingress")
	}
	return name, nil
}

// secretReferences records the Secrets on which the routes of a decision depend.
type secretReferences struct {
	// existing caches secretsByName for the current input.
	existing map[Object]*Secret
	results  map[Object]secretReference
	// counts and bytes count toward MaxReferencedSecrets and maxReferencedBytes, by namespace.
	counts, bytes map[string]int
	files         map[string][]byte
}

type secretReference struct {
	secret *Secret
	err    error
}

func newSecretReferences() *secretReferences {
	return &secretReferences{results: map[Object]secretReference{}, counts: map[string]int{}, bytes: map[string]int{}, files: map[string][]byte{}}
}

// areOutdatedBy reports whether a Secret that an annotation names has changed.
func (r *secretReferences) areOutdatedBy(before, after *Input) bool {
	if len(r.results) == 0 || slices.Equal(before.Secrets, after.Secrets) && slices.Equal(before.RejectedSecrets, after.RejectedSecrets) {
		return false
	}
	named := func(all []*Secret) []*Secret {
		return slices.DeleteFunc(slices.Clone(all), func(s *Secret) bool {
			_, isNamed := r.results[s.Object]
			return !isNamed
		})
	}
	return !sameElements(named(before.Secrets), named(after.Secrets)) || !sameElements(named(before.RejectedSecrets), named(after.RejectedSecrets))
}

// referencedSecret returns the Secret that an annotation of c names. The error is fit for an event.
func (d *decision) referencedSecret(c *ingressInfo, value string) (*Secret, error) {
	name, err := parseSecretName(c.Namespace, value)
	if err != nil {
		return nil, err
	}
	return d.useSecret(Object{"Secret", c.Namespace, name})
}

// useSecret returns a Secret, and records that the routes depend on it.
func (d *decision) useSecret(key Object) (*Secret, error) {
	result, known := d.references.results[key]
	if !known {
		result.secret, result.err = d.admitSecret(key)
		d.references.results[key] = result
	}
	return result.secret, result.err
}

func (d *decision) admitSecret(name Object) (*Secret, error) {
	r := d.references
	if r.existing == nil {
		r.existing = d.secretsByName()
	}
	r.counts[name.Namespace]++
	secret := r.existing[name]
	// A rejected revision may revoke a password or a CA, so an earlier one with other data cannot stand in for it.
	isRejected := func(newest *Secret) bool {
		return newest.Object == name && (secret.data == nil || !maps.EqualFunc(newest.data, secret.data, slices.Equal))
	}
	switch {
	case r.counts[name.Namespace] > MaxReferencedSecrets:
		return nil, fmt.Errorf("the annotations in namespace %s name more than %d Secrets", name.Namespace, MaxReferencedSecrets)
	case secret == nil:
		return nil, fmt.Errorf("%s does not exist", name)
	case slices.ContainsFunc(d.in.RejectedSecrets, isRejected):
		return nil, fmt.Errorf("%s was rejected; see its InputQuarantined event", name)
	}
	total := r.bytes[name.Namespace]
	for key, value := range secret.data {
		total += len(key) + len(value)
	}
	if total > maxReferencedBytes {
		return nil, fmt.Errorf("with %s, the Secrets that annotations name in its namespace exceed %d bytes", name, maxReferencedBytes)
	}
	r.bytes[name.Namespace] = total
	return secret, nil
}

// addSecretFile adds a file to Result.SecretFiles and returns its path. The first line is a comment that depends on
// the UID of the source, so that the file's digest cannot be used to guess its content.
func (d *decision) addSecretFile(name string, source *Secret, content []byte) string {
	path := SecretDir + name
	d.references.files[path] = slices.Concat([]byte(secretIDPrefix+source.id+"\n"), content)
	return path
}

// fileStem returns a file name without an extension that no other Secret has.
func (s *Secret) fileStem() string { return shorten(s.Namespace + "_" + s.Name) }
