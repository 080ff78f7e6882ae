package render

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

// These tests are in this package because a server delta must reproduce the renderer's bytes.

var deltaKey = []byte("0123456789abcdef0123456789abcdef")

// serverLists holds the "servers" of each backend, as a template passes them to "backend".
type serverLists [][]map[string]any

// renderServers renders one backend for each list, followed by the text in tail.
func renderServers(t *testing.T, lists serverLists, tail string) *checkpoint.Output {
	t.Helper()
	values, err := json.Marshal(map[string]any{"lists": lists})
	if err != nil {
		t.Fatal(err)
	}
	output, err := renderOnce(t, templateOf(`global
  default-path config
defaults shared
  mode http
{{ range $i, $servers := .lists }}
{{ backend (dict "name" (print "b" $i) "comments" "a comment" "options" "retries 2" "servers" $servers) }}
{{ end }}
frontend f
`+tail, extraContext(string(values)), mapFile("hosts.map", "a b0\n")), Snapshot{})
	if err != nil {
		t.Fatal(err)
	}
	return output
}

// serversFrom derives three server lists from arbitrary bytes. The first server of the last list
// has keywords, which other servers of that list may share.
func serversFrom(data []byte) serverLists {
	lists := serverLists{{}, {}, {{"name": "first", "address": "app.example", "port": 80, "extra": "check inter 2s"}}}
	seen := map[[2]byte]bool{}
	for ; len(data) >= 3 && len(seen) < 48; data = data[3:] {
		list := data[0] % 3
		name := data[0] / 3 % 16
		flags := data[2]
		if seen[[2]byte{list, name}] {
			continue
		}
		seen[[2]byte{list, name}] = true
		s := map[string]any{"name": fmt.Sprint("s", name), "address": fmt.Sprint("10.0.0.", data[1]), "port": 1 + int(flags>>4), "disabled": flags&1 != 0}
		if flags&2 != 0 {
			s["weight"] = data[1]
		}
		if flags&4 != 0 {
			s["address"] = fmt.Sprintf("2001:db8::%x", data[1])
		}
		if flags&8 != 0 && list == 2 {
			s["extra"] = "check inter 2s"
		}
		lists[list] = append(lists[list], s)
	}
	return lists
}

func deltaBetween(base, next *checkpoint.Output) (*checkpoint.ServerDelta, checkpoint.DeltaTarget, error) {
	target := checkpoint.DeltaTarget{TemplateUID: "uid", Output: next.ID()}
	digests, err := next.Digests()
	if err != nil {
		return nil, target, err
	}
	delta, err := checkpoint.NewBase(base, base.ID()).Delta(next, digests, target.TemplateUID, deltaKey)
	return delta, target, err
}

func FuzzServerDelta_RebuildsRenderedOutput(f *testing.F) {
	f.Add([]byte{}, []byte{0, 1, 0})
	f.Add([]byte{0, 1, 0, 3, 2, 0}, []byte{3, 2, 0, 0, 1, 0})
	random := rand.NewChaCha8([32]byte{})
	for range 50 {
		data := make([]byte, 120)
		_, _ = random.Read(data)
		f.Add(data[:90], data[30:])
	}
	f.Fuzz(func(t *testing.T, before, after []byte) {
		base := renderServers(t, serversFrom(before), "")
		next := renderServers(t, serversFrom(after), "")
		baseID := base.ID()
		delta, target, err := deltaBetween(base, next)
		if err != nil {
			t.Fatalf("Delta() = %v", err)
		}
		rebuilt, problem := checkpoint.NewBase(base, baseID).Apply(delta, target)
		if problem != nil {
			t.Fatalf("Apply() = %v", problem)
		}
		// The payload holds the plan, the descriptors and the evidence.
		want, wantErr := checkpoint.EncodePayload(next)
		got, gotErr := checkpoint.EncodePayload(rebuilt)
		if !bytes.Equal(rebuilt.Configuration, next.Configuration) || got != want || errors.Join(wantErr, gotErr) != nil {
			t.Errorf("rebuilt output:\n%s\nrendered output:\n%s\nerrors: %v, %v", rebuilt.Configuration, next.Configuration, gotErr, wantErr)
		}
		if outer, _ := checkpoint.DecodeContent(want, true, nil); !bytes.Contains(outer, []byte(delta.Evidence)) {
			t.Errorf("the delta's evidence %s is not that of the output's checkpoint", delta.Evidence)
		}
		if planID, _ := base.Plan.ComputeID(); base.ID() != baseID || planID != baseID.PlanID {
			t.Error("the base was modified")
		}
	})
}

func TestServerDelta_CoversOnlyServerChanges(t *testing.T) {
	server := func(name, address string, extra ...string) map[string]any {
		return map[string]any{"name": name, "address": address, "port": 80, "extra": strings.Join(extra, "\n")}
	}
	many := func(count int, seed uint64) (servers []map[string]any) {
		random := rand.New(rand.NewPCG(seed, 0))
		for range count {
			address := fmt.Sprintf("10.%d.%d.%d", random.IntN(256), random.IntN(256), random.IntN(256))
			servers = append(servers, server(fmt.Sprint("s", random.Uint64()), address))
		}
		return servers
	}
	a := server("a", "10.0.0.1")
	b := server("b", "10.0.0.2")
	large := many(1000, 1)
	for name, tc := range map[string]struct {
		before, after serverLists
		tail          string
		changed       int32
		err           error
	}{
		"a server is replaced":           {before: serverLists{{a}}, after: serverLists{{b}}, changed: 2},
		"the order changes":              {before: serverLists{{a, b}}, after: serverLists{{b, a}}},
		"one of many servers is removed": {before: serverLists{large}, after: serverLists{large[1:]}, changed: 1},
		"too many servers change":        {before: serverLists{large}, after: serverLists{many(1000, 2)}, err: checkpoint.ErrTooLarge},
		"a backend is added":             {before: serverLists{{a}}, after: serverLists{{a}, {b}}, err: checkpoint.ErrNoDelta},
		"a frontend changes too":         {before: serverLists{{a}}, after: serverLists{{b}}, tail: "  maxconn 1\n", err: checkpoint.ErrNoDelta},
		"a server has new keywords":      {before: serverLists{{a}}, after: serverLists{{server("a", "10.0.0.1", "ssl")}}, err: checkpoint.ErrNoDelta},
		"a server has a new host name":   {before: serverLists{{a}}, after: serverLists{{server("a", "app.example")}}, err: checkpoint.ErrNoDelta},
	} {
		t.Run(name, func(t *testing.T) {
			delta, _, err := deltaBetween(renderServers(t, tc.before, ""), renderServers(t, tc.after, tc.tail))
			if !errors.Is(err, tc.err) || err == nil && delta.Changed != tc.changed {
				t.Errorf("Delta() = %+v, %v; want %d changed servers and error %v", delta, err, tc.changed, tc.err)
			}
		})
	}
}
