package status

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

var pagesDir = flag.String("pages", "", "directory in which to save sample reports, for review in a browser")

const day = 24 * time.Hour

func savePage(t *testing.T, name, page string) {
	t.Helper()
	if *pagesDir == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*pagesDir, name+".html"), []byte(page), 0o600); err != nil {
		t.Fatal(err)
	}
}

// audited is a report from the aggregated API, whose views a test can change.
type audited struct {
	*source.Report
	intended     *views.RetainedCheckpoint
	certificates *views.Certificates
	sequences    map[views.Chain]int64
}

// newAudited returns a fleet with one protected Ingress and nothing to report.
func newAudited(t *testing.T) *audited {
	t.Helper()
	a := &audited{Report: newFleet(t).Report(t), certificates: &views.Certificates{}, sequences: map[views.Chain]int64{}}
	a.ViewSource = &source.Cluster{}
	a.intended = a.CheckpointsOf(a.Intents[0])[0]
	a.intended.Status.StoredFiles = append(a.intended.Status.StoredFiles, views.ArtifactStatus{Path: plan.OutcomesPath, Verdict: "Verified"})
	a.intended.Status.Certificates = a.certificates
	a.Intents[0].Status.Certificates = a.certificates
	a.addIngress("accounting", "ledger", views.AccessAuthenticated, 80*day)
	a.record(views.ChainDeployments, views.ChangeDeployed, 20*day, "1 route added")
	return a
}

func (a *audited) addIngress(namespace, name string, access views.Access, lifetime time.Duration) {
	host := name + "." + namespace + ".example.com"
	expiry := metav1.NewTime(fleetTime.Add(lifetime))
	v := &views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	v.Status.Fleets = []views.RouteFleet{{
		Namespace: clitest.Namespace, Name: clitest.TemplateName,
		RouteSummary: views.RouteSummary{State: views.RouteServed, Access: access, CertificateNotAfter: &expiry},
		Routes:       []views.RoutePath{{Host: host, Access: access, Certificate: &views.RouteCertificate{Fingerprint: host}}},
	}}
	a.Served = append(a.Served, v)
	c := views.Certificate{Path: "ssl/" + namespace + "_" + name + ".pem", Names: []string{host}, NotAfter: expiry, Fingerprint: host}
	at, _ := slices.BinarySearchFunc(a.certificates.ExpiringFirst, expiry.Time, func(c views.Certificate, t time.Time) int { return c.NotAfter.Compare(t) })
	a.certificates.ExpiringFirst = slices.Insert(a.certificates.ExpiringFirst, at, c)
	a.certificates.Count++
}

func (a *audited) record(chain views.Chain, kind views.ChangeType, age time.Duration, summary string) *views.ChangeRecordStatus {
	a.sequences[chain]++
	r := &views.ChangeRecord{ObjectMeta: metav1.ObjectMeta{Namespace: clitest.Namespace}}
	r.Status.Change = views.Change{Type: kind, Time: metav1.NewMicroTime(fleetTime.Add(-age)), Summary: summary, Template: views.TemplateReference{Name: clitest.TemplateName}}
	r.Status.Link = views.ChainLink{Namespace: clitest.Namespace, Chain: chain, Sequence: a.sequences[chain]}
	a.Input.Records = append(a.Input.Records, r)
	return &r.Status
}

func (a *audited) open(namespace, name, author string) *views.ChangeRecordStatus {
	s := a.record(views.ChainAccess, views.ChangeWeakened, 9*time.Hour, "access was weakened")
	s.Reported = &views.ReportedChange{Namespace: namespace, Weakened: []views.WeakenedRoute{
		{Name: name, Before: "Restricted (AllowList)", After: "Public", Reason: "SourcesWidened", FieldManager: author},
	}}
	return s
}

func (a *audited) reportWeakenings(entries ...fencing.Weakening) {
	a.Leases[a.Intents[0]] = served.Live{Intent: fencing.Intent{Weakenings: entries}}
}

func (a *audited) recordPin(age time.Duration, status metav1.ConditionStatus, summary string) *views.ChangeRecordStatus {
	s := a.record(views.ChainEvents, views.ChangeHealth, age, summary)
	s.Condition = &views.ChangedCondition{Type: record.ConditionPinned, Status: status}
	return s
}

