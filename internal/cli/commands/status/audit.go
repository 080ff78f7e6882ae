package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file computes the three numbers with which the HTML report begins, and the table behind each: public objects
// (auditAccess), losses of protection (auditOpenings) and expiring certificates (auditCertificates).
// Missing evidence adds a caveat to a number, which is then shown as "At least 3" or "Unknown".

const (
	// expiryDays is how far ahead the report looks for expiring certificates.
	expiryDays = 30
	// maxCellNames limits the hosts or objects in one table cell.
	maxCellNames = 5

	noIntendedCheckpoint = "The intended configuration has no checkpoint, so its changes are not included."
)

// count is one of the numbers with which the report begins.
type count struct {
	Found int
	// Caveats say why the true number may be higher.
	Caveats []string
}

func (c *count) addCaveat(format string, args ...any) {
	c.Caveats = append(c.Caveats, fmt.Sprintf(format, args...))
}

// Text returns a bare number only if the count is complete.
func (c count) Text() string {
	switch {
	case len(c.Caveats) == 0:
		return strconv.Itoa(c.Found)
	case c.Found == 0:
		return "Unknown"
	}
	return fmt.Sprintf("At least %d", c.Found)
}

// accessAudit holds the Ingresses and routes of one fleet, grouped by access.
type accessAudit struct {
	Count                      count
	Total                      int
	Public, Unknown, Protected []accessRow
	// Snippets is true if the operator has added HAProxy rules, which are not evaluated.
	Snippets bool
	// byCertificate holds the names of the objects for each certificate's fingerprint.
	byCertificate map[string][]string
}

type accessRow struct {
	Name, Hosts string
	views.RouteSummary
}

// auditAccess counts the public objects of a fleet. omitted says why the list may be incomplete.
// fromViews means that the list is from the aggregated API. An empty list then gets a caveat, because only a
// checkpoint can show that a fleet serves nothing.
func auditAccess(intent *views.DeploymentIntent, all []*views.ServedRoute, omitted error, fromViews bool) accessAudit {
	a := accessAudit{byCertificate: map[string][]string{}}
	isThisFleet := func(f views.RouteFleet) bool { return f.Namespace == intent.Namespace && f.Name == intent.Name }
	for _, v := range all {
		if at := slices.IndexFunc(v.Status.Fleets, isThisFleet); at >= 0 {
			a.add(v.Namespace+"/"+v.Name, &v.Status.Fleets[at])
		}
	}

	a.Count.Found = len(a.Public)
	if omitted != nil {
		a.Count.addCaveat("Routes may be missing: %v", omitted)
	} else if a.Total == 0 && fromViews {
		a.Count.addCaveat("The fleet describes no Ingresses and no routes of the Gateway API. Other routes of its template are not evaluated.")
	}
	if len(a.Unknown) > 0 {
		a.Count.addCaveat("Routes with unknown access, which may be public: %d.", len(a.Unknown))
	}
	if intent.Status.Checkpoint == "" {
		a.Count.addCaveat(noIntendedCheckpoint)
	}
	return a
}

func (a *accessAudit) add(name string, f *views.RouteFleet) {
	a.Total++
	a.Snippets = a.Snippets || f.Snippets
	hosts := sets.New[string]()
	for _, r := range f.Routes {
		// For a public object, list only the hosts that make it public.
		if f.Access != views.AccessPublic || r.Access == views.AccessPublic {
			hosts.Insert(cmp.Or(r.Host, "*"))
		}
		for _, c := range []*views.RouteCertificate{r.Certificate, r.ClientCA} {
			if c != nil {
				a.byCertificate[c.Fingerprint] = append(a.byCertificate[c.Fingerprint], name)
			}
		}
	}

	row := accessRow{Name: name, Hosts: textutil.List(sets.List(hosts), maxCellNames), RouteSummary: f.RouteSummary}
	if f.OmittedRoutes > 0 {
		row.Hosts += fmt.Sprintf(" (routes not listed: %d)", f.OmittedRoutes)
	}

	switch f.Access {
	case views.AccessPublic:
		a.Public = append(a.Public, row)
	case views.AccessRestricted, views.AccessAuthenticated, views.AccessNone:
		a.Protected = append(a.Protected, row)
	default:
		a.Unknown = append(a.Unknown, row)
	}
}

