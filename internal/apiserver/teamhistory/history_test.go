package teamhistory

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// minute returns a time of the test's day. The namespace web is created at 01:00, and it is now 10:00.
func minute(n int) time.Time { return time.Date(2025, 3, 1, 0, n, 0, 0, time.UTC) }

// queryFor asks about a namespace in which the fleet edge/web serves the Ingress shop.
func queryFor(name string) Query {
	shop := views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "shop"}}
	shop.Status.Hosts = []string{"shared.example"}
	shop.Status.Fleets = []views.RouteFleet{{Namespace: "edge", Name: "web", Routes: []views.RoutePath{
		{Host: "shared.example", Service: "cart:80", Splits: []views.RouteSplit{{Ingress: "canary", Service: "beta:80"}}},
		{Host: "shared.example", Service: "bank/ledger:80"},
	}}}
	return Query{Namespace: "web", Name: name, Created: minute(60), Routes: []views.ServedRoute{shop}, Now: minute(600)}
}

// deployed returns a deployment. A cause has the form "KIND NAMESPACE/NAME", followed by a field manager or "deleted".
func deployed(at int, causes ...string) views.Change {
	c := views.Change{
		Type: views.ChangeDeployed, Time: metav1.NewMicroTime(minute(at).Add(time.Second)), Outcome: views.OutcomeRetained,
		Reported: &views.ReportedChange{Time: metav1.NewTime(minute(at))},
	}
	for _, text := range causes {
		words := append(strings.Fields(text), "")
		cause := views.ChangedObject{Kind: words[0], Deleted: words[2] == "deleted"}
		cause.Namespace, cause.Name, _ = strings.Cut(words[1], "/")
		if !cause.Deleted {
			cause.FieldManager = words[2]
		}

		c.Reported.Causes = append(c.Reported.Causes, cause)
	}
	return c
}

func weakened(at int, namespace, name string) views.Change {
	c := deployed(at)
	c.Type = views.ChangeWeakened
	c.Reported.Namespace = namespace
	c.Reported.Weakened = []views.WeakenedRoute{{Name: name, Before: "Restricted", After: "Public", Reason: "ServiceExposed"}}
	return c
}

func gapOf(from, to int, reason, summary string) views.Change {
	period := &views.Period{From: metav1.NewTime(minute(from)), To: metav1.NewTime(minute(to))}
	return views.Change{Type: views.ChangeGap, Time: metav1.NewMicroTime(minute(to)), Reason: reason, Summary: summary, Gap: period}
}

func with(c views.Change, edit func(*views.Change)) views.Change {
	edit(&c)
	return c
}

// logOf returns the log of the fleet edge/web. Its chains begin after the given number of pruned records.
func logOf(prunedRecords int64, changes ...views.Change) Log {
	var records []*views.ChangeRecord
	for _, chain := range record.Chains {
		link := views.ChainLink{Chain: chain, Sequence: prunedRecords}
		for _, c := range changes {
			if record.ChainOf(&c) == chain {
				link.Sequence++
				records = append(records, &views.ChangeRecord{Status: views.ChangeRecordStatus{Change: c, Link: link}})
			}
		}
	}
	return Log{Fleet: types.NamespacedName{Namespace: "edge", Name: "web"}, Records: slices.Values(records)}
}

func describe(h *views.RouteHistory) (lines []string) {
	for _, c := range h.Changes {
		line := c.Time.Format("15:04")
		for _, cause := range c.Causes {
			line += " " + cause.Name
		}
		for _, w := range c.Weakened {
			line += " weakened " + w.Name
		}

		lines = append(lines, line)
	}

	for _, g := range h.Gaps {
		lines = append(lines, g.From.Format("15:04-")+g.To.Format("15:04 ")+g.Reason)
	}
	return lines
}