func TestWriteHTML_CountsAreBareNumbersOnlyIfComplete(t *testing.T) {
	const unknown, atLeastOne = "Unknown Incomplete", "At least 1 Incomplete"
	for _, tc := range []struct {
		name                           string
		edit                           func(a *audited)
		public, openings, certificates string
		text                           string
	}{
		{"clean", func(*audited) {}, "0", "0", "0", "since 2026-02-09"},
		{"findings", func(a *audited) {
			a.addIngress("shop", "web", views.AccessPublic, -day)
			a.addIngress("shop", "admin", views.AccessRestricted, 30*day)
			a.addIngress("shop", "old", views.AccessNone, 31*day)
			a.open("shop", "web", "helm")
		}, "1", "1", "2", "Expired web.shop.example.com ssl/shop_web.pem shop/web"},
		{"Ingress of another fleet", func(a *audited) {
			a.addIngress("shop", "web", views.AccessPublic, 80*day)
			a.Served[1].Status.Fleets[0].Name = "other"
		}, "0", "0", "0", "Public routes 0 of 1"},
		{"forbidden", func(a *audited) {
			a.addIngress("shop", "web", views.AccessPublic, 3*day)
			a.Served = nil
			a.ServedError = errors.New("servedroutes is forbidden")
		}, unknown, "0", "1", "servedroutes is forbidden"},
		{"unknown access", func(a *audited) {
			a.addIngress("shop", "web", views.AccessPublic, 80*day)
			a.addIngress("shop", "admin", views.AccessUnknown, 80*day)
		}, atLeastOne, "0", "0", "shop/admin Served Unknown"},
		{"no built-in template", func(a *audited) {
			a.Served = nil
			a.intended.Status.StoredFiles = nil
		}, unknown, unknown, "0", "describes no Ingresses"},
		{"checkpoint is behind", func(a *audited) { a.Intents[0].Status.Checkpoint = "" }, unknown, "0", unknown, "has no checkpoint"},
		{"a proxy is behind", func(a *audited) {
			meta.FindStatusCondition(a.Intents[0].Status.Conditions, views.ConditionServing).Status = metav1.ConditionFalse
		}, "0", "0", unknown, "may have other certificates"},
		{"no log", func(a *audited) { a.Input.Records = nil }, "0", unknown, "0", "without the change log"},
		{"gap", func(a *audited) { a.record(views.ChainEvents, views.ChangeGap, day, "") }, "0", unknown, "0", "Gaps in the change log: 1"},
		{"restarted API server", func(a *audited) {
			a.record(views.ChainEvents, views.ChangeGap, day, "the recorder restarted and may have missed changes")
		}, "0", "0", "0", "the recorder restarted"},
		{"opening without a record", func(a *audited) {
			a.reportWeakenings(fencing.Weakening{Number: 1, Namespace: "shop"})
		}, "0", unknown, "0", "not in the change log yet: 1"},
		{"merged and delayed openings", func(a *audited) {
			a.reportWeakenings(fencing.Weakening{Number: 1, Namespace: "blog"}, fencing.Weakening{Number: 2, Namespace: "shop"}, fencing.Weakening{Number: 3, Namespace: "shop"})
			a.open("shop", "web", "").Reported.Number = 3
		}, "0", atLeastOne, "0", "not in the change log yet: 1"},
		{"forged record", func(a *audited) { a.record(views.ChainAccess, views.ChangeUnverified, day, "") }, "0", unknown, "0", "failed verification: 1"},
		{"abridged record", func(a *audited) { a.open("shop", "web", "").Reported.Incomplete = true }, "0", atLeastOne, "0", "further weakenings: 1"},
		{"delayed records", func(a *audited) { a.open("shop", "web", "").Message = "others are delayed" }, "0", atLeastOne, "0", "others are delayed"},
		{"removed records", func(a *audited) { a.open("shop", "web", "").Link.Sequence = 3 }, "0", atLeastOne, "0", "missing from the change log: 2"},
		{"removed chain", func(a *audited) {
			a.Input.Records[0].Status.Link.Heads = "access:4:" + strings.Repeat("a", 64)
		}, "0", unknown, "0", "missing from the change log: 4"},
		{"pruned records", func(a *audited) {
			a.sequences[views.ChainAccess] = 2
			a.reportWeakenings(fencing.Weakening{Number: 1, Namespace: "blog", Time: fleetTime.Add(-day)})
			a.open("shop", "web", "").Link.Pruned = 2
		}, "0", "1", "0", "since 2026-03-01 04:00:00 UTC; older records were pruned"},
		{"unreadable certificate", func(a *audited) { a.certificates.Unreadable = 2 }, "0", "0", unknown, "could not be read: 2"},
		{"omitted certificates", func(a *audited) {
			a.certificates.ExpiringFirst[0].NotAfter = clitest.Created
			a.certificates.OmittedCertificates = 5
		}, "0", "0", atLeastOne, "could not be read: 5"},
		{"unreadable plan", func(a *audited) { a.intended.Status.Certificates = nil }, "0", "0", unknown, "is not verified"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a := newAudited(t)
			tc.edit(a)
			page, text := pageOf(t, New(a.Report))
			clitest.WantText(t, text, "Public routes "+tc.public, "Weakenings "+tc.openings, "30 days "+tc.certificates, tc.text)
			if got, want := strings.Count(page, `clean" href`), strings.Count(tc.public+tc.openings+tc.certificates, "0"); got != want {
				t.Errorf("%d numbers are green, want %d", got, want)
			}
		})
	}
}

