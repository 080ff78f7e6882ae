package inherit

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

var (
	inheritPairs = flag.Int("inherit.pairs", 60, "number of random changes that inherit validation to confirm with HAProxy")
	inheritSeed  = flag.Uint64("inherit.seed", 1, "first seed for the random changes")
)

// This test applies random changes to an output, step by step. HAProxy must accept every change
// that inherits validation. A quarter of the other changes are also run through HAProxy and kept
// if valid, so that the outputs grow more unusual over time.
func TestValidation_AgreesWithHAProxy(t *testing.T) {
	binary := requires.HAProxy(t)
	dir := t.TempDir()
	if rejection := runHAProxyCheck(t, binary, dir, validDraft()); rejection != "" {
		t.Fatalf("HAProxy rejects the initial configuration:\n%s", rejection)
	}
	inherited := 0
	others := 0
	for seed := *inheritSeed; inherited < effort.Choose(*inheritPairs, *inheritPairs/5); seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		accepted := validDraft()
		for range 60 {
			next := accepted.mutated(random)
			before := accepted.output()
			after := next.output()
			if bytes.Equal(before.text, after.text) && slices.Equal(before.plan.Files, after.plan.Files) {
				continue
			}
			if !Validation(before.plan, before.text, after.plan, after.text) {
				others++
				if random.IntN(4) == 0 && runHAProxyCheck(t, binary, dir, next) == "" {
					accepted = next
				}
				continue
			}
			inherited++
			if rejection := runHAProxyCheck(t, binary, dir, next); rejection != "" {
				t.Fatalf("seed %d: validation was inherited, but HAProxy reports:\n%s\nfor\n%s\nafter accepting\n%s", seed, rejection, after.text, before.text)
			}
			accepted = next
		}
	}
	t.Logf("%d changes inherited validation, %d did not", inherited, others)
	if others == 0 || inherited < others/10 {
		t.Errorf("%d changes inherited validation and %d did not; the mix is too uneven to be a useful test", inherited, others)
	}
}

// runHAProxyCheck validates a draft with haproxy -c. It returns HAProxy's output if it rejects the
// draft, and "" otherwise.
func runHAProxyCheck(t *testing.T, binary, dir string, d draft) string {
	t.Helper()
	o := d.output()
	files := map[string]string{plan.ConfigPath: string(o.text)}
	for path, rows := range d.files {
		files[path] = strings.Join(rows, "\n") + "\n"
	}
	for path, content := range files {
		path = filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), binary, "-c", "-dr", "-f", filepath.Join(dir, plan.ConfigPath))
	cmd.Dir = "/"
	output, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return ""
	case errors.As(err, &exit) && exit.Exited():
		return cmp.Or(string(output), "HAProxy failed without output")
	}
	t.Fatal(err)
	return ""
}

// draft is an output in a form that is easy to modify.
type draft struct {
	// blocks are the parts of the configuration. Each has core lines followed by backends.
	blocks []block
	files  map[string][]string
}

type block struct {
	core     []string
	backends []draftBackend
}

type draftBackend struct {
	header   string // text after the name on the backend line
	name     string
	settings []string
	servers  []draftServer
}

type draftServer struct{ name, address, weight, keywords string }

type draftOutput struct {
	plan *plan.Plan
	text []byte
}

