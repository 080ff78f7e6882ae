package status

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// pageOf renders the HTML report and returns it with and without markup. It also checks that the
// page loads no resources, runs no scripts, and has accessible tables and working links.
func pageOf(t *testing.T, s *Status) (page, text string) {
	t.Helper()
	var out, words strings.Builder
	if err := s.WriteHTML(&out, clitest.Created.Add(12*time.Hour)); err != nil {
		t.Fatal(err)
	}
	root, err := html.Parse(strings.NewReader(out.String()))
	if err != nil {
		t.Fatal(err)
	}
	for n := range root.Descendants() {
		switch n.DataAtom {
		case atom.Script, atom.Link, atom.Img, atom.Iframe:
			t.Errorf("page contains a forbidden <%s> element", n.Data)
		case atom.Table:
			if first := n.FirstChild.NextSibling; first == nil || first.DataAtom != atom.Caption {
				t.Error("a table has no caption")
			}
		case atom.Th:
			if !slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == "scope" }) {
				t.Errorf("a header has no scope: %s", n.FirstChild.Data)
			}
		}
		for _, a := range n.Attr {
			if a.Key == "href" && strings.Count(out.String(), ` id="`+strings.TrimPrefix(a.Val, "#")+`"`) != 1 {
				t.Errorf("the link %q has no unique target on the page", a.Val)
			}
		}
		if n.Type == html.ElementNode && n.DataAtom != atom.Span {
			words.WriteByte(' ')
		}
		if n.Type == html.TextNode && n.Parent.DataAtom != atom.Style {
			words.WriteString(n.Data)
		}
	}
	return out.String(), strings.Join(strings.Fields(words.String()), " ")
}

func TestWriteHTML_Content(t *testing.T) {
	tests := []struct {
		name     string
		edit     func(e *fleet)
		wantText []string
	}{
		{"healthy fleet", func(*fleet) {}, []string{
			"edge/web: fleet report", "Ready: True", "Recoverable: True", "proxies 1 of 1 ready", "2026-03-01 12:00:00 UTC",
			": Recoverable", ": Superseded", "acknowledged by pod proxy-0", "7 auxiliary files, all verified",
			"maps/hosts.map changed, rows added: 1, removed: 1",
		}},
		{"rendering fails and the checkpoint is damaged", func(e *fleet) {
			e.freeze("unexpected {{end}}")
			e.damageMaps()
		}, []string{
			"Recoverable: False", "Rendering: False for 10m", "2026-03-01 12:50:00 UTC RenderFailed unexpected {{end}}",
			checkpoint.ViewName(clitest.New(t).Newest.Name) + ": Damaged", "2 not verified", "hosts.map Map Damaged: checksum: does not have the expected value",
		}},
		{"an export without Leases", func(e *fleet) {
			e.Leader = nil
			e.Retained = nil
			e.LeaderReport = nil
		}, []string{"Recoverable: Unknown", "why NotGiven"}},
		{"nothing was ever retained", func(e *fleet) {
			e.Fixture = &clitest.Fixture{Template: e.Template, Leader: e.Leader}
		}, []string{"No checkpoints are stored."}},
		{"markup in messages is escaped", func(e *fleet) {
			e.freeze("<script>alert(1)</script>")
			holder := `"><img src=x>`
			e.Leader.Spec.HolderIdentity = &holder
			e.LeaderReport.Holder = holder
		}, []string{"RenderFailed <script>alert(1)</script>", `leader "><img src=x>`}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFleet(t)
			tc.edit(e)
			_, text := pageOf(t, New(e.Report(t)))
			clitest.WantText(t, text, tc.wantText...)
		})
	}
}

func TestWriteHTML_ListsTemplatesInOtherNamespaces(t *testing.T) {
	s := New(clitest.VerifyBytes(t, nil))
	s.otherTemplates = []string{"edge/web (-n edge)"}
	if _, text := pageOf(t, s); !strings.Contains(text, "This namespace has no fleet. Templates in other namespaces: edge/web (-n edge).") {
		t.Error(text)
	}
}

// The history merges the change log, conditions and Events, newest first, and folds routine entries.
func TestWriteHTML_History(t *testing.T) {
	e := newFleet(t)
	e.freeze("unexpected {{end}}")
	for name, about := range map[string]string{"ours": v1alpha1.KindTemplateConfig, "another": inventory.KindPod} {
		e.Others = append(e.Others, &corev1.Event{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindEvent}, ObjectMeta: e.Meta(name, name),
			InvolvedObject: corev1.ObjectReference{Kind: about, Name: clitest.TemplateName},
			Type:           corev1.EventTypeWarning, Reason: "CheckpointDamaged", Message: name, FirstTimestamp: metav1.NewTime(clitest.Created.Add(62 * time.Minute)),
		})
	}
	s := New(e.Report(t))
	at := func(minutes int) metav1.MicroTime {
		return metav1.NewMicroTime(clitest.Created.Add(time.Duration(minutes) * time.Minute))
	}
	for _, change := range []views.Change{
		{Type: views.ChangeDeployed, Time: at(40), Summary: "1 route changed", Content: &views.RecordedContent{Checksum: e.Newest.Spec.Checksum}},
		{Type: views.ChangeTampered, Time: at(61), Summary: "a map was modified", Object: &views.ChangedObject{Kind: "HAProxyMapFile", Name: "m", FieldManager: "intruder"}},
	} {
		change.Template.Name = clitest.TemplateName
		for _, in := range []string{clitest.Namespace, "another"} {
			s.Report.Input.Records = append(s.Report.Input.Records, &views.ChangeRecord{
				ObjectMeta: metav1.ObjectMeta{Namespace: in}, Status: views.ChangeRecordStatus{Change: change, Link: views.ChainLink{Namespace: in}},
			})
		}
	}
	_, text := pageOf(t, s)
	want := "Details 2026-03-01 13:02:00 UTC CheckpointDamaged ours" +
		" 2026-03-01 13:01:00 UTC Tampered a map was modified; object: HAProxyMapFile m (intruder)" +
		" 2026-03-01 12:50:00 UTC RenderFailed unexpected {{end}}" +
		" Routine entries: 2 The newest 2 of 2. Time Event Details" +
		" 2026-03-01 12:40:00 UTC Deployed 1 route changed" +
		" 2026-03-01 12:00:00 UTC Checkpoint " + checkpoint.ViewName(e.Predecessor.Name) + " was stored Checkpoints"
	if !strings.Contains(text, want) {
		t.Errorf("the page lacks\n%s\nin\n%s", want, text)
	}
}