func TestWriteHTML_HostileNames(t *testing.T) {
	hostile := "\"></svg></table><script>alert(1)</script>\u202e\x1b" + strings.Repeat("W", 200)
	a := newAudited(t)
	a.addIngress("shop", hostile, views.AccessPublic, day)
	a.open("shop", hostile, hostile)
	a.record(views.ChainEvents, views.ChangeType(hostile), day, hostile)
	a.ServedError = errors.New(hostile)
	a.intended.Status.Checksum = "<script>"
	a.Intents[0].Status.Pin = &views.Pin{Value: hostile}
	other := a.Intents[0].DeepCopy()
	other.Name = hostile
	a.Intents = append(a.Intents, other)
	page, _ := pageOf(t, New(a.Report))
	savePage(t, "hostile", page)
	if strings.Contains(page, "<script") || strings.ContainsAny(page, "\u202e\x1b") {
		t.Error("the page contains markup or control characters from a name")
	}
}

// sampleFleet returns a fleet with twelve checkpoints, which was rolled back after an opening.
func sampleFleet(t *testing.T, size int) *audited {
	t.Helper()
	a := newAudited(t)
	a.addIngress("checkout", "back-office", views.AccessRestricted, 12*day)
	a.addIngress("checkout", "storefront", views.AccessPublic, 4*day)
	teams := []string{"customer-identity", "data-platform", "logistics", "marketing", "payments", "search"}
	apps := []string{"api", "docs", "kube-prometheus-stack-grafana", "oauth2-proxy", "order-events-webhook-receiver"}
	levels := []views.Access{views.AccessPublic, views.AccessAuthenticated, views.AccessRestricted}
	for i := range size - len(a.Served) {
		namespace := fmt.Sprintf("%s-review-%d", teams[i*len(teams)/size], 1000+i/len(apps))
		a.addIngress(namespace, apps[i%len(apps)], levels[i%len(levels)], time.Duration(30+i%300)*day)
	}
	a.intended.CreationTimestamp.Time = fleetTime.Add(-20 * time.Hour)
	a.Checkpoints = []source.Checkpoint{{View: a.intended}}
	for i, seconds := range []time.Duration{290000, 271000, 259000, 221507, 221504, 221498, 160321, 118040, 32400, 32398, 32391} {
		v := a.intended.DeepCopy()
		v.Name = "web-" + plan.DigestString(fmt.Sprint(i))
		v.CreationTimestamp.Time = fleetTime.Add(-seconds * time.Second)
		v.Status.Checksum = plan.DigestString(v.Name)
		v.Status.Position = views.PositionRetained
		v.Status.State = views.CheckpointSuperseded
		a.Checkpoints = append(a.Checkpoints, source.Checkpoint{View: v})
	}
	a.record(views.ChainEvents, views.ChangeTampered, 15*day, "pod proxy-0 differed from its configuration")
	for i := range size {
		a.record(views.ChainDeployments, views.ChangeDeployed, 10*day-time.Duration(i)*time.Minute, "1 route added")
	}
	a.open("checkout", "back-office", "argocd-controller")
	pin := a.intended.Name
	a.recordPin(42*time.Hour, metav1.ConditionTrue, "the fleet was paused").Message = "reason: INC-1"
	a.recordPin(40*time.Hour, metav1.ConditionFalse, "the fleet was resumed")
	a.recordPin(8*time.Hour, metav1.ConditionTrue, "the fleet was pinned to checkpoint "+pin)
	a.intended.Status.Pinned = true
	a.intended.Status.Change = "checkout/back-office"
	a.Intents[0].Status.Pin = &views.Pin{Value: pin, State: "Applied"}
	for i := range a.Intents[0].Status.Conditions {
		if c := &a.Intents[0].Status.Conditions[i]; c.Type == views.ConditionReady || c.Type == views.ConditionRendering {
			*c = metav1.Condition{Type: c.Type, Status: metav1.ConditionFalse, Reason: "Pinned"}
		}
	}
	return a
}

