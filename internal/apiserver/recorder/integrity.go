package recorder

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxOpenDamage bounds the records that one deletion of thousands of files causes.
	maxOpenDamage = 20
	// maxFindings is the number of drift findings to remember. It exceeds the number in a report.
	maxFindings = 4 * fleetstatus.MaxListed
	// findingsPeriod is the shortest time in which maxFindings are recorded. Anyone who may write the report can
	// invent findings, and must not push other records out of the change log with them.
	findingsPeriod = 24 * time.Hour
	// skipNoticeInterval is the time between two Gap records about skipped findings.
	skipNoticeInterval = time.Hour
)

// integrity decides the Tampered and Repaired records of one template.
// It tracks two kinds of tampering:
//   - Damage is a stored object that fails the API server's own verification.
//   - Drift is a change within a proxy pod, which the leader reports.
type integrity struct {
	unrepaired []*openDamage
	// checksums finds the damage that verification misses.
	checksums checksumMonitor
	// recordedDrift prevents duplicate records, because successive reports repeat a drift. It is sorted oldest first.
	recordedDrift []finding
	// skippedAt is the time of the last Gap record about skipped findings.
	skippedAt time.Time
}

// openDamage is a stored object that has not been repaired. Damage.Within names the HAProxyCfg that uses the object.
// It is empty after a restart, because records do not store it.
type openDamage struct {
	inventory.Damage
	foundAt time.Time
	// written means that the damage has a Tampered record.
	written bool
}

// finding is a drift that has a Tampered record.
type finding struct {
	pod        types.UID
	foundUnix  int64
	recordedAt time.Time
	repaired   bool
}

// resume rebuilds the state from a stored record, as after a restart. Call it for each record, oldest first.
func (g *integrity) resume(c *views.Change) {
	if c.Object == nil {
		return
	}

	object := inventory.File{Kind: c.Object.Kind, Name: c.Object.Name}
	switch isDrift := c.Reported != nil; {
	case c.Type == views.ChangeTampered && isDrift:
		g.addFinding(finding{pod: c.Object.UID, foundUnix: c.Reported.Time.Unix(), recordedAt: c.Time.Time})
	case c.Type == views.ChangeRepaired && isDrift:
		for i := range g.recordedDrift {
			if g.recordedDrift[i].pod == c.Object.UID {
				g.recordedDrift[i].repaired = true
			}
		}
	case c.Type == views.ChangeTampered:
		g.unrepaired = append(g.unrepaired, &openDamage{Damage: inventory.Damage{Object: object, Reason: c.Reason}, written: true})
	case c.Type == views.ChangeRepaired:
		g.unrepaired = slices.DeleteFunc(g.unrepaired, func(d *openDamage) bool { return d.Object == object })
	}
}

// addFinding remembers a finding, and forgets the oldest one if there are more than maxFindings.
func (g *integrity) addFinding(f finding) {
	g.recordedDrift = append(g.recordedDrift[max(0, len(g.recordedDrift)+1-maxFindings):], f)
}

// observe returns the records that are due.
func (g *integrity) observe(now time.Time, o *inventory.Observation) []views.Change {
	return append(g.observeDamage(now, o), g.observeDrift(now, o.Drift)...)
}

// observeDamage returns a Tampered record for new damage, and a Repaired record for damage that has ended. Damage ends
// when the object is no longer listed as damaged, and its HAProxyCfg is either intact or no longer in use.
func (g *integrity) observeDamage(now time.Time, o *inventory.Observation) (changes []views.Change) {
	g.resumeChecksums(now, o)
	damaged := g.trackDamage(now, slices.Concat(o.Damage, g.checksums.observe(now, o)))

	var remaining []*openDamage
	for _, d := range g.unrepaired {
		intact := o.Intact[d.Within]
		if !d.written && !d.mayBeGarbage(now, o) {
			changes = append(changes, d.tampered())
			d.written = true
		}

		ended := !damaged[d.Object] && (intact || d.isOutOfUse(o))
		if !ended {
			remaining = append(remaining, d)
		} else if d.written {
			changes = append(changes, d.repaired(now, intact))
		}
	}

	g.unrepaired = remaining
	return changes
}

// resumeChecksums makes a new checksumMonitor suspect the current HAProxyCfg if the records show an unrepaired
// checksum that no intent had. foundAt is backdated, so that the suspicion counts as damage at once.
// Otherwise the monitor would accept the first version that it sees, and a restart would count as a repair.
func (g *integrity) resumeChecksums(now time.Time, o *inventory.Observation) {
	isNewMonitor := g.checksums == checksumMonitor{}
	if isNewMonitor && slices.ContainsFunc(g.unrepaired, func(d *openDamage) bool { return d.Reason == reasonNotIntended }) {
		g.checksums = checksumMonitor{suspect: o.Ordinary, foundAt: now.Add(-streamLag)}
	}
}

