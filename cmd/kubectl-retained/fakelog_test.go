package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// fakeLog is a cluster with the healthy test data, whose aggregated API serves only the change log
// and attestations.
type fakeLog struct {
	t            *testing.T
	url, keyFile string
	signer       *record.Signer
	records      []*views.ChangeRecord
	contents     map[string][]byte
	checkpoints  views.RetainedCheckpointList
	// forbidden is the resource or subresource that the user may not read.
	forbidden string
	// ignoresTime makes the server send the whole log, whatever the field selector asks for.
	ignoresTime               bool
	sentRecords, sentContents atomic.Int32
	// editAttestation is applied to each attestation before it is signed.
	editAttestation func(*record.Attestation)
}

// minute returns the time of a record in the fake log.
func minute(n int) time.Time { return time.Date(2025, 3, 1, 12, n, 0, 5e8, time.UTC) }

func newFakeLog(t *testing.T) *fakeLog {
	t.Helper()
	l := &fakeLog{t: t, signer: record.NewSigner([32]byte{1}), contents: map[string][]byte{}, keyFile: filepath.Join(t.TempDir(), "key")}
	write(t, l.keyFile, string(l.signer.Keys().PEM()))
	_, list, _ := runPlugin(t, "", "kubectl-retained", "verify", "-f", testdataDir+"healthy.yaml", "-o", "json")
	if err := json.Unmarshal([]byte(list), &l.checkpoints); err != nil {
		t.Fatal(err)
	}
	isIntent := func(v views.RetainedCheckpoint) bool { return v.Kind == "DeploymentIntent" }
	l.checkpoints.Items = slices.DeleteFunc(l.checkpoints.Items, isIntent)
	l.deploy(0, "shop", true)
	l.deploy(10, "blog", true)
	l.deploy(20, "brief", false)
	l.deploy(30, "late", false)
	l.deploy(31, "late", true)
	l.append(35, views.Change{Type: views.ChangeTampered, Summary: "a map was modified", Object: &views.ChangedObject{Kind: "HAProxyMapFile", Name: "m", FieldManager: "\x1b[2Jintruder"}})
	l.append(45, views.Change{Type: views.ChangeGap, Summary: "nothing was recorded", Gap: &views.Period{From: metav1.NewTime(minute(40)), To: metav1.NewTime(minute(45))}})
	l.deploy(50, "shop", true)
	stored := storedObjects(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.serve(w, r, stored) }))
	t.Cleanup(server.Close)
	l.url = server.URL
	return l
}

// deploy records that pay.example leads to a backend.
func (l *fakeLog) deploy(at int, backend string, withContent bool) {
	change := views.Change{
		Type: views.ChangeDeployed, Summary: "1 route changed", Checksum: record.Digest([]byte(backend)), Outcome: views.OutcomeRetained,
		Reported: &views.ReportedChange{Time: metav1.NewTime(minute(at)), Causes: []views.ChangedObject{{Kind: "Ingress", Namespace: "web", Name: "pay", FieldManager: "argocd"}}},
	}
	content := record.Content{
		Checksum:     change.Checksum,
		Files:        map[string][]byte{plan.ConfigPath: []byte("backend " + backend + "\n"), "maps/prefix.map": []byte("pay.example/ " + backend + "\n")},
		Routes:       []contents.Route{{Map: "maps/prefix.map", Key: "pay.example/", Backend: backend}},
		Certificates: map[string]string{"pay.example": change.Checksum},
	}
	raw := content.Encode([16]byte{})
	if withContent {
		change.Content = &views.RecordedContent{Checksum: change.Checksum, Digest: record.Digest(raw)}
	} else {
		change.Outcome = views.OutcomeAcknowledged
		change.NoContent = "it had no checkpoint"
	}
	l.contents[l.append(at, change).Name] = raw
}

