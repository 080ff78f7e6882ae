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
	// invent findings, and must not push other records out of the chain with them.
	findingsPeriod = 24 * time.Hour
	// skipNoticeInterval is the time between two Gap records about skipped findings.
	skipNoticeInterval = time.Hour
)

// integrity decides the Tampered and Repaired records of one template.
// It tracks two kinds of tampering:
//   - Damage is a stored object that fails the API server's own verification. It stays in open until it has ended.
//   - Drift is a change within a proxy pod, which the leader reports. Successive reports repeat it, so findings remembers
//     what has been recorded.
type integrity struct {
	open     []*openDamage
	ordinary ordinary
	findings []finding
	// skippedAt is the time of the last Gap record about skipped findings.
	skippedAt time.Time
}

// openDamage is a stored object that has not been repaired. Within is empty after a restart.
type openDamage struct {
	inventory.Damage
	foundAt time.Time
	written bool
}

// finding is a drift that has a Tampered record.
type finding struct {
	pod        types.UID
	found      int64
	recordedAt time.Time
	repaired   bool
}

// resume takes note of a stored record. Call it in the order of the chain.
func (g *integrity) resume(c *views.Change) {
	if c.Object == nil {
		return
	}
	object := inventory.File{Kind: c.Object.Kind, Name: c.Object.Name}
	switch isDrift := c.Reported != nil; {
	case c.Type == views.ChangeTampered && isDrift:
		g.addFinding(finding{pod: c.Object.UID, found: c.Reported.Time.Unix(), recordedAt: c.Time.Time})
	case c.Type == views.ChangeRepaired && isDrift:
		for i := range g.findings {
			if g.findings[i].pod == c.Object.UID {
				g.findings[i].repaired = true
			}
		}
	case c.Type == views.ChangeTampered:
		g.open = append(g.open, &openDamage{Damage: inventory.Damage{Object: object, Reason: c.Reason}, written: true})
	case c.Type == views.ChangeRepaired:
		g.open = slices.DeleteFunc(g.open, func(d *openDamage) bool { return d.Object == object })
	}
}

func (g *integrity) addFinding(f finding) {
	g.findings = append(g.findings[max(0, len(g.findings)+1-maxFindings):], f)
}

// observe returns the records that are due.
func (g *integrity) observe(now time.Time, o *inventory.Observation) []views.Change {
	return append(g.observeDamage(now, o), g.observeDrift(now, o.Drift)...)
}

// observeDamage returns a Tampered record for new damage, and a Repaired record for damage that has ended. Damage ends
// when the object is no longer listed as damaged, and its HAProxyCfg is either intact or no longer in use.
func (g *integrity) observeDamage(now time.Time, o *inventory.Observation) (changes []views.Change) {
	if g.ordinary == (ordinary{}) && slices.ContainsFunc(g.open, func(d *openDamage) bool { return d.Reason == reasonNotIntended }) {
		g.ordinary = ordinary{suspect: o.Ordinary, foundAt: now.Add(-streamLag)} // keep the recorded damage open after a restart
	}
	damaged := map[inventory.File]bool{}
	for _, found := range slices.Concat(o.Damage, g.ordinary.observe(now, o)) {
		damaged[found.Object] = true
		if i := slices.IndexFunc(g.open, func(d *openDamage) bool { return d.Object == found.Object }); i >= 0 {
			g.open[i].Within = found.Within
		} else if len(g.open) < maxOpenDamage {
			g.open = append(g.open, &openDamage{Damage: found, foundAt: now})
		}
	}
	allIntact := true
	for _, intact := range o.Intact {
		allIntact = allIntact && intact
	}

	var remaining []*openDamage
	for _, d := range g.open {
		intact, inUse := o.Intact[d.Within]
		// The HAProxyCfg with the damage is no longer in use. If its name is unknown, all HAProxyCfgs must be intact.
		retired := !inUse && (d.Within != "" || allIntact)
		ended := !damaged[d.Object] && (intact || retired)
		// Garbage collection deletes a file after its pointer, but the watches can deliver the two in any order.
		mayBeGarbage := d.Deleted && d.Object.Kind != checkpoint.KindCfg && !intact && now.Sub(d.foundAt) < streamLag
		if !d.written && !mayBeGarbage {
			changes = append(changes, d.tampered())
			d.written = true
		}
		if !ended {
			remaining = append(remaining, d)
		} else if d.written {
			changes = append(changes, d.repaired(now, intact))
		}
	}
	g.open = remaining
	return changes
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
	c.Object = &views.ChangedObject{Kind: clean(d.Object.Kind), Name: clean(d.Object.Name), FieldManager: clean(d.Writers), Deleted: d.Deleted}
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
		record := func(kind views.ChangeType, at time.Time, summary string) {
			c := newChange(kind, now, reasonDrift, summary)
			c.Message = clean(drift.Detail)
			c.Object = pod
			c.Reported = &views.ReportedChange{Time: reportedTime(at)}
			changes = append(changes, c)
		}
		found := reportedTime(drift.Found).Unix()
		i := slices.IndexFunc(g.findings, func(f finding) bool { return f.pod == pod.UID && f.found == found })
		atLimit := len(g.findings) == maxFindings && now.Sub(g.findings[0].recordedAt) < findingsPeriod
		if i < 0 && atLimit {
			if now.Sub(g.skippedAt) >= skipNoticeInterval {
				g.skippedAt = now
				changes = append(changes, newGap(gapTooMuchDrift, now, now))
			}
			continue
		}
		if i < 0 {
			g.addFinding(finding{pod: pod.UID, found: found, recordedAt: now})
			i = len(g.findings) - 1
			record(views.ChangeTampered, drift.Found, fmt.Sprintf("pod %s differed from its output (%s)", pod.Name, cmp.Or(drift.Reason, "unknown")))
		}
		if !drift.Repaired.IsZero() && !g.findings[i].repaired {
			g.findings[i].repaired = true
			record(views.ChangeRepaired, drift.Repaired, fmt.Sprintf("pod %s was repaired or deleted", pod.Name))
		}
	}
	return changes
}
