package main

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
)

func TestHistory_ReadsAndVerifiesTheLogsSecrets(t *testing.T) {
	l := newFakeLog(t)
	secrets := fakesecrets.New()
	stored := store.New(store.Options{Secrets: secrets, Now: time.Now})
	for _, r := range l.records {
		if err := stored.Append(t.Context(), record.FleetOf(r), store.Entry{Change: r.Status.Change}); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	for name, secret := range secrets.Snapshot() {
		if secret.Data == nil {
			continue // the PodTemplate
		}
		secret = secret.DeepCopy()
		secret.Namespace = "holdfast-log"
		secret.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Secret"))
		raw, err := json.Marshal(secret)
		if err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(dir, name+".json"), string(raw))
	}
	l.expect("history -f "+dir, 0, "a map was modified")
	l.expect("history --verify --key KEY -f "+dir, 1, "unknown key")
	write(t, l.keyFile, string(stored.Keys().PEM()))
	l.expect("history --verify --key KEY -f "+dir, 0, "head "+stored.Head(record.FleetOf(l.records[0])).String())
}

func TestDiff_ReportsASecretFileBetweenTwoMoments(t *testing.T) {
	l := newFakeLog(t)
	for i, version := range []string{"old", "new"} {
		raw := (&record.Content{Versions: map[string]string{"users": version}}).Encode([16]byte{})
		signed := l.append(57+i, views.Change{Type: views.ChangeDeployed, Content: &views.RecordedContent{Digest: record.Digest(raw)}})
		l.contents[signed.Name] = raw
	}
	l.expect("diff 2025-03-01T12:57:30Z now", 1, "* users: changed")
}
