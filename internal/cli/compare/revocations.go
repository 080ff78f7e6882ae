package compare

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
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

// ReplacedVerifications returns the objects whose backends the second output verifies with CAs or a hostname that the first
// one has replaced, or has lost so that the route is closed. It omits the backends that the first one does not verify or have.
func (c *Comparison) ReplacedVerifications() []model.Object {
	verifications := map[string][]string{} // by rows.WithoutServerTLS
	for backend := range c.from.backends {
		if name := rows.WithoutServerTLS(backend); rows.IsVerified(backend) {
			verifications[name] = append(verifications[name], rows.VerificationID(backend))
		}
	}

	outcomes := c.from.outcomes()
	found := sets.New[model.Object]()
	for _, r := range c.to.Routes {
		backend := r.Row.Backend
		running := verifications[rows.WithoutServerTLS(backend)]
		if !rows.IsVerified(backend) || slices.Contains(running, rows.VerificationID(backend)) {
			continue
		}
		if len(running) > 0 || hasProblem(outcomes[r.Object], model.ReasonBackendTLSInvalid) {
			found.Insert(r.Object)
		}
	}
	return sortedKeys(found)
}

// WithdrawnRoutes describes the routes of the second output that the first one lacks although it has their objects
// unchanged. Someone other than the tenant has then withdrawn them, for example with a listener's allowedRoutes.
func (c *Comparison) WithdrawnRoutes() (lines []string) {
	fromOutcomes := c.from.outcomes()
	toOutcomes := c.to.outcomes()
	for _, key := range source.KeysOf(c.to.routes, nil) {
		r := c.to.routes[key]
		from, exists := fromOutcomes[r.Object]
		isUnchanged := exists && from.Digest == toOutcomes[r.Object].Digest

		// Other Ingresses can change the name of an Ingress's route, for example by using expressions on its host. A missing
		// name therefore proves a loss only for the Gateway API, or if the host was taken.
		dependsOnOthers := isOfGateway(r.Object) || hasProblem(from, model.ReasonHostTaken)
		if isUnchanged && dependsOnOthers && c.from.routes[key] == nil && !r.IsClosed() {
			lines = append(lines, fmt.Sprintf("%s has lost %s", r.Object, r.Name))
		}
	}
	return lines
}

// MovedHosts describes the hosts that the second output takes from one namespace, and gives to another.
func (c *Comparison) MovedHosts() (lines []string) {
	for _, host := range source.KeysOf(c.from.byHost, nil) {
		from := sets.New(c.from.namespacesOf(host)...)
		to := sets.New(c.to.namespacesOf(host)...)
		losing := sets.List(from.Difference(to))
		gaining := sets.List(to.Difference(from))
		if len(losing) > 0 && len(gaining) > 0 {
			lines = append(lines, fmt.Sprintf("%s goes from namespace %s to %s", host, strings.Join(losing, ", "), strings.Join(gaining, ", ")))
		}
	}
	return lines
}

// outcomes is empty if the output has none that can be read.
func (x *index) outcomes() map[model.Object]routes.StoredObject {
	_, all, _ := routes.DecodeOutcomes(string(x.Files[plan.OutcomesPath]))
	byObject := make(map[model.Object]routes.StoredObject, len(all))
	for _, stored := range all {
		byObject[stored.Object] = stored
	}
	return byObject
}

func hasProblem(o routes.StoredObject, reason model.Reason) bool {
	return slices.ContainsFunc(o.Problems, func(p routes.StoredProblem) bool { return p.Reason == string(reason) })
}
