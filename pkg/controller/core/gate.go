package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// ReasonWouldRemoveRoutes means that Validated is False, because the output would lose routes, backends or TLS
// names that no valid edit or deletion removes. The message says what would be lost.
const ReasonWouldRemoveRoutes = "WouldRemoveRoutes"

// maxListedObjects bounds the objects that a refusal names.
const maxListedObjects = 3

// question is everything that the gate knows about an output.
type question struct {
	output *build.Output
	// served is the routing table that the fleet serves.
	served *routing.Table
	// newTemplate: the output is from another template than the served one. unknownTemplate: it may be.
	newTemplate, unknownTemplate bool
	// cold and unrecorded are the round's conditions.
	cold, unrecorded bool
	// omitted are the objects that are left out or reduced although no rule above func gate allows their loss.
	// The values are the revisions in use, or nil.
	omitted map[Key]*Object
	// rejected are the objects that a new template fails on.
	rejected []Key
	// reference separates the losses under review from those of valid edits and deletions. It is nil if it is
	// not available, and then every loss counts. It is the table of:
	//
	//   - the served template with the same objects, if newTemplate is set;
	//   - the same inputs with nothing omitted, if cold is set;
	//   - otherwise the served inputs with the same omissions.
	reference *routing.Table
}

// refusal is a loss that the gate does not allow.
type refusal struct {
	// subject identifies what would be lost. message describes it without route keys, which can be credentials.
	subject, message string
}

// isTrivial reports whether the gate allows the output whatever the fleet serves.
func (q question) isTrivial() bool {
	return len(q.omitted) == 0 && !q.newTemplate && !q.unknownTemplate
}

// withEndpoints returns the question with the same current endpoints in all of its tables.
func (q question) withEndpoints(lookup routing.Lookup) question {
	served, others := routing.WithEndpoints(lookup, q.served, q.output.Table, q.reference)
	output := *q.output
	output.Table = others[0]
	q.served = served
	q.output = &output
	q.reference = others[1]
	return q
}

// gate decides whether an output may lose what is served. It returns no refusal if it may.
//
//	Loss                                                              Allowed
//	A valid edit or a deletion removes something.                     Yes.
//	A deletion makes other objects of its namespace invalid.          Yes.
//	A changed object is invalid, and its earlier revision is unknown. Yes, unless it is an EndpointSlice.
//	Any other omission removes a route, a backend or a TLS name.      No.
//	A new template lowers the number of routes, backends or names.    By up to Policy.MaxRemovedPercent.
//
// round.question applies the second and third row when it lists the omitted objects.
func gate(q question, policy Policy) (refusals []refusal) {
	if len(q.rejected) > 0 {
		refusals = append(refusals, refuseQuarantine(q.rejected))
	}
	loss := q.lossByOmission()
	if !loss.IsEmpty() {
		return append(refusals, refusal{loss.Digest(), "leaving out the invalid objects would remove " + loss.String()})
	}
	if percent, limited := policy.maxRemovedPercent(); limited && (q.newTemplate || q.unknownTemplate) {
		refusals = append(refusals, q.refuseTemplate(percent)...)
	}
	return refusals
}

// lossByOmission returns what the output loses because of the omitted objects.
func (q question) lossByOmission() routing.Loss {
	if len(q.omitted) == 0 {
		return routing.Loss{}
	}
	loss := routing.Lost(q.served, q.output.Table)
	loss = loss.Without(routing.Loss{TLSNames: q.output.Ingresses.NamesWithoutCertificate})
	switch {
	case q.reference == nil || q.newTemplate:
		return loss
	case q.cold:
		return loss.KeptBy(q.reference)
	}
	return loss.Without(loss.KeptBy(q.reference))
}

// refuseTemplate compares counts, so that a template may rename its backends and map keys.
func (q question) refuseTemplate(percent int) []refusal {
	reference := q.served
	if q.newTemplate && q.reference != nil {
		reference = q.reference
	}
	before := reference.Counts()
	after := q.output.Table.Counts()
	before.BackendsWithServers -= routing.MergedBackends(reference, q.output.Table)
	loss := routing.Lost(reference, q.output.Table)
	// A certificate that its owner has made unusable is not the template's fault.
	after.TLSNames += len(loss.TLSNames) - len(loss.Without(routing.Loss{TLSNames: q.output.Ingresses.NamesWithoutCertificate}).TLSNames)

	type counted struct {
		what          string
		before, after int
	}
	tls := counted{"TLS names", before.TLSNames, after.TLSNames}
	if !reference.KnowsTLSNames() {
		// A recreated template has no checkpoint, and pods report only the files of their certificates.
		tls = counted{"certificates", reference.CertificateFiles(), q.output.Table.CertificateFiles() + len(q.output.Ingresses.NamesWithoutCertificate)}
	}
	var excess []string
	for _, count := range []counted{
		{"routes", before.Routes, after.Routes},
		{"backends with servers", before.BackendsWithServers, after.BackendsWithServers},
		tls,
	} {
		removed := count.before - count.after
		if 100*removed > percent*count.before && (removed > 1 || count.after == 0) {
			excess = append(excess, fmt.Sprintf("%d of %d %s", removed, count.before, count.what))
		}
	}
	if len(excess) == 0 {
		return nil
	}
	message := fmt.Sprintf("the template would remove %s, but spec.rollout.maxRemovedPercent is %d", strings.Join(excess, ", "), percent)
	if loss.IsEmpty() {
		return []refusal{{message, message}}
	}
	return []refusal{{loss.Digest(), message + ". It would remove " + loss.String()}}
}

// refuseQuarantine returns the refusal of a new template that fails on objects. Such a template never causes a
// quarantine by itself, because a typo would remove every route.
func refuseQuarantine(keys []Key) refusal {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key.String()
	}
	slices.Sort(names)
	listed := strings.Join(names[:min(len(names), maxListedObjects)], ", ")
	if more := len(names) - maxListedObjects; more > 0 {
		listed += fmt.Sprintf(" and %d more", more)
	}
	return refusal{strings.Join(names, "\n"), "the template would quarantine " + listed}
}

// offerOverride returns the failure of a round with a new template. If the error names objects, the operator may
// choose to quarantine them. The search for all such objects starts only then, because it can take long.
func (m *Machine) offerOverride(r *round) *build.Failure {
	failure := *r.failure
	if failure.Override == "" && !failure.Undecided && !r.mayOverride && len(failure.Suspects) > 0 {
		refusal := refuseQuarantine(failure.Suspects)
		failure.Message += "; with the override, " + refusal.message
		failure.Override = m.in.Policy.overrideFor(m.in.Policy.refusalID(m.intended.override, refusal.subject))
	}
	return &failure
}
