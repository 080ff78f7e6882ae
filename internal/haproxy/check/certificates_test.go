package check

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const crtList = "files/list.txt"

// site holds the files of an output by path.
type site map[string]string

// newSite returns a site with a crt-list of three certificates.
func newSite(a, b, c string) site {
	return site{
		plan.ConfigPath: listener + "  bind :8443 ssl crt-list " + crtList + " alpn h2,http/1.1 strict-sni\nbackend b\n  server s 127.0.0.1:1\n",
		crtList:         "ssl/a.pem a.example\nssl/b.pem b.example\nssl/c.pem *.c.example !x.c.example\n",
		"ssl/a.pem":     a, "ssl/b.pem": b, "ssl/c.pem": c,
		"maps/hosts.map": "a b\n",
	}
}

func (s site) with(path, content string) site {
	s = maps.Clone(s)
	s[path] = content
	return s
}

func (s site) add(path, text string) site { return s.with(path, s[path]+text) }

func (s site) replace(path, old, text string) site {
	return s.with(path, strings.Replace(s[path], old, text, 1))
}

func (s site) global(line string) site {
	return s.replace(plan.ConfigPath, "global\n", "global\n  "+line+"\n")
}

func (s site) bind(options string) site {
	return s.replace(plan.ConfigPath, " strict-sni", " strict-sni "+options)
}

func (s site) output() *checkpoint.Output {
	o := output(s[plan.ConfigPath])
	o.Plan = &plan.Plan{SchemaVersion: plan.SchemaVersion, Sections: []plan.Section{{Kind: plan.SectionCore}}}
	for line := range strings.Lines(s[plan.ConfigPath]) {
		if name, ok := strings.CutPrefix(line, "backend "); ok {
			o.Plan.Sections = append(o.Plan.Sections, plan.Section{Kind: plan.SectionBackend, Name: strings.TrimSpace(name)})
		}
		o.Plan.Sections[len(o.Plan.Sections)-1].Length += int64(len(line))
	}
	for _, path := range slices.Sorted(maps.Keys(s)) {
		a := file(path, s[path])
		if strings.HasPrefix(path, "maps/") {
			a.Family = checkpoint.Map
		}
		if path != plan.ConfigPath {
			o.Artifacts = append(o.Artifacts, a)
			o.Plan.Files = append(o.Plan.Files, plan.File{Path: path, Kind: a.Family.FileKind(), Digest: plan.Digest(a.Content)})
		}
	}
	return o
}

