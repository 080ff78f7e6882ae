package server

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/go-logr/logr/funcr"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// keyFormat is an encoding of a private key.
type keyFormat struct {
	name     string
	block    func(t *testing.T) (crypto.Signer, *pem.Block)
	rejected bool // HAProxy rejects encrypted keys because it has no passphrase.
}

// encryptedKey returns a generator of PEM blocks that look like encrypted keys. The content is
// random, because HAProxy never gets as far as decrypting it.
func encryptedKey(kind string, headers map[string]string) func(*testing.T) (crypto.Signer, *pem.Block) {
	return func(t *testing.T) (crypto.Signer, *pem.Block) {
		body := make([]byte, 600)
		_, _ = rand.Read(body)
		return newKey(t), &pem.Block{Type: kind, Headers: headers, Bytes: body}
	}
}

var sharedRSAKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

func keyFormats() []keyFormat {
	encode := func(t *testing.T, kind string, key crypto.Signer, raw []byte, err error) (crypto.Signer, *pem.Block) {
		t.Helper()
		must(t, err)
		return key, &pem.Block{Type: kind, Bytes: raw}
	}
	rsaKey := func(t *testing.T) *rsa.PrivateKey {
		t.Helper()
		key, err := sharedRSAKey()
		must(t, err)
		return key
	}
	return []keyFormat{
		{"RSA, PKCS#1", func(t *testing.T) (crypto.Signer, *pem.Block) {
			key := rsaKey(t)
			return key, &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
		}, false},
		{"RSA, PKCS#8", func(t *testing.T) (crypto.Signer, *pem.Block) {
			key := rsaKey(t)
			raw, err := x509.MarshalPKCS8PrivateKey(key)
			return encode(t, "PRIVATE KEY", key, raw, err)
		}, false},
		{"EC, SEC 1", func(t *testing.T) (crypto.Signer, *pem.Block) {
			key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
			must(t, err)
			raw, err := x509.MarshalECPrivateKey(key)
			return encode(t, "EC PRIVATE KEY", key, raw, err)
		}, false},
		{"EC, PKCS#8", func(t *testing.T) (crypto.Signer, *pem.Block) {
			key := newKey(t)
			raw, err := x509.MarshalPKCS8PrivateKey(key)
			return encode(t, "PRIVATE KEY", key, raw, err)
		}, false},
		{"Ed25519", func(t *testing.T) (crypto.Signer, *pem.Block) {
			_, key, err := ed25519.GenerateKey(rand.Reader)
			must(t, err)
			raw, err := x509.MarshalPKCS8PrivateKey(key)
			return encode(t, "PRIVATE KEY", key, raw, err)
		}, false},
		{"encrypted, PKCS#8", encryptedKey("ENCRYPTED PRIVATE KEY", nil), true},
		{"encrypted, with headers", encryptedKey("RSA PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,00112233445566778899AABBCCDDEEFF"}), true},
	}
}

// keyFragments collects parts of private keys that must not leak.
type keyFragments []string

// add records the first 40 characters of every full base64 line of key, and returns key.
func (s *keyFragments) add(key string) string {
	for line := range strings.Lines(key) {
		if line = strings.TrimSpace(line); len(line) >= 40 && !strings.HasPrefix(line, "-----") && !strings.Contains(line, ": ") {
			*s = append(*s, line[:40])
		}
	}
	return key
}

// checkNotLeaked searches for the fragments in texts and in the pod's state, metrics, journal and
// set metadata.
func (s *keyFragments) checkNotLeaked(t *testing.T, p *pod, texts map[string]string) {
	t.Helper()
	for _, verify := range []bool{false, true} {
		state, err := json.Marshal(p.state(verify))
		must(t, err)
		texts[fmt.Sprint("state, verified: ", verify)] = string(state)
	}
	recorder := httptest.NewRecorder()
	promhttp.HandlerFor(p.agent.config.Registry, promhttp.HandlerOpts{}).ServeHTTP(recorder, httptest.NewRequest("GET", "/metrics", nil))
	texts["metrics"] = recorder.Body.String()
	for _, pattern := range []string{p.layout.Journal(), filepath.Join(p.layout.Sets(), "*", filestore.MetadataFile), filepath.Join(p.layout.Sets(), "*", filestore.PlanFile), filepath.Join(p.layout.Sets(), "*", filestore.NonceFile)} {
		files, err := filepath.Glob(pattern)
		must(t, err)
		for _, file := range files {
			content, err := os.ReadFile(file)
			must(t, err)
			texts[file] = string(content)
		}
	}
	if len(*s) == 0 || len(texts) < 8 {
		t.Fatalf("too little to search: %d key fragments in %d sources", len(*s), len(texts))
	}
	for where, text := range texts {
		if text == "" {
			t.Errorf("nothing to search in %s", where)
		}
		for _, secret := range *s {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains part of a private key", where)
			}
		}
	}
}

// recordingPod is a pod that records its agent's most verbose logs and all responses.
type recordingPod struct {
	*pod
	logs      *lockedBuffer
	responses strings.Builder
}

func newRecordingPod(t *testing.T) *recordingPod {
	t.Helper()
	logs := &lockedBuffer{}
	logger := funcr.New(func(prefix, args string) { _, _ = io.WriteString(logs, prefix+args+"\n") }, funcr.Options{Verbosity: 10})
	return &recordingPod{logs: logs, pod: newPod(t, func(p *pod) { p.logs = klog.NewContext(context.Background(), logger) })}
}