func (d draft) output() draftOutput {
	o := draftOutput{plan: &plan.Plan{SchemaVersion: plan.SchemaVersion}}
	add := func(kind, name, text string) {
		if text != "" {
			o.plan.Sections = append(o.plan.Sections, plan.Section{Kind: kind, Name: name, Length: int64(len(text))})
			o.text = append(o.text, text...)
		}
	}
	for _, p := range d.blocks {
		add(plan.SectionCore, "", strings.Join(p.core, "\n")+"\n")
		for _, b := range p.backends {
			lines := append([]string{"backend " + b.name + b.header}, b.settings...)
			for _, s := range b.servers {
				lines = append(lines, "server "+s.name+" "+s.address+s.weight+s.keywords)
			}
			add(plan.SectionBackend, b.name, strings.Join(lines, "\n  ")+"\n")
		}
	}
	for _, path := range []string{"maps/beg.map", "maps/int.map", "maps/str.map", "maps/two.map"} {
		content := []byte(strings.Join(d.files[path], "\n"))
		o.plan.Files = append(o.plan.Files, plan.File{Path: path, Kind: plan.FileMap, Digest: plan.Digest(content), Size: int64(len(content))})
	}
	return o
}

func (d draft) clone() draft {
	c := draft{blocks: slices.Clone(d.blocks), files: map[string][]string{}}
	for i, p := range c.blocks {
		c.blocks[i].core = slices.Clone(p.core)
		c.blocks[i].backends = slices.Clone(p.backends)
		for j, b := range p.backends {
			c.blocks[i].backends[j].settings = slices.Clone(b.settings)
			c.blocks[i].backends[j].servers = slices.Clone(b.servers)
		}
	}
	for path, rows := range d.files {
		c.files[path] = slices.Clone(rows)
	}
	return c
}

// Building blocks for random drafts. Many are invalid in some or all positions.
var (
	draftBackendNames = []string{"web", "fixed", "own", "shop", "blog", "api", "api.v2", "f", "GLOBAL", "a:b", "bad/name", "x-1", "x-2"}
	draftServerNames  = []string{"s1", "s2", "s3", "srv-10-0-0-1", "web", "s.4", "srv1", "s:5", "bad,name"}
	draftAddresses    = []string{
		"10.0.0.1:80", "10.0.0.2:8080", "10.0.0.3:65535", "[2001:db8::1]:80", "[::ffff:10.0.0.9]:80", "[2001:DB8:0:0::2]:443", "127.0.0.1:1",
		"10.0.0.4:00080", "10.0.0.1:0", "10.0.0.1:65536", "10.0.0.1", "0.0.0.0:80", "[::]:80", "10.0.0.256:80", "[2001:db8::1:80", "10.0.0.1:+80",
		"224.0.0.1:80", "255.255.255.255:80", "[fe80::1%lo]:80", "name.invalid:80", "10.0.0.1:80-90", "unix@/x", "10.0.0.01:80",
	}
	draftWeights  = []string{"", "", " weight 1", " weight 0", " weight 256", " weight 257", " weight 007", " weight -1", " weight"}
	draftKeywords = []string{
		"", "", " check", " disabled", " check disabled", " check inter 2s", " cookie a", " cookie disabled", " cookie", " backup", " maxconn 10",
		" ssl verify none", " ssl", " id 7", " track web/s1", " check track web/s1", " track s1", " check port 81", " weight 3", " nonsense", " send-proxy disabled",
		" observe layer7", " check observe layer7", " cookie a disabled",
	}
	draftHeaders  = []string{"", "", "", "", " from named", " from missing", " # web"}
	draftSettings = []string{
		"option forwardfor", "balance leastconn", "balance source", "balance static-rr", "mode tcp", "cookie C insert", "http-request deny if { path /track }",
		"default-server check", "default-server ssl", "default-server ssl verify none", "default-server track web/s1", "# web and s1",
		"stick-table type ip size 1k store gpc0", "http-request track-sc0 src table web", "http-request track-sc0 src", "use-server s1 if { path /a }",
		"http-request deny if { srv_is_up(s1) }", "http-request deny if { srv_is_up(web/s1) }", "http-request deny if { nbsrv(shop) lt 1 }",
		"id 77", "server-template srv 2 10.0.0.7:80", "hash-type consistent", "option httpchk", "http-check send uri /", "timeout server 1s",
		"http-request set-var(txn.x) path,map_str(maps/two.map)", "http-request set-var(txn.x) src,map_ip(maps/two.map)", "nonsense", ".if defined(X)", ".endif",
		"fullconn 10", "option tcp-check", "http-send-name-header X", "retry-on all-retryable-errors", "stick on src table shop", "tcp-check connect",
	}
	draftCore = []string{
		"default_backend web", "default_backend api", "use_backend blog", "use_backend shop if { path /s }", "use_backend %[var(txn.b)]", "http-request deny if { srv_is_up(web/s1) }",
		"http-request deny if { nbsrv(blog) lt 1 }", "# web", "", "http-request track-sc0 src table api", "http-request deny if { path /track }",
		"http-request set-var(txn.c) path,map_beg(maps/two.map,none)", "acl two path -M -f maps/two.map", "http-request set-map(maps/two.map) a b",
		"http-request set-var(txn.c) path,map_str_int(maps/two.map)",
	}
	draftRows = []string{"a web", "b shop", "c", "# comment", "", "  indented 1", "n 1", "n 2", "10.0.0.0/8 x", "((( y", "é ü", "\"q\" 'r'", "x\\ y z", "k " + strings.Repeat("v", 20000)}
)

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// pickEarly picks a random element, with a bias towards the start of the list.
func pickEarly[T any](random *rand.Rand, from []T) T {
	return from[min(random.IntN(len(from)), random.IntN(len(from)), random.IntN(len(from)))]
}