func TestCRTLists_SkipOnlyLinesThatAChangeCannotAffect(t *testing.T) {
	base := newSite("A", "B", "C")
	verifying := base.replace(crtList, "b.example", "[verify optional ca-file ca/b.crt crl-file ca/b.crl] b.example").with("ca/b.crt", "1").with("ca/b.crl", "1")
	const config, all = plan.ConfigPath, "all"
	tests := []struct {
		name string
		// before defaults to base. If after is nil, it equals before.
		before, after site
		// want has the certificate files that HAProxy gets.
		want string
	}{
		{name: "nothing changed", after: base, want: "a"},
		{name: "renewal", after: base.with("ssl/c.pem", "C2"), want: "a c"},
		{name: "unchanged client CA", before: verifying, want: "a"},
		{name: "client CA of a line", before: verifying, after: verifying.with("ca/b.crt", "2"), want: "a b"},
		{name: "revocation list of a line", before: verifying, after: verifying.with("ca/b.crl", "2"), want: "a b"},
		{name: "new host", after: base.replace(crtList, "b.example", "b.example d.example"), want: "a b"},
		{name: "new application", after: base.with("ssl/d.pem", "D").add(crtList, "ssl/d.pem d.example\n").
			add("maps/hosts.map", "d d\n").add(config, "backend d\n  timeout server 2s\n  server s 127.0.0.1:2 ssl verify none\n"), want: "a d"},
		{name: "another default certificate", after: base.replace(crtList, "ssl/a.pem a.example\n", "").add(crtList, "ssl/a.pem a.example\n"), want: "b"},
		{name: "comment before the default certificate", after: base.with(crtList, "# list\n\n"+base[crtList]), want: "a"},
		{name: "names that a tenant chooses", want: "a", after: base.add(config, "backend ocsp_list.txt\n  cookie b.pem insert attr Path=/"+crtList+
			"\n  dynamic-cookie-key k\n  server list.txt 127.0.0.1:2\n  server ocsp 127.0.0.1:3\n  default-server ssl verify none sni str(list.txt)\n")},
		{name: "host that resembles a setting", before: base.replace(config, "backend b\n", "  acl h hdr(host) ocsp.example\nbackend b\n"), want: "a"},
		{name: "certificate that a server uses", before: base.add(config, "  server t 127.0.0.1:2 ssl crt ./ssl/b.pem\n"), want: "a b"},
		{name: "certificate that a converter uses", before: base.add(config, `  acl ok str(x),jwt_verify(alg,"ssl/c.pem") 1`+"\n"), want: "a c"},

		{name: "global setting", after: base.global("ssl-security-level 3"), want: all},
		{name: "global setting after a backend", after: base.add(config, "'global'\n  ssl-security-level 3\n"), want: all},
		{name: "bind setting", after: base.bind("curves X25519"), want: all},
		{name: "bind line that a backend hid", before: base.replace(config, "  bind :8443", "backend x\n  bind :8443"), after: base, want: all},
		{name: "CA file", before: base.bind("ca-file files/ca").with("files/ca", "1"), after: base.bind("ca-file files/ca").with("files/ca", "2"), want: all},
		{name: "listed certificate as CA", before: base.bind("ca-file ssl/a.pem"), after: base.bind("ca-file ssl/a.pem").with("ssl/a.pem", "A2"), want: all},
		{name: "companion file", after: base.with("ssl/b.pem.issuer", "I"), want: all},
		{name: "listed companion file", before: base.with("ssl/b.pem.key", "K").add(crtList, "ssl/b.pem.key\n"), want: all},
		{name: "line of another crt-list", before: base.bind("crt-list files/2").with("files/2", "ssl/a.pem\n"),
			after: base.bind("crt-list files/2").with("files/2", "ssl/a.pem\nssl/b.pem b.example\n"), want: "a b"},
		{name: "options", after: base.add(crtList, "ssl/a.pem [ocsp-update on] d.example\n"), want: all},
		{name: "default filter", after: base.add(crtList, "ssl/a.pem *\n"), want: all},
		{name: "no final newline", after: base.with(crtList, strings.TrimSpace(base[crtList])), want: all},
		{name: "bundle", after: base.add(crtList, "ssl/d.pem\n"), want: all},
		{name: "directory", before: base.bind("crt ./ssl/"), want: all},
		{name: "directory in a backend", after: base.add(config, "  server t 127.0.0.1:2 ssl ca-file ssl\n"), want: all},
		{name: "crt-list as patterns", after: base.add(config, "  acl x path -m reg -f "+crtList+"\n"), want: all},
		{name: "base directory", before: base.global("crt-base files"), want: all},
		{name: "OCSP updates", before: base.global("ocsp-update.mode on"), want: all},
		{name: "generated certificates", before: base.bind("generate-certificates"), want: all},
		{name: "map as TLS setting", before: base.global("ssl-dh-param-file maps/hosts.map"), want: all},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.before == nil {
				tc.before = base
			}
			if tc.after == nil {
				tc.after = tc.before
			}
			accepted, ok := parseCRTLists(tc.before.output(), nil)
			if !ok {
				accepted = &crtLists{}
			}
			checked := tc.after.output()
			if lists, ok := parseCRTLists(checked, accepted.byKey); ok {
				checked, _ = lists.without(lists.sharedWith(accepted))
				afterStandby, _ := lists.without(lists.sharedWith(accepted.onlyDigests()))
				if diff := cmp.Diff(checked.Artifacts, afterStandby.Artifacts); diff != "" {
					t.Errorf("checked files (-after an output +after its digests):\n%s", diff)
				}
			}
			if got, want := strings.HasSuffix(string(checked.Configuration), skipSystemCAs), tc.want != all; got != want {
				t.Errorf("skips the system's CAs = %t, want %t", got, want)
			}
			if tc.want == all {
				if diff := cmp.Diff(tc.after.output().Artifacts, checked.Artifacts); diff != "" {
					t.Errorf("checked files (-want +got):\n%s", diff)
				}
				return
			}
			var got []string
			for _, a := range checked.Artifacts {
				if name, ok := strings.CutPrefix(a.RuntimePath, "ssl/"); ok {
					got = append(got, strings.TrimSuffix(name, ".pem"))
				}
			}
			if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
				t.Errorf("checked certificates (-want +got):\n%s", diff)
			}
		})
	}
}