// trackDamage adds new damage to unrepaired, as far as there is room. It returns the set of all damaged objects.
func (g *integrity) trackDamage(now time.Time, current []inventory.Damage) map[inventory.File]bool {
	damaged := map[inventory.File]bool{}
	for _, found := range current {
		damaged[found.Object] = true
		if i := slices.IndexFunc(g.unrepaired, func(d *openDamage) bool { return d.Object == found.Object }); i >= 0 {
			g.unrepaired[i].Within = found.Within
		} else if len(g.unrepaired) < maxOpenDamage {
			g.unrepaired = append(g.unrepaired, &openDamage{Damage: found, foundAt: now})
		}
	}
	return damaged
}

// mayBeGarbage reports whether it is too early to call a deletion tampering. Garbage collection deletes a file after
// its pointer, but the watches can deliver the two in any order.
func (d *openDamage) mayBeGarbage(now time.Time, o *inventory.Observation) bool {
	isDeletedFile := d.Deleted && d.Object.Kind != checkpoint.KindCfg
	return isDeletedFile && !o.Intact[d.Within] && now.Sub(d.foundAt) < streamLag
}

// isOutOfUse reports whether the HAProxyCfg with the damage is no longer in use. If its name is unknown, all
// HAProxyCfgs must be intact.
func (d *openDamage) isOutOfUse(o *inventory.Observation) bool {
	if _, inUse := o.Intact[d.Within]; inUse {
		return false
	}
	if d.Within != "" {
		return true
	}

	for _, intact := range o.Intact {
		if !intact {
			return false
		}
	}
	return true
}

// subject names the object in a summary.
func (d *openDamage) subject() string {
	switch {
	case d.Path != "" && d.Object.Kind == checkpoint.KindMapFile:
		return "map " + path.Base(d.Path)
	case d.Path != "":
		return "file " + path.Base(d.Path)
	}
	return d.Object.Kind + " " + d.Object.Name
}

func (d *openDamage) tampered() views.Change {
	verb := " was modified"
	if d.Deleted {
		verb = " was deleted"
	}

	c := newChange(views.ChangeTampered, d.foundAt, d.Reason, d.subject()+verb)
	c.Message = clean(d.Message)
	c.Object = &views.ChangedObject{
		Kind:         clean(d.Object.Kind),
		Name:         clean(d.Object.Name),
		FieldManager: clean(d.Writers),
		Deleted:      d.Deleted,
	}
	return c
}

func (d *openDamage) repaired(now time.Time, intact bool) views.Change {
	c := newChange(views.ChangeRepaired, now, reasonReplaced, d.subject()+" was repaired or is no longer used")
	if intact {
		c = newChange(views.ChangeRepaired, now, string(checkpoint.ReasonVerified), d.subject()+" was repaired")
	}
	c.Object = &views.ChangedObject{Kind: clean(d.Object.Kind), Name: clean(d.Object.Name)}
	return c
}

// observeDrift records each reported drift once, and its repair once. The pod and the time of detection identify a drift.
func (g *integrity) observeDrift(now time.Time, reported []fleetstatus.Drift) (changes []views.Change) {
	for _, drift := range reported {
		pod := &views.ChangedObject{Kind: inventory.KindPod, Name: clean(drift.Pod), UID: types.UID(clean(drift.PodUID))}
		newRecord := func(kind views.ChangeType, at time.Time, summary string) views.Change {
			c := newChange(kind, now, reasonDrift, summary)
			c.Message = clean(drift.Detail)
			c.Object = pod
			c.Reported = &views.ReportedChange{Time: reportedTime(at)}
			return c
		}
		foundUnix := reportedTime(drift.Found).Unix()
		i := slices.IndexFunc(g.recordedDrift, func(f finding) bool { return f.pod == pod.UID && f.foundUnix == foundUnix })
		atLimit := len(g.recordedDrift) == maxFindings && now.Sub(g.recordedDrift[0].recordedAt) < findingsPeriod
		isNew := i < 0
		if isNew && atLimit {
			if now.Sub(g.skippedAt) >= skipNoticeInterval {
				g.skippedAt = now
				changes = append(changes, newGap(gapTooMuchDrift, now, now))
			}

			continue
		}
		if isNew {
			g.addFinding(finding{pod: pod.UID, foundUnix: foundUnix, recordedAt: now})
			i = len(g.recordedDrift) - 1
			summary := fmt.Sprintf("pod %s differed from its configuration (%s)", pod.Name, cmp.Or(drift.Reason, "unknown"))
			changes = append(changes, newRecord(views.ChangeTampered, drift.Found, summary))
		}
		if !drift.Repaired.IsZero() && !g.recordedDrift[i].repaired {
			g.recordedDrift[i].repaired = true
			summary := fmt.Sprintf("pod %s was repaired or deleted", pod.Name)
			changes = append(changes, newRecord(views.ChangeRepaired, drift.Repaired, summary))
		}
	}
	return changes
}
