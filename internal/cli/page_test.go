package cli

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

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// pageOf renders the HTML report and returns it with and without markup. It also checks that the
// page loads no resources, runs no scripts, and has accessible tables.
func pageOf(t *testing.T, s *Status) (page, text string) {
	t.Helper()
	var out, words strings.Builder
	if err := s.WriteHTML(&out, created.Add(12*time.Hour)); err != nil {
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
		if n.Type == html.ElementNode && n.DataAtom != atom.Span {
			words.WriteByte(' ')
		}
		if n.Type == html.TextNode && n.Parent.DataAtom != atom.Style {
			words.WriteString(n.Data)
		}
	}
	return out.String(), strings.Join(strings.Fields(words.String()), " ")
}

// statusFrom returns the status of the given file content, using now as the cluster's time.
func statusFrom(t *testing.T, raw []byte, now time.Time) *Status {
	t.Helper()
	in, err := (&Files{Paths: []string{"-"}, Stdin: strings.NewReader(string(raw))}).Read()
	if err != nil {
		t.Fatal(err)
	}
	in.now = now
	report, err := Verify(in)
	if err != nil {
		t.Fatal(err)
	}
	return NewStatus(report)
}

func TestWriteHTML_Content(t *testing.T) {
	tests := []struct {
		name     string
		edit     func(e *fixture)
		wantText []string
	}{
		{"healthy fleet", func(*fixture) {}, []string{
			"edge/web: fleet status", "Ready: True", "Recoverable: True", "proxies 1 of 1 ready", "2026-03-01 12:00:00 UTC",
			"Newest: Verified", "Predecessor: Verified", "acknowledged by pod proxy-0", "7 auxiliary files, all verified",
			"maps/hosts.map changed, rows added: 1, removed: 1",
		}},
		{"rendering fails and the checkpoint is damaged", func(e *fixture) {
			e.freeze("unexpected {{end}}")
			for _, m := range e.maps {
				m.Spec.Entries += "x"
			}
		}, []string{
			"Recoverable: False", "Rendering: False for 10m", "2026-03-01 12:50:00 UTC RenderFailed unexpected {{end}}",
			"Newest: Damaged", "2 not verified", "hosts.map Map Damaged: checksum: does not have the expected value",
		}},
		{"an export without Leases", func(e *fixture) {
			e.leader = nil
			e.retained = nil
			e.report = nil
		}, []string{"Recoverable: Unknown", "why NotGiven"}},
		{"nothing was ever retained", func(e *fixture) {
			*e = fixture{template: e.template, leader: e.leader}
		}, []string{"No checkpoints are stored."}},
		{"markup in messages is escaped", func(e *fixture) {
			e.freeze("<script>alert(1)</script>")
			holder := `"><img src=x>`
			e.leader.Spec.HolderIdentity = &holder
			e.report.Holder = holder
		}, []string{"RenderFailed <script>alert(1)</script>", `leader "><img src=x>`}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFleet(t)
			tc.edit(e)
			_, text := pageOf(t, statusFrom(t, e.yaml(t), time.Time{}))
			for _, want := range tc.wantText {
				if !strings.Contains(text, want) {
					t.Errorf("%q is not on the page:\n%s", want, text)
				}
			}
		})
	}
}

func TestWriteHTML_ListsTemplatesInOtherNamespaces(t *testing.T) {
	s := statusFrom(t, nil, time.Time{})
	s.report.otherTemplates = []string{"edge/web (-n edge)"}
	if _, text := pageOf(t, s); !strings.Contains(text, "nothing is retained. Templates in other namespaces: edge/web (-n edge).") {
		t.Error(text)
	}
}