func curveKey(t *testing.T, curve elliptic.Curve) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// Whether HAProxy rejects a case can depend on its version and on OpenSSL's, so the full check
// provides the expected result.
func TestCheck_SkippingCertificatesAgreesWithFullCheck(t *testing.T) {
	t.Setenv("GODEBUG", "rsa1024min=0")
	pair := func(key crypto.Signer) string { return certificate(t, key) + privateKey(t, key) }
	p256 := curveKey(t, elliptic.P256())
	rsa2048 := rsaKey(t, 2048)
	rsa1024 := rsaKey(t, 1024)
	leaf := certificate(t, p256)
	key := privateKey(t, p256)
	issuer := certificate(t, rsa2048)
	good := leaf + key
	weak := pair(rsa1024)
	base := newSite(good, pair(rsa2048), pair(p256))
	level3 := newSite(good, good, good).global("ssl-security-level 3")
	renewed := func(pair string) site { return base.with("ssl/c.pem", pair) }
	listed := func(line string) site { return base.add(crtList, line) }
	rule := func(line string) site { return base.replace(plan.ConfigPath, "backend b\n", "  "+line+"\nbackend b\n") }
	textMap := rule("acl m path,map_str(maps/hosts.map) -m found")
	parsedMap := rule("acl m path,map_reg(maps/hosts.map) -m found")
	referring := rule("use_backend d if { path /d }")
	referred := referring.add(plan.ConfigPath, "backend d\n")
	lateLevel := newSite(good, good, good).add(plan.ConfigPath, "backend d\n'global'\n  ssl-security-level 3\n")
	cipherLevel := newSite(good, good, good).global("ssl-default-bind-ciphers DEFAULT@SECLEVEL=3")
	serverPair := base.add(plan.ConfigPath, "backend d\n  server s 127.0.0.1:2 ssl verify none crt ssl/c.pem\n")
	withCA := base.bind("verify required ca-file files/ca.pem").with("files/ca.pem", issuer)

	tests := []struct {
		name string
		// before defaults to base.
		before, after site
		// skips requires that the check leaves out a certificate and the routes.
		skips bool
	}{
		{name: "renewal", after: renewed(pair(p256)), skips: true},
		{name: "renewal with a chain", after: renewed(leaf + issuer + key), skips: true},
		{name: "new application", skips: true,
			after: listed("ssl/d.pem d.example\n").with("ssl/d.pem", good).add(plan.ConfigPath, "backend d\n  server s 127.0.0.1:2\n")},
		{name: "new application with an invalid backend",
			after: listed("ssl/d.pem d.example\n").with("ssl/d.pem", good).add(plan.ConfigPath, "backend d\n  timeout sever 1s\n")},
		{name: "renewal with a row of a text map", before: textMap, after: textMap.with("ssl/c.pem", good).add("maps/hosts.map", "( b\n"), skips: true},
		{name: "renewal with an invalid expression", before: parsedMap, after: parsedMap.with("ssl/c.pem", good).add("maps/hosts.map", "( b\n")},
		{name: "renewal beside a named backend", before: referred, after: referred.with("ssl/c.pem", good), skips: true},
		{name: "renewal without a named backend", before: referred, after: referring.with("ssl/c.pem", good)},
		{name: "key below a level that follows a backend", before: lateLevel, after: lateLevel.with("ssl/c.pem", base["ssl/b.pem"])},
		{name: "key below the level of the ciphers", before: cipherLevel, after: cipherLevel.with("ssl/c.pem", base["ssl/b.pem"])},
		{name: "invalid certificate of a server", before: serverPair, after: serverPair.with("ssl/c.pem", leaf)},
		{name: "1024-bit key", after: renewed(weak)},
		{name: "P-224 key", after: renewed(pair(curveKey(t, elliptic.P224())))},
		{name: "Ed25519 key", after: renewed(pair(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))},
		{name: "mismatched key", after: renewed(leaf + privateKey(t, curveKey(t, elliptic.P256())))},
		{name: "no key", after: renewed(leaf)},
		{name: "no certificate", after: renewed(key)},
		{name: "empty file", after: renewed("")},
		{name: "mislabeled key", after: renewed(issuer + block("PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsa2048)))},
		{name: "truncated chain", after: renewed(leaf + issuer[:len(issuer)*2/3] + "\n" + key)},
		{name: "malformed issuer", after: renewed(leaf + block("CERTIFICATE", []byte("no DER")) + key)},
		{name: "weak issuer", after: renewed(leaf + certificate(t, rsa1024) + key)},
		{name: "invalid default certificate", after: base.with("ssl/a.pem", leaf)},
		{name: "missing file", after: listed("ssl/d.pem d.example\n")},
		{name: "duplicate line", after: listed("ssl/b.pem b.example\n")},
		{name: "duplicate host", after: listed("ssl/a.pem b.example\n")},
		{name: "only a negative filter", after: listed("ssl/b.pem !b.example\n")},
		{name: "too many hosts", after: listed("ssl/b.pem" + strings.Repeat(" h", 2100) + "\n")},
		{name: "line too long", after: listed("ssl/b.pem " + strings.Repeat("h", 70000) + "\n")},
		{name: "no final newline", after: base.with(crtList, strings.TrimSpace(base[crtList]))},
		{name: "invalid option", after: listed("ssl/b.pem [ciphers none] d.example\n")},
		{name: "conflicting options", after: listed("ssl/b.pem [ocsp-update on] d.example\n")},
		{name: "invalid companion file", after: base.with("ssl/b.pem.sctl", "x")},
		{name: "higher security level", after: base.global("ssl-security-level 3")},
		{name: "higher security level after a backend", after: base.add(plan.ConfigPath, "'global'\n  ssl-security-level 3\n")},
		{name: "security level in the ciphers", after: base.bind("ciphers DEFAULT@SECLEVEL=3")},
		{name: "key below the security level", before: level3, after: level3.with("ssl/c.pem", base["ssl/b.pem"])},
		{name: "issuer below the security level", before: level3, after: level3.with("ssl/c.pem", leaf+issuer+key)},
		{name: "weak key that another level accepted", before: renewed(weak).global("ssl-security-level 0"), after: renewed(weak)},
		{name: "missing CA of the HTTP client", after: base.global("httpclient.ssl.ca-file files/missing")},
		{name: "truncated configuration", before: lateLevel, after: lateLevel.add(plan.ConfigPath, "# comment")},
		{name: "invalid CA", before: withCA, after: withCA.with("files/ca.pem", "x")},
		{name: "renewal with client certificates", before: withCA, after: withCA.with("ssl/c.pem", good), skips: true},
	}
	checker := New(requires.HAProxy(t), "")
	// check bypasses the queue and haproxy -v, which would double the time of the test.
	check := func(t *testing.T, s site) (verdict Validation, err error) {
		if lists, ok := parseCRTLists(s.output(), nil); ok {
			return checker.checkChangedCertificates(t.Context(), "", lists, NewOutput)
		}
		return checker.runCached(t.Context(), "", s.output())
	}
	refused := 0
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.before == nil {
				tc.before = base
			}
			if verdict, err := check(t, tc.before); err != nil || verdict.Outcome != Valid {
				t.Fatalf("first check = %+v, %v, want a valid output", verdict, err)
			}
			want, err := checker.runCached(t.Context(), "", tc.after.output())
			if err != nil {
				t.Fatal(err)
			}
			got, err := check(t, tc.after)
			if err != nil || got.Outcome != want.Outcome || got.Message != want.Message || got.File != want.File || got.Line != want.Line {
				t.Errorf("check = %+v, %v, want %+v", got, err, want)
			}
			if tc.skips && (got.Skipped == 0 || !got.SkippedRoutes) {
				t.Errorf("check = %+v, want skipped certificates and routes", got)
			}
			if want.Outcome == Refused {
				refused++
			}
			t.Logf("%s, %d skipped", got.Outcome, got.Skipped)
		})
	}
	if refused < len(tests)/2 {
		t.Errorf("HAProxy refused only %d of %d cases", refused, len(tests))
	}
}

