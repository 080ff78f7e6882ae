package main

import (
	"flag"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var update = flag.Bool("update", false, "rewrite golden files")

func TestHistory_Output(t *testing.T) {
	l := newFakeLog(t)
	for golden, command := range map[string]string{
		"table": "history",
		"patch": "history web -p --since 2025-03-01T12:10:00Z --until 2025-03-01T12:20:00Z",
	} {
		out := l.expect(command, 0, "")
		path := "testdata/history." + golden + ".golden"
		if *update {
			write(t, path, out)
		}
		if diff := cmp.Diff(read(t, path), out); diff != "" {
			t.Errorf("%s (-want +got):\n%s", command, diff)
		}
	}
	l.expect("history --since 2025-03-01T12:41:00Z --until 2025-03-01T12:42:00Z", 0, "Gap")
	l.expect("history -p", 0, "includes the earlier changes that have no content. Affected Ingresses: unknown. "+
		"The fleet's settings change, which can affect every route. Listeners and hosts: * certificate for pay.example: changed, fingerprint def53e95")
	l.expect("history --since 1h", 0, "No change records")
	l.expect("history --since Tuesday", exitError, "is invalid")
	l.expect("history none", exitError, "has no change records")
	l.expect("history --key KEY", exitError, "require --verify")
	l.expect("history --verify --head=", exitError, "must not be empty")
	l.forbidden = "content"
	l.expect("history -p", exitError, "-n edge --clusterrole=retained-config-reader")
}

func TestHistory_NamesExistingCheckpoints(t *testing.T) {
	l := newFakeLog(t)
	existing := l.checkpoints.Items[0]
	l.append(51, views.Change{Type: views.ChangeDeployed, Summary: "kept", Checksum: existing.Status.Checksum})
	l.append(52, views.Change{Type: views.ChangeDeployed, Summary: "pruned", Checksum: "0123456789abcdef"})

	l.expect("history", 0, "Deployed "+existing.Name+" kept")
	l.expect("history", 0, "Deployed checksum 01234567 pruned")
}

func TestHistory_Weakened(t *testing.T) {
	l := newFakeLog(t)
	l.append(55, views.Change{Type: views.ChangeWeakened, Reported: &views.ReportedChange{
		Time: metav1.NewTime(minute(55)), Namespace: "web", Weakened: []views.WeakenedRoute{{Name: "pay", Before: "Restricted (AllowList)", After: "Public", Reason: "SourcesWidened"}},
	}})
	l.expect("history --weakened", 0, "Ingress web/pay (client unknown): SourcesWidened Restricted (AllowList) -> Public")
	l.expect("history --weakened", 0, "Gap")
	l.expect("history --weakened --until 2025-03-01T12:36:00Z --since 2025-03-01T12:00:00Z", 0, "No change records")
	l.expect("history --verify --key KEY --head "+l.head(), 0, "access:1:")
}

func TestConfigAt_SaysThatRecordsWerePruned(t *testing.T) {
	l := newFakeLog(t)
	l.records[7].Status.Link.Pruned = 1
	l.records = l.records[1:]
	l.expect("config --at 2025-03-01T12:05:00Z", exitError, "before 2025-03-01T12:10:00Z were pruned")
}

func TestHistory_VerifyDetectsTampering(t *testing.T) {
	for name, tamper := range map[string]func(*fakeLog){
		"decoded field": func(l *fakeLog) { l.records[1].Status.Reported.Causes[0].FieldManager = "other" },
		"payload":       func(l *fakeLog) { l.records[1].Status.Envelope.Payload[20]++ },
		"removed":       func(l *fakeLog) { l.records = slices.Delete(l.records, 1, 2) },
		"truncated":     func(l *fakeLog) { l.records = l.records[:7] },
		"erased":        func(l *fakeLog) { l.records = nil },
		"another key": func(l *fakeLog) {
			l.signer = record.NewSigner([32]byte{2})
			l.deploy(55, "forged", true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newFakeLog(t)
			command := "history --verify --key KEY --head " + l.head()
			l.expect(command, 0, "head "+l.head())
			tamper(l)
			l.expect(command, 1, "")
		})
	}
}

func TestHistory_VerifiesOverlappingFiles(t *testing.T) {
	l := newFakeLog(t)
	dir := t.TempDir()
	l.save(dir)
	l.records = nil
	l.expect("history --verify --key KEY -f "+dir, 0, "verified 8 records")
	l.expect("history --verify", 2, "without --key")
}

func TestConfigAt_SelectsTheRecordOfThatMoment(t *testing.T) {
	l := newFakeLog(t)
	const at = "config --at 2025-03-01T"
	l.expect(at+"11:59:59Z", exitError, "; the first is at")
	l.expect(at+"12:10:00.4Z", 0, "backend shop")
	l.expect(at+"12:10:00Z --key KEY", 0, "backend blog")
	l.expect(at+"13:15:00+01:00 --path maps/prefix.map", 0, "pay.example/ blog")
	l.expect(at+"12:15:00Z --path ssl/a.pem", exitError, "never recorded")
	l.expect(at+"12:25:00Z", exitError, "has no content: it had no checkpoint")
	l.expect(at+"12:30:30Z", 0, "backend late")
	l.expect(at+"12:42:00Z", 0, "Warning: changes may be missing from 2025-03-01T12:40:00Z")
	l.expect("config --at now", 0, "may not be recorded yet")
	l.expect("diff "+l.records[1].Name+" now", 1, "route pay.example/ in maps/prefix.map: blog -> shop")
	l.expect("diff "+l.records[0].Name+" 1h", 0, "")
}

func TestConfigAt_NeverPrintsOtherContent(t *testing.T) {
	l := newFakeLog(t)
	const command = "config --at 2025-03-01T12:15:00Z"
	signed := l.records[1]
	l.contents[signed.Name] = l.contents[l.records[0].Name]
	l.expect(command, exitError, "verifying the content")
	signed.Status.Content = l.records[0].Status.Content
	l.expect(command+" --key KEY", exitError, "failed verification")
	delete(l.contents, signed.Name)
	l.expect(command, exitError, "has no content")
	l.expect("history -p", 0, "no diff")
	l.records = slices.Delete(l.records, 1, 2)
	l.expect(command, exitError, "is damaged")
}

func TestConfigAt_RefusesAnOutputThatWasReplacedDuringAGap(t *testing.T) {
	l := newFakeLog(t)
	l.records[7].Status.Reported.Time = metav1.NewTime(minute(42))
	l.expect("config --at 2025-03-01T12:41:00Z", 0, "backend late")
	l.expect("config --at 2025-03-01T12:43:00Z", exitError, "had already happened at 2025-03-01T12:42:00Z")
	l.expect("history --since 2025-03-01T12:41:00Z --until 2025-03-01T12:43:00Z", 0, "reported time: 2025-03-01T12:42:00Z")

	// Without a gap, a backdated report must not hide what the API server saw.
	l.records[1].Status.Reported.Time = metav1.NewTime(minute(1))
	l.expect("config --at 2025-03-01T12:05:00Z", 0, "backend shop")
}

func TestConfigAt_RefusesAPeriodWhoseRecordsWereLost(t *testing.T) {
	l := newFakeLog(t)
	gap := l.append(55, views.Change{Type: views.ChangeGap, Reason: record.ReasonRecordsLost})
	gap.Status.Link = record.NextLink(record.FleetOf(gap), views.ChainDeployments, l.records[7])
	l.expect("config --at now", exitError, "is damaged")
	l.expect("config --at 2025-03-01T12:15:00Z", 0, "backend blog")
	l.deploy(56, "next", true)
	l.expect("config --at now", 0, "backend next")
}

func TestHistory_VerifyFailsForRecordsLostSinceTheLastAudit(t *testing.T) {
	l := newFakeLog(t)
	before := l.head()
	l.append(55, views.Change{Type: views.ChangeGap, Reason: record.ReasonRecordsLost, Gap: &views.Period{To: metav1.NewTime(minute(55))}})
	l.expect("history --verify --key KEY", 1, "head "+l.head())
	l.expect("history --verify --key KEY --head "+before, 1, "records were removed")
	l.expect("history --verify --key KEY --head "+l.head(), 0, record.ReasonRecordsLost)
}

func TestConfigAt_WarnsIfNoProxyRanTheOutputYet(t *testing.T) {
	l := newFakeLog(t)
	l.records[3].Status.Outcome = views.OutcomeRefused
	l.expect("config --at 2025-03-01T12:30:30Z", 0, "was Refused, and the log does not show that a proxy ran it before 2025-03-01T12:31:00Z")
}
