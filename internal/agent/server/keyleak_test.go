package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-logr/logr/funcr"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// listFiles returns the permissions of every file in the sets, and the committed set's ID under
// the key "current".
func (p *pod) listFiles() map[string]string {
	p.t.Helper()
	found := make(map[string]string)
	err := filepath.WalkDir(p.layout.Sets(), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			found[path] = info.Mode().String()
		}
		return err
	})
	must(p.t, err)
	journal, err := os.ReadFile(p.layout.Journal())
	must(p.t, err)
	j, err := decodeJournal(journal)
	must(p.t, err)
	found["current"] = j.Current
	return found
}

// Whether a key is applied, rejected or reused, it may appear only in its own file, which only the
// owner can read. See haproxytech/kubernetes-ingress #787.
func TestPrivateKeys_DoNotLeak(t *testing.T) {
	t.Parallel()
	p := newStoppedPod(t)
	logs := &lockedBuffer{}
	logger := funcr.New(func(prefix, args string) { _, _ = io.WriteString(logs, prefix+args+"\n") }, funcr.Options{Verbosity: 10})
	p.logs = klog.NewContext(context.Background(), logger)
	p.startHAProxy()
	p.startAgent()

	certificate, key := p.certs.pair(t, "www.example.org")
	_, otherKey := p.certs.pair(t, "www.example.org")
	bind := output{api.ConfigPath: p.output("tls")[api.ConfigPath] +
		fmt.Sprintf("    bind 127.0.0.1:%d ssl crt certs/www.pem\n", freePort(t))}
	results := []*api.Result{
		p.mustLoad(bind.with("certs/www.pem", string(certificate)+"\n"+string(key))),
		p.apply(bind.with("certs/www.pem", string(certificate)+string(otherKey))), // mismatched key
		p.apply(bind.with("certs/www.pem", string(key))),                          // no certificate
		p.mustLoad(bind.with("certs/www.pem", string(certificate)+"\n"+string(key)).with("a.map", "a b\n")),
	}
	if results[1].OK || results[2].OK {
		t.Errorf("broken certificates were loaded: %+v", results)
	}
	info, err := os.Stat(filepath.Join(p.layout.Current(), "certs/www.pem"))
	must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("key file has mode %s", info.Mode())
	}
	for dir, want := range map[string]os.FileMode{p.layout.Dir: 0o700, p.layout.Sets(): 0o710, p.layout.Run(): 0o700, filepath.Join(p.layout.Current(), "certs"): 0o710} {
		info, err := os.Stat(dir)
		must(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %s", dir, info.Mode())
		}
	}
	state, err := json.Marshal(p.state(true))
	must(t, err)
	responses, err := json.Marshal(results)
	must(t, err)
	recorder := httptest.NewRecorder()
	promhttp.HandlerFor(p.agent.config.Registry, promhttp.HandlerOpts{}).ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	journal, err := os.ReadFile(p.layout.Journal())
	must(t, err)
	searched := map[string]string{"logs": logs.String(), "state": string(state), "results": string(responses),
		"metrics": recorder.Body.String(), "journal": string(journal), "haproxy": p.log.String()}
	for where, text := range searched {
		if text == "" {
			t.Errorf("nothing to search in %s", where)
		}
		for _, secret := range []string{keyFragment(key), keyFragment(otherKey)} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains part of a private key", where)
			}
		}
	}
}

// keyFragment returns 40 consecutive base64 characters of a PEM-encoded key.
func keyFragment(key []byte) string {
	lines := strings.Split(string(key), "\n")
	return lines[1][10:50]
}
