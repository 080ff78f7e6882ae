package resolve

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

const (
	// MaxSecrets bounds the Secrets of one namespace that are watched by name, and those that its protections use.
	// Each costs a watch on the API server and a file in the output.
	MaxSecrets = 100
	// maxSecretBytes bounds the data of all Secrets that the protections of one namespace use.
	maxSecretBytes = 1 << 20
	// maxNamespaceNetworks bounds the source lists of one namespace.
	maxNamespaceNetworks = 50000
)

type usage struct{ networks, secrets, secretBytes int }

func (r *resolver) reserveNetworks(namespace string, count int) error {
	used := r.usageByNamespace[namespace]
	used.networks += count
	if used.networks > maxNamespaceNetworks {
		return model.Errorf("the source lists of this namespace have more than %d entries", maxNamespaceNetworks)
	}
	r.usageByNamespace[namespace] = used
	return nil
}

// secret returns a Secret with passwords or a CA, and counts it once toward its namespace's limits.
func (r *resolver) secret(name model.Object) (*secrets.Secret, error) {
	return r.secretCache.get(name, func() (*secrets.Secret, error) {
		used := r.usageByNamespace[name.Namespace]
		used.secrets++
		r.usageByNamespace[name.Namespace] = used
		secret := r.Secrets.Current[name]
		switch held := r.Secrets.Held[name]; {
		case used.secrets > MaxSecrets:
			return nil, model.Errorf("the annotations in %s name more than %d Secrets", model.Namespace(name.Namespace), MaxSecrets)
		case secret == nil:
			return nil, model.Errorf("%s does not exist", name)
		case held != nil && (secret.Data == nil || !maps.EqualFunc(held.Data, secret.Data, slices.Equal)):
			// The held revision may revoke a password or a CA, so an earlier one cannot stand in for it.
			return nil, model.Errorf("%s is held; see its ChangeHeld event", name)
		case secret.Data == nil:
			return nil, model.Errorf("%s %s", name, secret.InvalidReason)
		}

		for key, value := range secret.Data {
			used.secretBytes += len(key) + len(value)
		}

		if used.secretBytes > maxSecretBytes {
			return nil, model.Errorf("with %s, the Secrets that annotations name in its namespace exceed %d bytes", name, maxSecretBytes)
		}

		r.usageByNamespace[name.Namespace] = used
		return secret, nil
	})
}