// The page must never show file content or the digest of a single file, even for a damaged
// checkpoint. A digest would let a reader confirm a guess at a short secret.
func TestWriteHTML_HidesContentAndFileDigests(t *testing.T) {
	files, err := filepath.Glob("../../../stored/convert/testdata/exports/*")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	damaged := clitest.New(t)
	for _, secret := range damaged.Secrets {
		for key := range secret.Data {
			secret.Data[key] = append(secret.Data[key], 'x')
		}
	}
	inputs := map[string][]byte{"healthy": clitest.New(t).YAML(t), "damaged Secrets": damaged.YAML(t)}
	for _, file := range files {
		inputs[filepath.Base(file)], err = os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, raw := range inputs {
		s := New(clitest.VerifyBytes(t, raw))
		page, _ := pageOf(t, s)
		for i := range s.Report.Checkpoints {
			v := s.Report.Checkpoints[i].View
			page = strings.NewReplacer(v.Name, "", v.Status.StoredName, "", v.Status.Evidence+"<", "", v.Status.Configuration.SHA256+"<", "").Replace(page)
		}
		if found := regexp.MustCompile(`[0-9a-f]{24,}`).FindAllString(page, -1); found != nil {
			t.Errorf("%s: the page shows digests: %v", name, found)
		}
		for _, secret := range []string{clitest.KeyBytes, clitest.ConfigBytes, "PRIVATE KEY", "BEGIN CERT", "Y2xpZW50cw"} {
			if strings.Contains(page, secret) {
				t.Errorf("%s: the page shows %s", name, secret)
			}
		}
	}
}

func TestWriteHTML_FrozenFleetIsNotGreen(t *testing.T) {
	e := newFleet(t)
	e.freeze("a typo")
	page, text := pageOf(t, New(e.Report(t)))
	clitest.WantText(t, text, "Recoverable: True")
	clitest.WantText(t, page, `<div class="answer Unhealthy">`, ".Unhealthy, .False, .Damaged, .Unrecoverable { --state: var(--bad); }")
}

func TestWriteHTML_ListsEachCanaryOnce(t *testing.T) {
	e := newFleet(t)
	check := func(entries ...string) {
		t.Helper()
		_, text := pageOf(t, New(e.Report(t)))
		for _, entry := range entries {
			if n := strings.Count(text, entry); n != 1 {
				t.Errorf("the page has %q %d times, want once:\n%s", entry, n, text)
			}
		}
	}
	e.rejectCanary()
	check("CanaryFailed " + rejection)
	e.startCanary()
	check("canary Running", "CanaryFailed "+rejection, "Canary Generation 3 is being tested on pod proxy-0")
}

// See kubernetes-retired/service-catalog#711.
func TestWriteHTML_ShowsRepairedTamperingOrSaysItCannot(t *testing.T) {
	for _, tc := range []struct {
		name   string
		denied []string
		want   []string
	}{
		{"auditor", clitest.DeniedToAuditor, []string{"Recoverable: True", "CheckpointRepaired the map was edited"}},
		{"viewer", clitest.DeniedToViewer, []string{"Recoverable: True", "Incomplete", "no permission to read events", "requires permission to read the stored objects"}},
		{"viewer who can read events", []string{"haproxycfgs"}, []string{"CheckpointRepaired the map was edited"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			s := e.WithAPI(t)
			s.Objects = append(s.Objects, &corev1.Event{
				TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindEvent}, ObjectMeta: e.Meta("repair", "repair"),
				InvolvedObject: corev1.ObjectReference{Kind: v1alpha1.KindTemplateConfig, Name: clitest.TemplateName},
				Reason:         "CheckpointRepaired", Message: "the map was edited", FirstTimestamp: clitest.Created,
			})
			status, _ := statusOf(t, clitest.ClusterAs(t, s, clitest.Namespace, tc.denied, nil))
			_, page := pageOf(t, status)
			clitest.WantText(t, page, tc.want...)
		})
	}
}

func TestWriteHTML_MergesOnlyEntriesWithinAMinute(t *testing.T) {
	e := newFleet(t)
	for name, after := range map[string]time.Duration{"first": 5 * time.Hour, "duplicate": 5*time.Hour + time.Second, "recurrence": 6 * time.Hour} {
		e.Others = append(e.Others, &corev1.Event{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindEvent}, ObjectMeta: e.Meta(name, name),
			InvolvedObject: corev1.ObjectReference{Kind: v1alpha1.KindTemplateConfig, Name: clitest.TemplateName},
			Type:           corev1.EventTypeWarning, Reason: "CheckpointDamaged", Message: "same text", FirstTimestamp: metav1.NewTime(clitest.Created.Add(after)),
		})
	}
	_, text := pageOf(t, New(e.Report(t)))
	if got := strings.Count(text, "CheckpointDamaged same text"); got != 2 {
		t.Errorf("the history has %d entries, want 2:\n%s", got, text)
	}
}
