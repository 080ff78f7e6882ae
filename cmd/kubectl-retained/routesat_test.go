package main

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// deployAdmin records an output in which web/shop is public, and web/admin has an allow list unless it is open. The
// server sends no frames, like that of release 0.2.0.
func (l *fakeLog) deployAdmin(at int, isOpen bool, template record.TemplateKind) *views.ChangeRecord {
	flags := ",allowlist,"
	if isOpen {
		flags = ""
	}

	raw := (&record.Content{Template: template, Files: map[string][]byte{
		"maps/hosts.map": []byte("shop.example no_route\nadmin.example no_route\n"), "maps/exact.map": nil, "maps/settings.map": nil,
		"maps/sources.map": []byte("id|allow|4:00001010 pass\n"),
		"maps/prefix.map":  []byte("shop.example/ web_shop_80|web|shop|shop\nadmin.example/ web_admin_80|web|admin|admin|id|" + flags + "\n"),
	}}).Encode([16]byte{})
	content := &views.RecordedContent{Digest: record.Digest(raw), Group: fmt.Sprint(at)}
	signed := l.append(at, views.Change{Type: views.ChangeDeployed, Checksum: fmt.Sprint(at), Content: content})
	l.contents[signed.Name] = raw
	return signed
}

func (l *fakeLog) recordServing(at int, status metav1.ConditionStatus, summary string) {
	l.append(at, views.Change{Type: views.ChangeHealth, Summary: summary, Condition: &views.ChangedCondition{Type: views.ConditionServing, Status: status}})
}

func (l *fakeLog) recordGap(from, to int, summary string) {
	l.append(to, views.Change{Type: views.ChangeGap, Summary: summary, Gap: &views.Period{From: metav1.NewTime(minute(from)), To: metav1.NewTime(minute(to))}})
}

func TestRoutes_At(t *testing.T) {
	l := newFakeLog(t)
	l.deployAdmin(60, false, record.TemplateBuiltIn)
	opened := l.deployAdmin(70, true, record.TemplateBuiltIn)
	l.deployAdmin(72, false, record.TemplateBuiltIn)
	l.recordGap(74, 75, record.GapRecorderStarted)
	l.recordServing(80, metav1.ConditionFalse, "the proxies are down or outdated")
	l.recordServing(85, metav1.ConditionTrue, "")
	l.deploy(90, "burst", false)
	l.deployAdmin(91, false, record.TemplateBuiltIn)
	delete(l.contents, l.deployAdmin(95, true, record.TemplateBuiltIn).Name)
	l.deployAdmin(100, false, "")
	l.deployAdmin(105, false, record.TemplateCustom)
	l.deployAdmin(110, false, "of a later release")
	l.deployAdmin(115, false, record.TemplateBuiltIn)

	const restricted, public, unknown = "web admin edge/web Restricted admin.example", "web admin edge/web Public admin.example", "admin edge/web Unknown LibraryModified"
	for _, tc := range []struct {
		name string
		// T13:05 stands for that time on the day of the log.
		args string
		code int
		want string
	}{
		{"instant", "--at T13:05", 0, "NAMESPACE NAME FLEET ACCESS REASON HOSTS " + restricted},
		{"second of a record", "--at T13:10", 0, public},
		{"name of a record", "--at " + opened.Name, 0, public},
		{"duration", "--at 90m", 0, restricted},
		{"verified", "--at T13:05 --key KEY", 0, restricted},
		{"period", "--at T13:05 --until T13:13", 0, public},
		{"period after the opening", "--at T13:16 --until T13:19", 0, restricted},
		{"only public", "--at T13:05 --public", 0, "HOSTS web shop edge/web Public"},
		{"JSON", "--at T13:05 web/admin -o json", 0, `"access": "Restricted", "public": "False"`},
		{"host", "--at T13:05 admin.example", 0, "admin.example/ -> Service admin:80 (AllowList)"},
		{"other host", "--at T13:05 other.example", 2, "None of the 2 Ingresses"},

		{"instant in a gap", "--at T13:15", 2, "changes may be missing from 2025-03-01T13:14:00Z"},
		{"period with a gap", "--at T13:13 --until T13:19", 2, "changes may be missing from 2025-03-01T13:14:00Z"},
		{"instant after a restart", "--at T13:17", 0, restricted},
		{"outdated proxies", "--at T13:22", 2, "from 2025-03-01T13:20:00Z to 2025-03-01T13:25:00Z: the proxies are down or outdated"},
		{"period with outdated proxies", "--at T13:19 --until T13:27", 2, "the proxies are down or outdated"},
		{"updated proxies", "--at T13:27", 0, restricted},
		{"instant without content", "--at T13:30", exitError, "has no content: it had no checkpoint"},
		{"period without content", "--at T13:27 --until T13:32", 2, "lacks the configuration from 2025-03-01T13:30:00Z to 2025-03-01T13:31:00Z"},
		{"period with purged content", "--at T13:32 --until T13:37", 2, "from 2025-03-01T13:35:00Z to 2025-03-01T13:37:00Z: the content was pruned or purged"},
		{"instant before the log", "--at T11:00", exitError, "the first is at 2025-03-01T12:00:00Z"},
		{"period before the log", "--at T10:00 --until T11:00", 2, "The result is UNKNOWN"},
		{"period that begins before the log", "--at T11:00 --until T12:05", 2, "from 2025-03-01T11:00:00Z to 2025-03-01T12:00:00Z: the log begins later"},

		{"older release", "--at T13:42", 2, "do not say whether the template was a custom one"},
		{"custom template", "--at T13:47 --public", 0, unknown},
		{"later release", "--at T13:52", 0, unknown},
		{"other maps", "--at T12:05", 2, "routes may be missing"},

		{"expiry", "--at now --expires-within 1d", exitError, "the change log has no expiry dates"},
		{"files", "--at now -f log.yaml", exitError, "only the cluster has the content"},
		{"only an end", "--until now", exitError, "require --at"},
		{"reversed", "--at 1d --until 2d", exitError, "is before --at"},
		{"future", "--at 2999-01-01T00:00:00Z", exitError, "is in the future"},
		{"empty", "--at=", exitError, "--at must not be empty"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l.t = t
			l.expect("routes "+shortTime.ReplaceAllString(tc.args, " 2025-03-01$1:00Z"), tc.code, tc.want)
		})
	}
}

var shortTime = regexp.MustCompile(` (T\d\d:\d\d)`)

func TestRoutes_AtTrustsNoModifiedLog(t *testing.T) {
	const period = "routes --at 2025-03-01T13:05:00Z --until 2025-03-01T13:30:00Z"
	l := newFakeLog(t)
	closed := l.deployAdmin(60, false, record.TemplateBuiltIn)
	opened := l.deployAdmin(70, true, record.TemplateBuiltIn)
	l.deployAdmin(80, false, record.TemplateBuiltIn)

	l.contents[opened.Name] = l.contents[closed.Name]
	l.expect(period, exitError, "does not match the digest")

	l.records = slices.DeleteFunc(l.records, func(r *views.ChangeRecord) bool { return r == opened })
	l.expect(period, 2, "from 2025-03-01T13:05:00Z to 2025-03-01T13:20:00Z: the log is damaged")
	l.expect(period+" --key KEY", exitError, "failed verification")

	l.forbidden = "content"
	l.expect(period, exitError, "retained-config-reader")
}