func TestSelect(t *testing.T) {
	const all = views.AllRoutes
	omitsCauses := func(c *views.Change) { c.Reported.OmittedCauses = 7 }
	isLate := func(c *views.Change) { c.Time = metav1.NewMicroTime(minute(90)) }
	notCompared := func(at int, namespace string) views.Change {
		return with(gapOf(at, at+1, record.ReasonAccessNotCompared, ""), func(c *views.Change) {
			c.Reported = &views.ReportedChange{Time: c.Gap.From, Namespace: namespace}
		})
	}
	pin := func(at int, status metav1.ConditionStatus) views.Change {
		condition := &views.ChangedCondition{Type: record.ConditionPinned, Status: status}
		return views.Change{Type: views.ChangeHealth, Time: metav1.NewMicroTime(minute(at)), Condition: condition}
	}
	ordinary := logOf(0,
		deployed(70, "Ingress web/shop", "Ingress web/blog", "Ingress bank/shop"), deployed(71, "Service web/cart"),
		deployed(72, "Service web/beta", "Ingress web/canary"), deployed(73, "Secret web/tls"), deployed(74, "Service bank/ledger"),
		deployed(75, "HTTPRoute web/shop deleted"), deployed(76, "Namespace /web", "Namespace /bank"),
		weakened(71, "web", "shop"), weakened(77, "web", "blog"), weakened(78, "bank", "shop"))

	for _, tc := range []struct {
		name, route string
		log         Log
		want        []string
	}{
		{"a namespace", all, ordinary, []string{
			"01:17 weakened blog", "01:16 web", "01:15 shop", "01:13 tls", "01:12 beta canary", "01:11 weakened shop", "01:11 cart", "01:10 shop blog",
		}},
		{"an Ingress with its Services", "shop", ordinary, []string{
			"01:12 beta canary", "01:11 weakened shop", "01:11 cart", "01:10 shop", "01:16-01:16 OtherObjectChanged", "01:13-01:13 OtherObjectChanged",
		}},
		{"a deleted route", "httproute:shop", logOf(0, deployed(70, "Ingress web/shop"), deployed(75, "HTTPRoute web/shop deleted")), []string{"01:15 shop"}},
		{"a name that never existed", "ledger", ordinary, nil},
		{"a late record has the time of its change", all, logOf(0, with(deployed(70, "Ingress web/shop"), isLate)), []string{"01:10 shop"}},

		{"recreated: older records", all, logOf(0, deployed(10, "Ingress web/shop"), weakened(11, "web", "shop"), gapOf(12, 13, "", "")), nil},
		{"recreated: late records", all, logOf(0, with(deployed(59, "Ingress web/old"), isLate), with(weakened(59, "web", "old"), isLate)), nil},
		{
			"recreated: a paused fleet removes the old objects late", all,
			logOf(0, deployed(70, "Ingress web/old deleted", "Ingress web/shop")),
			[]string{"01:10 shop", "01:00-02:00 NotListed"},
		},
		{
			"recreated: a rollback brings the old objects back", all,
			logOf(0, deployed(10, "Service web/other deleted"), deployed(70, "Ingress bank/a"), deployed(71, "RetainedCheckpoint edge/c"), deployed(72, "Ingress web/old deleted")),
			[]string{"01:00-02:00 NotListed", "01:11-01:11 RolledBack"},
		},
		{
			"recreated: the new owner serves what the old one protected", all,
			logOf(0, deployed(10, "Ingress web/shop deleted"), deployed(70, "Ingress web/shop"), weakened(70, "web", "old"), weakened(70, "web", "shop")),
			[]string{"01:10 shop", "01:00-02:00 NotListed"},
		},
		{
			"recreated: the new owner's own removals and weakenings", all,
			logOf(0, deployed(10, "Ingress web/blog deleted"), deployed(70, "Ingress web/blog"), weakened(71, "web", "blog"),
				weakened(72, "web", "shop"), deployed(73, "Ingress web/blog deleted")),
			[]string{"01:13 blog", "01:12 weakened shop", "01:11 weakened blog", "01:10 blog"},
		},

		{"a gap is cut at the creation", all, logOf(0, gapOf(10, 70, "NotRecorded", record.GapWatchFailed)), []string{"01:00-01:10 NotRecorded"}},
		{"pins", all, logOf(0, pin(10, "True"), pin(65, "True"), pin(70, "False"), pin(540, "True")), []string{"09:00-10:00 Pinned", "01:00-01:10 Pinned"}},
		{"drift is no gap", all, logOf(0, gapOf(70, 71, "NotRecorded", record.GapTooMuchDrift)), nil},
		{"pruned records", all, logOf(9, deployed(70, "Ingress bank/a")), []string{"01:00-01:10 Pruned"}},
		{"pruned before the creation", all, logOf(9, deployed(10, "Ingress bank/a")), nil},
		{"access was not compared", all, logOf(0, notCompared(70, "web"), notCompared(80, "bank"), notCompared(90, "")), []string{
			"01:30-01:31 NotRecorded", "01:10-01:11 NotRecorded",
		}},
		{"omitted causes", all, logOf(0, with(deployed(130, "Ingress web/shop"), omitsCauses), with(deployed(190, "Ingress bank/a"), omitsCauses)), []string{
			"02:10 shop", "02:00-04:00 NotListed",
		}},
		{"dropped weakenings", all, logOf(0, gapOf(130, 131, record.ReasonWeakeningsDropped, "")), []string{"02:00-03:00 NotListed"}},
		{"the whole fleet", all, logOf(0, deployed(70, "HAProxyTemplateConfig edge/web"), weakened(70, "*", "*"), deployed(80, "Release /0.3.0")), []string{
			"01:20-01:20 FleetChanged", "01:10-01:10 FleetChanged",
		}},
		{"a checkpoint that nobody reported", all, logOf(0,
			with(deployed(70), func(c *views.Change) { c.Reported, c.Reason = nil, "NotReported" }),
			with(deployed(80), func(c *views.Change) { c.Reported, c.Reason = nil, "ContentAdded" })), []string{"01:10-01:10 NotRecorded"}},
		{"a damaged log", all, Log{Fleet: ordinary.Fleet, Records: logOf(0).Records, IsDamaged: true}, []string{"01:00-10:00 Damaged"}},
		{"a stalled log", all, Log{Fleet: ordinary.Fleet, Records: logOf(0).Records, StalledSince: minute(540)}, []string{"09:00-10:00 NotRecorded"}},
		{"only the log of an unrelated fleet", all, Log{Records: logOf(0, gapOf(70, 71, "", "")).Records}, []string{"01:00-10:00 NotRecorded"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := describe(Select(queryFor(tc.route), []Log{tc.log}))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("history (-want +got):\n%s", diff)
			}
		})
	}
}