// The timeline merges the change log, conditions and Events, newest first.
func TestWriteHTML_Timeline(t *testing.T) {
	e := newFleet(t)
	e.freeze("unexpected {{end}}")
	for name, about := range map[string]string{"ours": v1alpha1.KindTemplateConfig, "another": inventory.KindPod} {
		e.others = append(e.others, &corev1.Event{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindEvent}, ObjectMeta: e.meta(name, name),
			InvolvedObject: corev1.ObjectReference{Kind: about, Name: templateName},
			Type:           corev1.EventTypeWarning, Reason: "CheckpointDamaged", Message: name, FirstTimestamp: metav1.NewTime(created.Add(62 * time.Minute)),
		})
	}
	s := statusFrom(t, e.yaml(t), time.Time{})
	at := func(minutes int) metav1.MicroTime {
		return metav1.NewMicroTime(created.Add(time.Duration(minutes) * time.Minute))
	}
	for _, change := range []views.Change{
		{Type: views.ChangeDeployed, Time: at(40), Summary: "1 route changed", Content: &views.RecordedContent{Checksum: e.newest.Spec.Checksum}},
		{Type: views.ChangeTampered, Time: at(61), Summary: "a map was modified", Object: &views.ChangedObject{Kind: "HAProxyMapFile", Name: "m", FieldManager: "intruder"}},
	} {
		change.Template.Name = templateName
		for _, in := range []string{namespace, "another"} {
			s.report.input.records = append(s.report.input.records, &views.ChangeRecord{
				ObjectMeta: metav1.ObjectMeta{Namespace: in}, Status: views.ChangeRecordStatus{Change: change, Link: views.ChainLink{Namespace: in}},
			})
		}
	}
	_, text := pageOf(t, s)
	want := "Details 2026-03-01 13:02:00 UTC CheckpointDamaged ours" +
		" 2026-03-01 13:01:00 UTC Tampered a map was modified; object: HAProxyMapFile m (intruder)" +
		" 2026-03-01 12:50:00 UTC RenderFailed unexpected {{end}}" +
		" 2026-03-01 12:40:00 UTC Deployed 1 route changed" +
		" 2026-03-01 12:00:00 UTC Checkpoint " + e.predecessor.Spec.Checksum[:8] + " was stored Checkpoints"
	if !strings.Contains(text, want) {
		t.Errorf("the page lacks\n%s\nin\n%s", want, text)
	}
}

// The page must never show file content or the digest of a single file, even for a damaged
// checkpoint. A digest would let a reader confirm a guess at a short secret.
func TestWriteHTML_HidesContentAndFileDigests(t *testing.T) {
	files, err := filepath.Glob("../convert/testdata/exports/*")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	damaged := newFixture(t)
	for _, secret := range damaged.secrets {
		for key := range secret.Data {
			secret.Data[key] = append(secret.Data[key], 'x')
		}
	}
	inputs := map[string][]byte{"healthy": newFixture(t).yaml(t), "damaged Secrets": damaged.yaml(t)}
	for _, file := range files {
		inputs[filepath.Base(file)], err = os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, raw := range inputs {
		s := statusFrom(t, raw, time.Time{})
		page, _ := pageOf(t, s)
		for i := range s.report.Checkpoints {
			v := s.report.Checkpoints[i].View
			page = strings.NewReplacer(v.Name, "", v.Status.StoredName, "", v.Status.Evidence+"<", "", v.Status.Configuration.SHA256+"<", "").Replace(page)
		}
		if found := regexp.MustCompile(`[0-9a-f]{24,}`).FindAllString(page, -1); found != nil {
			t.Errorf("%s: the page shows digests: %v", name, found)
		}
		for _, secret := range []string{keyBytes, configBytes, "PRIVATE KEY", "BEGIN CERT", "Y2xpZW50cw"} {
			if strings.Contains(page, secret) {
				t.Errorf("%s: the page shows %s", name, secret)
			}
		}
	}
}

func TestWriteHTML_FrozenFleetIsNotGreen(t *testing.T) {
	e := newFleet(t)
	e.freeze("a typo")
	page, text := pageOf(t, statusFrom(t, e.yaml(t), time.Time{}))
	wantText(t, text, "Recoverable: True")
	wantText(t, page, `<div class="answer Unhealthy">`, ".Unhealthy, .False, .Damaged { --state: var(--bad); }")
}