// openingAudit holds the openings in a fleet's change log, newest first. An opening is a change by which an object
// loses protection.
type openingAudit struct {
	Count count
	Rows  []openingRow
	// Since is the start of the period that the log covers. It is zero if there is no log.
	Since time.Time
	// Pruned is true if the log had older records about access.
	Pruned bool
}

type openingRow struct {
	Time      time.Time
	Namespace string
	views.WeakenedRoute
}

// auditOpenings counts the losses of protection in a fleet's logs. comparesAccess is false if the fleet would not report any.
func auditOpenings(logs []*changes.Log, comparesAccess bool) openingAudit {
	var a openingAudit
	var gaps, unverified, abridged int
	for _, l := range logs {
		a.addCoverage(l)
		for _, r := range l.Records {
			switch s := &r.Status; s.Type {
			case views.ChangeGap:
				if record.MayHideWeakening(&s.Change) {
					gaps++
				}
			case views.ChangeUnverified:
				unverified++
			case views.ChangeWeakened:
				reported := cmp.Or(s.Reported, &views.ReportedChange{})
				for _, w := range reported.Weakened {
					a.Rows = append(a.Rows, openingRow{cmp.Or(reported.Time.Time, s.Time.Time), reported.Namespace, w})
				}

				if !listsAllOpenings(s) {
					abridged++
				}
			}
		}
	}

	slices.SortStableFunc(a.Rows, func(x, y openingRow) int { return y.Time.Compare(x.Time) })
	a.Count.Found = len(a.Rows)
	if len(logs) == 0 {
		a.Count.addCaveat("This report was generated without the change log.")
	}
	if !comparesAccess {
		a.Count.addCaveat("Weakenings are recorded only with the built-in template, and this fleet is not known to use it.")
	}
	if gaps > 0 {
		a.Count.addCaveat("Gaps in the change log: %d.", gaps)
	}
	if unverified > 0 {
		a.Count.addCaveat("Records that failed verification: %d.", unverified)
	}
	if abridged > 0 {
		a.Count.addCaveat("Records that omit or delay further weakenings: %d.", abridged)
	}
	return a
}

// checkAgainstLease adds a caveat if the leader has reported weakenings that have no record, for example because
// the log cannot be written.
func (a *openingAudit) checkAgainstLease(intent fencing.Intent, records []*views.ChangeRecord) {
	newest := map[string]uint64{} // by namespace
	for _, r := range records {
		s := &r.Status
		if s.Link.Chain == views.ChainAccess && s.Reported != nil && string(s.Template.UID) == intent.UID {
			newest[s.Reported.Namespace] = uint64(s.Reported.Number)
		}
	}

	unrecorded := 0
	for _, w := range intent.Weakenings {
		isPruned := a.Pruned && w.Time.Before(a.Since)
		if w.Number > newest[w.Namespace] && !isPruned {
			unrecorded++
		}
	}

	if unrecorded > 0 {
		a.Count.addCaveat("Changes of access that the leader has reported, but that are not in the change log yet: %d.", unrecorded)
	}
}

// usesBuiltInTemplate reports whether a checkpoint, which may be nil, is known to be from the built-in template.
func usesBuiltInTemplate(v *views.RetainedCheckpoint) bool {
	isOutcomes := func(f views.ArtifactStatus) bool { return pack.WholePath(f.Path) == plan.OutcomesPath }
	return v != nil && slices.ContainsFunc(v.Status.StoredFiles, isOutcomes)
}

// listsAllOpenings reports whether s is a Weakened record that names every affected object.
// A record with a message does not qualify, because the message says that further records are delayed.
func listsAllOpenings(s *views.ChangeRecordStatus) bool {
	if s.Type != views.ChangeWeakened || s.Reported == nil {
		return false
	}
	return len(s.Reported.Weakened) > 0 && !s.Reported.Incomplete && s.Message == ""
}