func (p *recordingPod) record(result *api.Result, err error) *api.Result {
	raw, jsonErr := json.Marshal(result)
	must(p.t, jsonErr)
	fmt.Fprintf(&p.responses, "%s %v\n", raw, err)
	return result
}

func (p *recordingPod) send(o output, ops ...runtimeops.Operation) *api.Result {
	p.t.Helper()
	request := p.request(o)
	request.Manifest.InPlaceOps = len(ops) > 0
	request.Manifest.Ops = ops
	result, err := p.client.Apply(p.t.Context(), p.target, request)
	must(p.t, err)
	return p.record(result, err)
}

func (p *recordingPod) recorded() map[string]string {
	return map[string]string{"logs": p.logs.String(), "responses": p.responses.String(), "haproxy": p.log.String()}
}

// A key must not leak in any format or by any path: a reload, an in-place update, a certificate
// list or a rejected request.
func TestPrivateKeys_DoNotLeakInAnyFormat(t *testing.T) {
	t.Parallel()
	p := newRecordingPod(t)
	var keys keyFragments
	send := p.send
	start := p.crtListOutput(freeport.Reserve(t), "default.example", "one.example")
	for _, path := range []string{"certs/default.example.pem", "certs/one.example.pem"} {
		keys.add(start[path][strings.Index(start[path], "-----BEGIN PRIVATE"):])
	}
	send(start)
	for _, shape := range effort.Sample(keyFormats()) {
		t.Run(shape.name, func(t *testing.T) {
			p.t = t
			signer, block := shape.block(t)
			key := keys.add(string(pem.EncodeToMemory(block)))
			_, other := p.certs.Issue("x", nil)
			keys.add(string(other))
			issued, _ := p.certs.IssueFor(signer, "x", nil)
			certificate := string(issued)
			replace := runtimeops.Operation{Kind: runtimeops.OpCertReplace, Path: "certs/one.example.pem"}
			// Depending on the format, these are applied in place, reloaded or rejected.
			send(start.with("certs/one.example.pem", key+"\n\n"+certificate), replace)
			send(start.with("certs/one.example.pem", certificate+key+string(other)), replace)
			for name, content := range map[string]string{"no certificate": key, "a mismatched key": certificate + string(other)} {
				if send(start.with("certs/one.example.pem", content), replace).OK {
					t.Errorf("a file with %s was loaded", name)
				}
			}
			send(start.with("certs/one.example.pem", certificate+key[:len(key)/2]), replace)
			if result := send(start.with("certs/one.example.pem", certificate+key)); result.OK == shape.rejected {
				t.Errorf("result.OK = %t, error: %+v", result.OK, result.Error)
			}
			send(start)
			listed := start.with("certs/new.pem", certificate+key)
			listed = listed.with("certs/list.crtlist", listed["certs/list.crtlist"]+"certs/new.pem new.example\n")
			send(listed)
			send(start)
			p.sendInvalid(start.with("certs/one.example.pem", certificate+key), key)
		})
	}
	p.t = t
	keys.checkNotLeaked(t, p.pod, p.recorded())
}

// HAProxy quotes a key that is in the wrong file in its own log. The agent must not repeat it
// anywhere.
func TestPrivateKeys_DoNotLeakFromWrongFile(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRecordingPod(t)
	start := p.crtListOutput(freeport.Reserve(t), "default.example", "one.example")
	p.send(start)
	var keys keyFragments
	for i, shape := range keyFormats()[:4] {
		_, block := shape.block(t)
		key := keys.add(string(pem.EncodeToMemory(block)))
		path := []string{api.ConfigPath, "certs/list.crtlist", "auth/ca.pem", hostsMap}[i]
		p.send(start.with(path, start[path]+key))
		p.send(start)
	}
	texts := p.recorded()
	delete(texts, "haproxy")
	keys.checkNotLeaked(t, p.pod, texts)
}

// sendInvalid sends the key in invalid requests.
func (p *recordingPod) sendInvalid(o output, key string) {
	p.t.Helper()
	request := p.request(o)
	manifest := manifestPart(p.t, request.Manifest)
	planPart := part{`form-data; name="plan"`, string(request.Plan)}
	for _, parts := range [][]part{
		{manifest, filePart("certs/one.example.pem", key)},
		{manifest, filePart("certs/none.pem", key)},
		{manifest, {`form-data; name="plan"`, key}},
		{{manifest.disposition, key}},
		{{`form-data; name="manifest`, key}},
		{manifest, planPart, filePart("certs/one.example.pem", o["certs/one.example.pem"]+"x")},
	} {
		contentType, body := encodeParts(p.t, parts...)
		status, response := p.post(contentType, body)
		fmt.Fprintf(&p.responses, "%d %s\n", status, response)
	}
	wrong := p.request(o)
	wrong.Parts["certs/one.example.pem"] = []byte(key)
	p.record(p.client.Apply(p.t.Context(), p.target, wrong))
	stale := p.request(o)
	stale.Manifest.ExpectedPrevToken.RenderSeq++
	p.record(p.client.Apply(p.t.Context(), p.target, stale))
}

// Only the owner may read a key. holdfast-auth shares the group, and must be able to reach the other files.
func TestPrivateKeys_Permissions(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("x").with("certs/a.pem", p.newPEM()))
	for path, want := range map[string]os.FileMode{".": 0o700, "sets": 0o710, "run": 0o700, "current/certs": 0o710, "current/certs/a.pem": 0o600} {
		info, err := os.Stat(filepath.Join(p.layout.Dir, path))
		must(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %s, want %s", path, info.Mode(), want)
		}
	}
}