func TestCheck_SkipsCertificatesOnlyForRenderedOutputs(t *testing.T) {
	key := curveKey(t, elliptic.P256())
	good := certificate(t, key) + privateKey(t, key)
	valid := newSite(good, good, good)
	checker := New(requires.HAProxy(t), "")
	invalid := valid.with("ssl/c.pem", "x")
	steps := []struct {
		site     site
		priority Priority
		unsafe   bool
		want     Validity
		skipped  int
	}{
		{site: invalid, priority: NewOutput, want: Refused},
		{site: invalid, priority: NewOutput, want: Refused}, // the lines of a refused output are not remembered
		{site: valid, priority: NewOutput, want: Valid},
		{site: valid, priority: Isolation, want: Valid, skipped: 2},
		{site: valid, priority: Recovery, want: Valid},
		{site: valid, priority: Rehearsal, want: Valid},
		{site: valid, priority: NewOutput, unsafe: true, want: Valid},
	}
	for i, step := range steps {
		checker.AllowUnsafe = step.unsafe
		got, err := checker.Check(t.Context(), step.site.output(), step.priority)
		if err != nil || got.Outcome != step.want || got.Skipped != step.skipped {
			t.Errorf("step %d: Check() = %+v, %v, want %s with %d skipped", i, got, err, step.want, step.skipped)
		}
	}
}

