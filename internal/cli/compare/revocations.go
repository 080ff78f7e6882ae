package compare

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Reference is the use of an object in another namespace, which needs a ReferenceGrant.
type Reference struct{ From, To model.Object }

// AddedForeignServices returns the references to Services that only the second output serves.
func (c *Comparison) AddedForeignServices() []Reference {
	existing := sets.New(c.from.foreignServices()...)
	return slices.DeleteFunc(c.to.foreignServices(), existing.Has)
}

func (x *index) foreignServices() (found []Reference) {
	seen := sets.New[Reference]()
	for _, key := range source.KeysOf(x.routes, nil) {
		r := x.routes[key]
		reference := Reference{From: r.Object, To: r.Row.ServiceObject()}
		if isOfGateway(r.Object) && !r.IsClosed() && reference.To.Namespace != r.Object.Namespace && !seen.Has(reference) {
			seen.Insert(reference)
			found = append(found, reference)
		}
	}
	return found
}

func isOfGateway(o model.Object) bool { return o != fleet && o.Kind != model.KindIngress }

// AddedGatewayCertificates returns the Secrets, as in SecretOf, that a route of a Gateway gains in the second output.
func (c *Comparison) AddedGatewayCertificates() sets.Set[string] {
	secrets := sets.New[string]()
	for file := range c.to.Versions {
		for user := range c.to.users[file] {
			if isOfGateway(user) && !c.from.users[file].Has(user) {
				secrets.Insert(SecretOf(file))
			}
		}
	}
	return secrets
}

// ReplacesCredential reports whether a password file or client CA that only the second output has admits clients to a route
// that the first one closes, or protects with another such file. For example, the route's Secret was deleted or replaced.
func (c *Comparison) ReplacesCredential(file string) bool {
	for _, r := range c.to.Routes {
		isPasswordFile := slices.Contains(r.Files, file)
		isClientCA := !isPasswordFile && r.Row.VerifiesClients() && c.to.users[file].Has(r.Object)
		if !isPasswordFile && !isClientCA {
			continue
		}

		for _, other := range c.from.byHost[r.Host] {
			hasOtherFile := isPasswordFile && len(other.Files) > 0 || isClientCA && other.Row.VerifiesClients()
			if other.Name == r.Name && (hasOtherFile || other.Row.Refuses()) {
				return true
			}
		}
	}
	return false
}