// addCoverage determines the period that the access chain of a log covers, and whether records are missing from it.
//
// The chain must have every sequence number after the last pruned one, up to the newest. For example, if 3 is pruned
// and 7 is the newest, it must have 4 to 7.
func (a *openingAudit) addCoverage(l *changes.Log) {
	newest, pruned, times := accessChainOf(l)
	missing := newest - pruned
	for sequence := range times {
		if sequence > pruned {
			missing--
		}
	}

	if missing > 0 {
		a.Count.addCaveat("Records about access that are missing from the change log: %d.", missing)
	}

	since := l.Records[0].Status.Time.Time
	if pruned > 0 {
		a.Pruned = true
		since = times[pruned+1]
	}
	if since.After(a.Since) {
		a.Since = since
	}
}

// accessChainOf returns the newest and the last pruned sequence number of a log's access chain, and the times of its
// records by sequence number. Records of the other chains also name the newest number, in Link.Heads, which reveals a
// removal from the end.
func accessChainOf(l *changes.Log) (newest, pruned int64, times map[int64]time.Time) {
	times = map[int64]time.Time{}
	for _, r := range l.Records {
		link := r.Status.Link
		heads, _ := record.ParseHead(link.Heads) // fails if the other chains were empty
		newest = max(newest, heads[views.ChainAccess].Sequence)
		if link.Chain == views.ChainAccess {
			newest = max(newest, link.Sequence)
			pruned = max(pruned, link.Pruned)
			times[link.Sequence] = r.Status.Time.Time
		}
	}
	return newest, pruned, times
}

// certificateAudit holds the certificates that have expired or expire within expiryDays, in the order of their expiry.
type certificateAudit struct {
	Count          count
	Total, Expired int
	Rows           []certificateRow
}

type certificateRow struct {
	Names, Path, UsedBy string
	NotAfter            time.Time
	// Left is the remaining lifetime, or empty if the certificate has expired.
	Left string
}

// auditCertificates evaluates a fleet's current checkpoint, which may be nil. It does not rely on the objects,
// because the user may be unable to list them, and because a certificate need not belong to one.
// usedBy is accessAudit.byCertificate.
func auditCertificates(
	intent *views.DeploymentIntent, v *views.RetainedCheckpoint, usedBy map[string][]string, now time.Time,
) certificateAudit {
	var a certificateAudit
	if v == nil || v.Name != intent.Status.Checkpoint {
		a.Count.addCaveat(noIntendedCheckpoint)
	}
	if v == nil {
		return a
	}

	all := v.Status.Certificates
	if all == nil || inventory.StateOf(v) != checkpoint.Verified {
		a.Count.addCaveat("Checkpoint %s is not verified.", v.Name)
	}
	if all == nil {
		return a
	}

	for _, c := range all.ExpiringFirst {
		if c.NotAfter.Sub(now) > expiryDays*24*time.Hour {
			break
		}

		row := certificateRow{
			Path: c.Path, NotAfter: c.NotAfter.Time,
			Names:  textutil.PartialList(c.Names, maxCellNames, len(c.Names)+int(c.OmittedNames)),
			UsedBy: textutil.List(sets.List(sets.New(usedBy[c.Fingerprint]...)), maxCellNames),
		}
		if c.NotAfter.After(now) {
			row.Left = duration.HumanDuration(c.NotAfter.Sub(now))
		} else {
			a.Expired++
		}

		a.Rows = append(a.Rows, row)
	}

	a.Total = int(all.Count)
	a.Count.Found = len(a.Rows)
	unread := all.Unreadable
	if len(a.Rows) == len(all.ExpiringFirst) { // otherwise, the omitted certificates are known to expire later
		unread += all.OmittedCertificates
	}
	if unread > 0 {
		a.Count.addCaveat("Certificates whose expiry could not be read: %d.", unread)
	}
	if intentCondition(intent, views.ConditionServing).Status == metav1.ConditionFalse {
		a.Count.addCaveat("Serving is False, so a proxy may have other certificates.")
	}
	return a
}
