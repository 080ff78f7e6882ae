package core

import (
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// tableOf returns a table whose routes 0, 1 and so on lead to the given backends, each of the form NAME@SERVER.
func tableOf(backends string) *routing.Table {
	p := &plan.Plan{Backends: map[string]plan.Backend{}}
	var rows []plan.MapEntry
	for i, backend := range strings.Fields(backends) {
		name, server, _ := strings.Cut(backend, "@")
		p.Backends[name] = plan.Backend{Name: name, Servers: []plan.Server{{Address: server}}}
		rows = append(rows, plan.MapEntry{Key: strconv.Itoa(i), Value: name})
	}
	p.Maps = map[string]plan.Map{"m": {Path: "m", Entries: rows}}
	return routing.New(p, nil, nil)
}

func TestGate_TemplateMayMergeBackendsOfOneApplication(t *testing.T) {
	for _, tc := range []struct {
		name, before, after string
		allowed             bool
	}{
		{"into a new backend", "a@1 b@1 c@1 d@2", "x@1 x@1 x@1 d@2", true},
		{"into one of them", "a@1 b@1 c@1 d@2", "a@1 a@1 a@1 d@2", true},
		{"different applications", "a@1 b@2 c@3 d@4", "a@1 a@1 a@1 d@4", false},
		{"renaming offsets no loss", "a@1 a@1 b@2 c@3 d@4", "x@1 x@1 y@2 y@2 y@2", false},
	} {
		q := question{output: &build.Output{Table: tableOf(tc.after)}, served: tableOf(tc.before), newTemplate: true}
		if refusals := gate(q, Policy{MaxRemovedPercent: 30}); (len(refusals) == 0) != tc.allowed {
			t.Errorf("%s: refusals = %v, want allowed = %t", tc.name, refusals, tc.allowed)
		}
	}
}