func TestCheck_SkipsCertificatesThatAStandbyCheckHasAccepted(t *testing.T) {
	key := curveKey(t, elliptic.P256())
	good := certificate(t, key) + privateKey(t, key)
	valid := newSite(good, good, good)
	invalid := valid.with("ssl/c.pem", "x")
	checker := New(requires.HAProxy(t), "")
	steps := []struct {
		name     string
		site     site
		priority Priority
		unsafe   bool
		want     Validity
		skipped  int
	}{
		{name: "a standby runs no code", site: valid, priority: Standby, unsafe: true, want: Unknown},
		{name: "invalid checkpoint", site: invalid, priority: Standby, want: Refused},
		{name: "its lines are not remembered", site: invalid, priority: NewOutput, want: Refused},
		{name: "valid checkpoint", site: valid, priority: Standby, want: Valid},
		{name: "next checkpoint", site: valid.add(crtList, "ssl/b.pem d.example\n"), priority: Standby, want: Valid, skipped: 2},
		{name: "changed certificate", site: invalid, priority: NewOutput, want: Refused, skipped: 1},
		{name: "invalid backend", site: valid.add(plan.ConfigPath, "  timeout server x\n"), priority: NewOutput, want: Refused},
		{name: "recovery", site: valid, priority: Recovery, want: Valid},
		{name: "first output", site: valid, priority: NewOutput, want: Valid, skipped: 2},
		{name: "standby again", site: valid, priority: Standby, want: Valid, skipped: 2},
	}
	for _, step := range steps {
		checker.AllowUnsafe = step.unsafe
		got, err := checker.Check(t.Context(), step.site.output(), step.priority)
		if err != nil || got.Outcome != step.want || got.Skipped != step.skipped {
			t.Errorf("%s: Check() = %+v, %v, want %s with %d skipped", step.name, got, err, step.want, step.skipped)
		}

		keepsOutput := func(a acceptedOutput) bool { return a.files != nil || a.output.Configuration != nil }
		if step.priority == Standby && slices.ContainsFunc(checker.accepted, keepsOutput) {
			t.Errorf("%s: the checker keeps an output", step.name)
		}
	}
}

func TestCheck_BatchesLoadEveryCertificate(t *testing.T) {
	key := curveKey(t, elliptic.P256())
	good := certificate(t, key) + privateKey(t, key)
	valid := newSite(good, good, good)
	tests := []struct {
		name string
		site site
		want Validity
		file string
	}{
		{name: "valid", site: valid, want: Valid},
		{name: "first batch", site: valid.with("ssl/a.pem", "x"), want: Refused, file: "ssl/a.pem"},
		{name: "second batch", site: valid.with("ssl/b.pem", "x"), want: Refused, file: "ssl/b.pem"},
		{name: "last batch", site: valid.with("ssl/c.pem", "x"), want: Refused, file: "ssl/c.pem"},
		{name: "a backend", site: valid.add(plan.ConfigPath, "backend d\n  balance wrong\n"), want: Refused, file: plan.ConfigPath},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			for _, priority := range []Priority{NewOutput, PeriodicRehearsal} {
				checker := New(requires.HAProxy(t), "")
				checker.batchSize = 1
				got, err := checker.Check(t.Context(), tc.site.output(), priority)
				if err != nil || got.Outcome != tc.want || got.File != tc.file {
					t.Errorf("priority %d: Check() = %+v, %v, want %s at %q", priority, got, err, tc.want, tc.file)
				}

				_, ranWhole := checker.cache.Get(fingerprint(got.Version, tc.site.output()))
				if wantWhole := tc.want == Refused; ranWhole != wantWhole {
					t.Errorf("priority %d: loaded all certificates in one run: %t, want %t", priority, ranWhole, wantWhole)
				}
			}
		})
	}
}

func TestWithoutCertificatesOf_KeepsWhatChanged(t *testing.T) {
	base := newSite("A", "B", "C")
	for name, tc := range map[string]struct {
		after site
		want  string
	}{
		"nothing, so only the default stays": {base, "a"},
		"a certificate":                      {base.with("ssl/c.pem", "new"), "a c"},
		"a TLS setting":                      {base.global("ssl-default-bind-ciphers NULL"), "a b c"},
	} {
		var got []string
		for _, a := range WithoutCertificatesOf(base.output(), tc.after.output()).Artifacts {
			if file, ok := strings.CutPrefix(a.RuntimePath, "ssl/"); ok {
				got = append(got, strings.TrimSuffix(file, ".pem"))
			}
		}
		if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
			t.Errorf("after changing %s, the certificates are (-want +got):\n%s", name, diff)
		}
	}
}