// mutated returns a copy of the draft with one to three random changes.
func (d draft) mutated(random *rand.Rand) draft {
	next := d.clone()
	for range 1 + random.IntN(3) {
		p := &next.blocks[random.IntN(len(next.blocks))]
		switch random.IntN(10) {
		case 0:
			path := pick(random, []string{"maps/str.map", "maps/beg.map", "maps/int.map", "maps/two.map"})
			next.files[path] = append(next.files[path], pick(random, draftRows))
		case 1:
			p.core = slices.Insert(p.core, 1+random.IntN(len(p.core)), pick(random, []string{"", "# comment", "# web", pick(random, draftCore)}))
		case 2: // copy an existing backend
			from := next.blocks[random.IntN(len(next.blocks))]
			if len(from.backends) > 0 {
				b := pick(random, from.backends)
				b.name = pick(random, draftBackendNames)
				b.settings = slices.Clone(b.settings)
				b.servers = slices.Clone(b.servers)
				p.backends = append(p.backends, b)
			}
		case 3:
			if len(p.backends) > 0 {
				at := random.IntN(len(p.backends))
				p.backends = slices.Delete(p.backends, at, at+1)
			}
		default:
			if len(p.backends) > 0 {
				p.backends[random.IntN(len(p.backends))].change(random)
			}
		}
	}
	return next
}

func (b *draftBackend) change(random *rand.Rand) {
	if random.IntN(6) == 0 {
		b.settings = append(b.settings, pick(random, draftSettings))
		return
	}
	fresh := draftServer{name: pick(random, draftServerNames), address: pickEarly(random, draftAddresses), weight: pickEarly(random, draftWeights)}
	if len(b.servers) > 0 {
		fresh.keywords = pick(random, b.servers).keywords
	}
	if len(b.servers) == 0 || random.IntN(4) == 0 {
		b.servers = append(b.servers, fresh)
		return
	}
	s := &b.servers[random.IntN(len(b.servers))]
	switch random.IntN(9) {
	case 0:
		s.name = fresh.name
	case 1, 2:
		s.address = fresh.address
	case 3:
		s.weight = fresh.weight
	case 4:
		s.keywords += " disabled"
	case 5:
		s.keywords = strings.TrimSuffix(s.keywords, " disabled")
	case 6:
		s.keywords = pick(random, draftKeywords)
	case 7:
		at := random.IntN(len(b.servers))
		b.servers = slices.Delete(b.servers, at, at+1)
	case 8:
		b.header = pick(random, draftHeaders)
	}
}