func (l *fakeLog) append(at int, change views.Change) *views.ChangeRecord {
	change.Time = metav1.NewMicroTime(minute(at))
	change.Template.Name = "web"
	chain := record.ChainOf(&change)
	var last *views.ChangeRecord
	for _, r := range l.records {
		if r.Status.Link.Chain == chain {
			last = r
		}
	}
	signed, err := l.signer.Sign(change, record.NextLink(record.Fleet{Namespace: "edge", NamespaceUID: "uid", Template: "web"}, chain, last))
	if err != nil {
		l.t.Fatal(err)
	}
	l.records = append(l.records, signed)
	return signed
}

func (l *fakeLog) head() string {
	return record.Verify(l.signer.Keys(), l.records, nil).Head.String()
}

func (l *fakeLog) serve(w http.ResponseWriter, r *http.Request, stored http.Handler) {
	name := path.Base(path.Dir(r.URL.Path))
	var err error
	switch last := path.Base(r.URL.Path); {
	case last == l.forbidden, name == l.forbidden:
		w.WriteHeader(http.StatusForbidden)
	case last == "changerecords":
		err = l.serveRecords(w, r)
	case last == "content" && l.contents[name] == nil:
		w.WriteHeader(http.StatusNotFound)
	case last == "content":
		l.sentContents.Add(1)
		_, err = w.Write(l.contents[name])
	case last == "publickey":
		_, err = w.Write(l.signer.Keys().PEM())
	case last == "attestation":
		_, err = w.Write(l.attest(name, r.URL.Query().Get("subject")))
	default:
		stored.ServeHTTP(w, r)
	}
	if err != nil {
		l.t.Error(err)
	}
}

func (l *fakeLog) serveRecords(w http.ResponseWriter, r *http.Request) error {
	since, _ := fields.ParseSelectorOrDie(r.URL.Query().Get("fieldSelector")).RequiresExactMatch(views.FieldTime)
	if l.ignoresTime {
		since = ""
	}

	selected := slices.DeleteFunc(slices.Clone(l.records), func(r *views.ChangeRecord) bool { return views.Since(r.Status.Time.Time) < since })
	l.sentRecords.Add(int32(len(selected)))
	return json.NewEncoder(w).Encode(map[string]any{"items": selected})
}

func (l *fakeLog) attest(name, subject string) []byte {
	var a *record.Attestation
	for i := range l.checkpoints.Items {
		if v := &l.checkpoints.Items[i]; v.Name == name {
			a = record.AttestationOf(v, subject, time.Now())
		}
	}
	if l.editAttestation != nil {
		l.editAttestation(a)
	}
	envelope, err := l.signer.Attest(a)
	if err != nil {
		l.t.Error(err)
	}
	raw, err := json.MarshalIndent(envelope, "", "  ")
	if err != nil {
		l.t.Error(err)
	}
	return append(raw, '\n')
}

// expect runs a command against the cluster, with KEY replaced by the key file. It checks the exit
// code and that the messages or output contain want, and returns the output.
func (l *fakeLog) expect(command string, wantCode int, want string) string {
	l.t.Helper()
	args := strings.Fields(fmt.Sprintf("kubectl-retained %s -n edge --server %s", strings.ReplaceAll(command, "KEY", l.keyFile), l.url))
	code, out, errOut := runPlugin(l.t, "", args...)
	if code != wantCode || !strings.Contains(strings.Join(strings.Fields(errOut+out), " "), want) {
		l.t.Errorf("%s: exit code %d, want %d and %q in:\n%s%s", command, code, wantCode, want, errOut, out)
	}
	return out
}

// save writes the records to two overlapping files in a directory.
func (l *fakeLog) save(dir string) {
	write(l.t, filepath.Join(dir, "old.json"), l.expect("history -o json --until 2025-03-01T12:30:00Z", 0, ""))
	write(l.t, filepath.Join(dir, "new.json"), l.expect("history -o json --since 2025-03-01T12:10:00Z", 0, ""))
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
