package routes

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/certificates"
	"github.com/holdfast-project/holdfast/internal/routes/lookup"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/protect"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// Objects is a group of Kubernetes objects.
type Objects struct {
	Classes []*networkingv1.IngressClass
	// Namespaces are read only to find those that are being deleted. The others may be omitted.
	Namespaces []*corev1.Namespace
	Ingresses  []*networkingv1.Ingress
	Services   []*corev1.Service
	Secrets    []*secrets.Secret
}

// Input is everything that a decision depends on. It is not modified.
type Input struct {
	// Objects are the revisions from which the output is built.
	Objects
	// Waiting and Held are revisions that get no working routes: the queue has yet to try them, or they have failed.
	// Objects may have earlier revisions of the same objects. Such an Ingress still has these effects:
	//   - It reserves its hosts.
	//   - Its protected paths respond with 403 if they are not served yet.
	//   - If it is held, it can close the paths of its earlier revision (see admit.Ingress.Withdrawn).
	Waiting, Held Objects
	// Served are the certificates that hosts keep if the content of their Secret is unusable.
	Served certificates.Served
	// Owners are the host owners of the served output. They keep the hosts for which they still have a rule.
	Owners model.Owners
	// Rejected files count as unusable content.
	Rejected secrets.Rejected
	// Now affects only certificates.
	Now time.Time
}

// Decider makes each decision from scratch, but parses each revision of an Ingress only once. A caller must therefore
// replace a changed Ingress rather than modify it. It is not safe for concurrent use.
type Decider struct {
	// Options are a result of parse.NewOptions, and must not change afterwards.
	Options parse.Options
	// Strict selects the capacity of strict mode, whose checkpoints are not packed.
	Strict bool
	// parsed caches the revisions that have been used since Decide last started. decisions counts the calls of Decide.
	parsed    map[*networkingv1.Ingress]*revision
	decisions int
}

type revision struct {
	*parse.Declaration
	// lastUse is the value that Decider.decisions had when the revision was last requested.
	lastUse int
}

// Decide computes the routes, backends and certificates of all Ingresses. Errors in objects become problems.
//
// A revision is "rendered" if it is in Input.Objects and belongs to this fleet. It makes a draft for each of its paths,
// which is "admitted" if the namespace may use the host. The "served output" is the one that the proxies have now.
//
// The stages share two values that they modify: hosts, which holds the routes of each host, and problems.
func (d *Decider) Decide(in *Input) *Result {
	options := &d.Options
	problems := model.Problems{}

	// 1. Parse each revision into draft routes.
	inFleet := d.membership(in)
	rendered, waiting, held := d.parseInput(in, inFleet)

	// 2. Pair the revisions of each Ingress, and give each host an owner. AssignHosts stores the admitted drafts in ingresses.
	ingresses := admit.Revisions(rendered, waiting, held, inFleet, problems)
	hosts := admit.AssignHosts(ingresses, rendered, in.Owners, options, problems)

	// 3. Resolve the admitted drafts into routes, and add one route for each path to hosts.
	objects := lookup.Input{
		Ingresses: ingresses, Hosts: hosts, Options: options,
		Services: lookup.NewServices(in.Services, in.Waiting.Services, in.Held.Services),
		Secrets:  secrets.NewIndex(in.Secrets, in.Waiting.Secrets, in.Held.Secrets, in.Rejected, options),
	}
	resolved := lookup.Routes(objects, problems)
	hosts.PlaceRoutes(resolved.Routes, problems)

	// 4. Modify those routes: add the Services of canary Ingresses and those that stand in for a Service without
	// endpoints, and rename the affinity cookies that collide.
	canaries := lookup.Splits(objects, rendered, problems)
	lookup.SeparateCookies(objects)

	// 5. Close, guard and order the routes in hosts, so that no request reaches a protected path through an open route.
	protect.Apply(ingresses, hosts, objects.Services.Protects, problems)

	// 6. Add the redirects from or to "www." to hosts, for the names that are still free.
	hosts.AddAliases(ingresses, problems)
	hosts.ReportWildcardExceptions(problems)

	// 7. Choose the certificates.
	tls := certificates.Choose(certificates.Input{
		Ingresses: ingresses, Hosts: hosts, Secrets: objects.Secrets, ClientCAs: resolved.ClientCAs, Served: in.Served, Options: options, Now: in.Now,
	}, problems)

	// 8. Write the rows, and report.
	fleet := newFleet(hosts, &resolved, &tls.Listener, options)
	report := d.newReport(in, rendered, canaries, objects, &tls, problems)
	fleet.Outcomes = append(canaryOutcomes(canaries, problems), outcomes(fleet, ingresses, &tls.Listener, problems)...)
	report.Owners = hosts.Owners(ingresses)
	report.DependsOnServed = tls.DependsOnServed || hosts.DependsOnServed(report.Owners, slices.Concat(rendered, waiting, held))
	report.Problems = fleet.Problems()
	return &Result{
		Fleet: fleet, Tables: rows.Write(fleet), Listener: tls.Listener, StatusReport: report, Defaults: fleet.Defaults, ErrorPages: options.ErrorPages,
		ExternalNetworks: options.ExternalNetworks, SecretFiles: resolved.PasswordFiles, objects: objects, rendered: rendered,
	}
}

// parseInput parses the revisions of the input, and drops all others from the cache. rendered is sorted oldest first.
func (d *Decider) parseInput(in *Input, inFleet func(*networkingv1.Ingress) bool) (rendered, waiting, held []*parse.Declaration) {
	d.decisions++
	rendered = d.parseAll(in.Ingresses, inFleet)
	slices.SortFunc(rendered, func(a, b *parse.Declaration) int { return parse.ByAge(a.Source, b.Source) })
	waiting = d.parseAll(in.Waiting.Ingresses, nil)
	held = d.parseAll(in.Held.Ingresses, nil)
	maps.DeleteFunc(d.parsed, func(_ *networkingv1.Ingress, r *revision) bool { return r.lastUse != d.decisions })
	return rendered, waiting, held
}

// membership returns a function that is true for the Ingresses of the served classes whose namespace is not being deleted.
func (d *Decider) membership(in *Input) func(*networkingv1.Ingress) bool {
	served := d.Options.Classes()
	terminating := map[string]bool{}
	for _, n := range in.Namespaces {
		terminating[n.Name] = n.DeletionTimestamp != nil
	}
	return func(i *networkingv1.Ingress) bool {
		return !terminating[i.Namespace] && parse.HasClass(i, served, in.Classes)
	}
}

// parseAll parses the selected Ingresses, or all if selected is nil.
func (d *Decider) parseAll(sources []*networkingv1.Ingress, selected func(*networkingv1.Ingress) bool) []*parse.Declaration {
	out := make([]*parse.Declaration, 0, len(sources))
	if d.parsed == nil {
		d.parsed = map[*networkingv1.Ingress]*revision{}
	}
	for _, source := range sources {
		if selected != nil && !selected(source) {
			continue
		}
		r := d.parsed[source]
		if r == nil {
			r = &revision{Declaration: parse.NewIngress(source, &d.Options)}
			d.parsed[source] = r
		}
		r.lastUse = d.decisions
		out = append(out, r.Declaration)
	}

	return out
}