// The hostile team names its neighbor's host and Service, and edits its own Ingress together with the neighbor's.
// Its history must be the same, byte for byte, whatever the neighbor is called and however much it does.
func TestSelect_DoesNotDependOnOtherNamespaces(t *testing.T) {
	logWith := func(neighbor string, activity int) Log {
		password := "password-of-" + neighbor
		diff := &views.RoutingDiff{
			Routes: views.ChangeCounts{Added: int32(activity)}, Hosts: []string{"shared.example", neighbor + ".example"},
			HasMoreHosts: activity > 1, BackendNames: []string{neighbor}, Certificates: []string{neighbor},
		}

		var changes []views.Change
		for i := range activity {
			omitting := deployed(130+i, "Secret "+neighbor+"/"+password)
			omitting.Reported.OmittedCauses = int32(activity)
			notCompared := gapOf(80+i, 81+i, record.ReasonAccessNotCompared, neighbor)
			notCompared.Reported = &views.ReportedChange{Namespace: neighbor}
			changes = append(changes, deployed(61+i, "Ingress "+neighbor+"/shop "+neighbor, "Service bank/ledger"), omitting, notCompared,
				weakened(61+i, neighbor, "shop"), gapOf(140+i, 141+i, record.ReasonWeakeningsDropped, neighbor),
				views.Change{Type: views.ChangeTampered, Time: metav1.NewMicroTime(minute(90 + i)), Object: &views.ChangedObject{Name: neighbor}})
		}

		shared := deployed(200, append(slices.Repeat([]string{"Ingress " + neighbor + "/a"}, activity), "Ingress web/shop ann")...)
		shared.Reported.Causes[activity].ResourceVersion = fmt.Sprint(activity)
		exposed := weakened(201, "web", "shop")
		exposed.Reported.Weakened[0].FieldManager = neighbor
		exposed.Reported.Causes = deployed(201, "Ingress "+neighbor+"/a").Reported.Causes
		changes = append(changes, shared, exposed, gapOf(300, 301, neighbor, neighbor))

		for i := range changes {
			c := &changes[i]
			c.Summary, c.Message, c.Checksum, c.NoContent = neighbor, password, neighbor, neighbor
			c.Diff = diff
			c.Content = &views.RecordedContent{Digest: password}
			if c.Reported != nil {
				c.Reported.Diff = diff
				c.Reported.Number, c.Reported.Epoch = int64(i), int64(activity)
			}
		}
		return logOf(0, changes...)
	}

	for _, name := range []string{views.AllRoutes, "shop"} {
		quiet := Select(queryFor(name), []Log{logWith("bank", 1)})
		busy := Select(queryFor(name), []Log{logWith("clinic", 9)})
		if diff := cmp.Diff(quiet, busy); diff != "" {
			t.Errorf("the history of %s depends on the neighbor (-quiet +busy):\n%s", name, diff)
		}

		want := []string{"03:21 weakened shop", "03:20 shop", "05:00-05:01 NotRecorded", "02:00-03:00 NotListed"}
		if diff := cmp.Diff(want, describe(busy)); diff != "" {
			t.Errorf("history of %s (-want +got):\n%s", name, diff)
		}

		raw, err := json.Marshal(busy)
		for _, hidden := range []string{"bank", "clinic", "ledger", "example", "password"} {
			if err != nil || strings.Contains(string(raw), hidden) {
				t.Errorf("the history of %s has %q: %s, %v", name, hidden, raw, err)
			}
		}
	}
}