// With -pages, this test saves the reports so that you can open them in a browser.
func TestWriteHTML_SampleFleets(t *testing.T) {
	for _, size := range []int{3, 3000} {
		page, text := pageOf(t, New(sampleFleet(t, size).Report))
		savePage(t, fmt.Sprint(size), page)
		clitest.WantText(t, text, fmt.Sprintf("Public routes %d of %d", size/3, size), "3s later", "Recoverable Pinned",
			"Recoverable,Pinned", "All Ready proxies run it.",
			"Pinned from 2026-02-27 19:00:00 UTC to 2026-02-27 21:00:00 UTC; reason: INC-1.", "Pinned from 2026-03-01 05:00:00 UTC, with no removal")
		clitest.WantText(t, page, `<p class="change">checkout/back-office</p>`)
		if rows := strings.Count(page, "<svg"); rows != 1 {
			t.Errorf("the timeline has %d rows, want 1", rows)
		}
		if rows := strings.Count(page, "<td>Served</td>"); rows != size {
			t.Errorf("the page lists %d of %d Ingresses", rows, size)
		}
		unfolded, _, _ := strings.Cut(page, "<details>")
		clitest.WantText(t, unfolded, "Tampered", `"problem">Health</th><td>the fleet was paused; reason: INC-1`, `"notable">Health</th><td>the fleet was resumed`)
		if strings.Contains(unfolded, "1 route added") {
			t.Error("a routine record is not folded")
		}
	}
}

func TestDrawTimeline_SeparatesLabelsAndClipsPins(t *testing.T) {
	const labelWidth = 86
	checkpoints := slices.Repeat([]pageCheckpoint{{View: &views.RetainedCheckpoint{}, Stored: fleetTime}}, 20)
	at := func(hours time.Duration) time.Time { return fleetTime.Add(hours * time.Hour) }
	a := drawTimeline(checkpoints, []pinPeriod{{From: at(-9), To: at(-8)}, {From: at(-1), To: at(1)}, {From: at(2), To: at(2)}, {From: at(3)}}, at(4))
	for i, m := range a.Marks[1:] {
		if m.LabelX-a.Marks[i].LabelX < labelWidth {
			t.Errorf("label %d overlaps the next one", i)
		}
	}
	if diff := cmp.Diff([]band{{0, 450}, {900, minBandWidth}, {1350, 450}}, a.Pins); diff != "" {
		t.Errorf("pins (-want +got):\n%s", diff)
	}
}

func TestWriteHTML_PinAndPublicIngressesPrecedeDetails(t *testing.T) {
	a := newAudited(t)
	a.Intents[0].Status.Pin = &views.Pin{Value: "current", State: "Applied"}
	page, text := pageOf(t, New(a.Report))
	clitest.WantText(t, text, "The fleet is pinned to "+a.intended.Name+". All Ready proxies run it.")
	clitest.WantText(t, text, "Status: Pinned", "including certificate renewals and revocations")
	if strings.Index(page, `id="t0-public"`) > strings.Index(page, `id="t0-status"`) {
		t.Error("the public Ingresses follow the status")
	}

	meta.FindStatusCondition(a.Intents[0].Status.Conditions, views.ConditionReady).Status = metav1.ConditionFalse
	_, text = pageOf(t, New(a.Report))
	clitest.WantText(t, text, "Status: Unhealthy", "Pinned. All changes wait")
}

func TestWriteHTML_ResumeBlamesNoWriter(t *testing.T) {
	a := newAudited(t)
	for i, cause := range []views.ChangedObject{
		{Kind: fencing.KindPinned},
		{Kind: v1alpha1.KindTemplateConfig, FieldManager: "bystander"},
		{Kind: v1alpha1.KindTemplateConfig, FieldManager: "editor"},
	} {
		a.record(views.ChainDeployments, views.ChangeDeployed, day, "").Reported = &views.ReportedChange{Number: int64(i + 1), Incomplete: true, Causes: []views.ChangedObject{cause}}
	}
	_, text := pageOf(t, New(a.Report))
	clitest.WantText(t, text, "cause: resume", "(editor)")
	if strings.Contains(text, "bystander") {
		t.Error("the resume is attributed to the template's last writer")
	}
}

func TestStatus_CountsRoutesOfIntendedCheckpoint(t *testing.T) {
	a := newAudited(t)
	a.intended.Status.Routes = 9
	_, text := pageOf(t, New(a.Report))
	clitest.WantText(t, text, "routes: 9,")

	a.Intents[0].Status.Checkpoint = ""
	_, text = pageOf(t, New(a.Report))
	clitest.WantText(t, text, "routes: 8,")
}
