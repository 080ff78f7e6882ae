package server

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

var replaceHosts = runtimeops.Operation{Kind: runtimeops.OpMapReplace, Path: hostsMap}

// hostsOutput returns an output that looks up hosts.map with two converters.
func (p *pod) hostsOutput(converter, rows string) output {
	o := p.routedOutput("b", "backend b from services\n").with(hostsMap, rows)
	lookup := fmt.Sprintf("    http-request return status 200 content-type text/plain lf-string %%[path,map_str(%s)]|%%[path,%s(%[1]s)]\n", hostsMap, converter)
	return o.edit(p.t, api.ConfigPath, "    use_backend", lookup+"    use_backend")
}

// loadedHostRows returns the worker's rows without their memory addresses.
func (p *pod) loadedHostRows() (rows string) {
	response, err := queryCLI(p.t.Context(), p.layout.WorkerSocket(), "show map "+hostsMap)
	must(p.t, err)
	for line := range strings.Lines(response) {
		_, row, _ := strings.Cut(line, " ")
		rows += row
	}
	return rows
}

func TestHostMaps_AppendsOnlyIfNoLookupCanTell(t *testing.T) {
	t.Parallel()
	const start = "/b 1\n/d 2\n"
	tests := []struct{ name, converter, file, want string }{
		{"one new host", "map_beg", "/b 1\n/c 3\n/d 2\n", start + "/c 3\n"},
		{"repeated key at the end", "map_beg", "/b 1\n/b 3\n/d 2\n", start + "/b 3\n"},
		{"repeated key at the start", "map_beg", "/b 3\n" + start, "/b 3\n" + start},
		{"two new hosts", "map_beg", "/a 3\n/c 4\n" + start, "/a 3\n/c 4\n" + start},
		{"new host and new value", "map_beg", "/a 3\n/b 4\n/d 2\n", "/a 3\n/b 4\n/d 2\n"},
		{"first match wins", "map_reg", "/a 3\n" + start, "/a 3\n" + start},
	}
	p := newPod(t)
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p.t = t
			p.mustLoad(p.hostsOutput(tc.converter, start))
			p.mustApplyInPlace(p.hostsOutput(tc.converter, tc.file), replaceHosts)
			if diff := cmp.Diff(tc.want, p.loadedHostRows()); diff != "" {
				t.Errorf("rows of the worker (-want +got):\n%s", diff)
			}
		})
	}
}

// The keys are prefixes of each other, like those of a Gateway's wildcards.
func TestHostMaps_AppendedRowsRouteLikeAFreshLoad(t *testing.T) {
	t.Parallel()
	keys := []string{"/", "/a", "/a.", "/a.b", "/a.b.", "/a.b.c", "/a.c.", "/ab", "/b", "/b.a."}
	p := newPod(t)
	lookUpAll := func() (results []string) {
		p.waitForHandover()
		for _, key := range keys {
			results = append(results, p.servedAt(key), p.servedAt(key+"x"))
		}
		return results
	}

	for seed := range uint64(3) {
		p.mustLoad(p.hostsOutput("map_beg", "/z z\n"))
		rows := []string{"/z z\n"}
		var next output
		for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(keys))[:7] {
			rows = append(rows, fmt.Sprintf("%s %d\n", keys[i], i))
			slices.Sort(rows)
			next = p.hostsOutput("map_beg", strings.Join(rows, ""))
			p.mustApplyInPlace(next, replaceHosts)
		}
		if p.loadedHostRows() == next[hostsMap] {
			t.Fatalf("seed %d: the map was replaced", seed)
		}

		appended := lookUpAll()
		p.mustLoad(next.edit(t, api.ConfigPath, "maxconn 500", "maxconn 501"))
		if diff := cmp.Diff(lookUpAll(), appended); diff != "" {
			t.Errorf("seed %d: lookups (-fresh +appended):\n%s", seed, diff)
		}
	}
}

func (p *pod) servedAt(path string) string {
	p.t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + p.frontend() + path)
	must(p.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(p.t, err)
	return string(body)
}