// fullLog has a deployment in each minute from 01:40 on, of which every tenth names the Ingress shop and a new release.
func fullLog() (Query, Log) {
	var changes []views.Change
	for i := range record.DefaultLimits().MaxRecords {
		causes := []string{"Ingress bank/a"}
		if i%10 == 0 {
			causes = []string{"Ingress web/shop", "Release /next"}
		}

		changes = append(changes, deployed(100+i, causes...))
	}

	q := queryFor(views.AllRoutes)
	q.Now = minute(20000)
	return q, logOf(0, changes...)
}

func TestSelect_BoundsTheResponseAndSaysSo(t *testing.T) {
	q, log := fullLog()
	h := Select(q, []Log{log})
	if len(h.Changes) != maxChanges || len(h.Gaps) != maxGaps {
		t.Fatalf("got %d changes and %d gaps, want %d and %d", len(h.Changes), len(h.Gaps), maxChanges, maxGaps)
	}
	if newest := h.Changes[0].Time.Time; !newest.Equal(minute(10090)) {
		t.Errorf("the newest change is at %s, want %s", newest, minute(10090))
	}

	oldestGap, oldestChange := h.Gaps[maxGaps-1], h.Changes[maxChanges-1]
	if !oldestGap.From.Time.Equal(q.Created) || oldestGap.To.Before(&oldestChange.Time) {
		t.Errorf("the gap %+v does not cover the omitted changes before %s", oldestGap, oldestChange.Time)
	}
}

func BenchmarkSelect_FullLog(b *testing.B) {
	q, log := fullLog()
	for b.Loop() {
		Select(q, []Log{log})
	}
}
