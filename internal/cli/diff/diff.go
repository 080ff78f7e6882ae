// Package diff compares checkpoints, plans and routes.
package diff

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Checkpoints returns a unified diff of two checkpoints, or "" if they are equal. For certificates and CA
// bundles it reports only that they changed, without content or digest. The result starts with the changed routes if
// both plans are known. The sensitive files follow, and then the diff.
func Checkpoints(from, to *content.Restored) string {
	var out, patch strings.Builder
	if from.Output.Plan != nil && to.Output.Plan != nil {
		// Compared with nothing, all routes of a plan count as added.
		routes := func(p *plan.Plan) []routing.Route { return routing.Diff(nil, routing.New(p, nil, nil)).Routes.Added }
		Routes(&out, routes(from.Output.Plan), routes(to.Output.Plan))
	}
	addPatch := func(path string, was, is []byte) {
		patch.WriteString(udiff.Unified(from.ShortChecksum+":"+path, to.ShortChecksum+":"+path, string(was), string(is)))
	}
	addPatch(from.Output.ConfigurationPath, from.Output.Configuration, to.Output.Configuration)
	before := artifactsOf(from)
	after := artifactsOf(to)
	for _, path := range cli.KeysOf(before, after) {
		was, existed := before[path]
		is, exists := after[path]
		wasSensitive := existed && content.IsSensitive(&was)
		isSensitive := exists && content.IsSensitive(&is)
		switch {
		case !wasSensitive && !isSensitive:
			addPatch(path, was.Content, is.Content)
		case !existed:
			fmt.Fprintf(&out, "%s %s: added\n", is.Family, path)
		case !exists:
			fmt.Fprintf(&out, "%s %s: removed\n", was.Family, path)
		case !bytes.Equal(was.Content, is.Content):
			fmt.Fprintf(&out, "%s %s: %s\n", is.Family, path, describeChange(string(was.Content), string(is.Content)))
		}
	}
	return out.String() + patch.String()
}

// describeChange returns the text for two different digests, either of which may be a placeholder for the
// content of a Secret that was not read.
func describeChange(before, after string) string {
	if !content.ProvesChange(before, after) {
		return "may have changed (its Secret was not read)"
	}
	return "changed"
}

func artifactsOf(r *content.Restored) map[string]checkpoint.Artifact {
	found := make(map[string]checkpoint.Artifact, len(r.Output.Artifacts))
	for _, a := range r.Output.Artifacts {
		found[a.Path] = a
	}
	return found
}

// Routes lists the routes whose backends differ.
func Routes(out *strings.Builder, from, to []routing.Route) {
	backends := func(routes []routing.Route) map[string]string {
		found := make(map[string]string, len(routes))
		for _, r := range routes {
			found[r.Key+" in "+r.Map] = r.Backend
		}
		return found
	}
	Values(out, "route %s: %s -> %s\n", backends(from), backends(to))
}

// Values formats the key and both values of each entry that differs.
func Values(out *strings.Builder, format string, from, to map[string]string) {
	for _, key := range cli.KeysOf(from, to) {
		if from[key] != to[key] {
			fmt.Fprintf(out, format, display.Printable(key), display.Printable(cmp.Or(from[key], "(none)")), display.Printable(cmp.Or(to[key], "(none)")))
		}
	}
}

// Change describes a backend, profile or file that differs between two outputs.
type Change struct{ Part, How string }

// Plans lists the backends, profiles and files that differ between two plans. It only compares
// digests, so it needs no permission to read the files.
func Plans(from, to *plan.Plan) []Change {
	was := partsOf(from)
	is := partsOf(to)
	var found []Change
	for _, part := range cli.KeysOf(was, is) {
		before, existed := was[part]
		after, exists := is[part]
		switch {
		case !existed:
			found = append(found, Change{part, "added"})
		case !exists:
			found = append(found, Change{part, "removed"})
		case before != after:
			found = append(found, Change{part, describeChange(before, after) + rowChanges(from.Maps[part], to.Maps[part])})
		}
	}
	return found
}

// partsOf maps each backend, profile and file of a plan to its digest. The remaining sections have
// no names, so they are combined into one part.
func partsOf(p *plan.Plan) map[string]string {
	parts := map[string]string{}
	for _, s := range p.Sections {
		name := s.Kind + " " + s.Name
		if s.Kind == plan.SectionCore {
			name = "global settings and frontends"
		}
		parts[name] += s.TextDigest
	}
	for _, f := range p.Files {
		if f.Kind != plan.FileConfig {
			parts[f.Path] = f.Digest + f.Seal
		}
	}
	return parts
}

// rowChanges describes how many rows were added to and removed from a map. It returns "" for other
// files.
func rowChanges(from, to plan.Map) string {
	if from.Path == "" || to.Path == "" {
		return ""
	}
	count := map[plan.MapEntry]int{}
	for _, row := range to.Entries {
		count[row]++
	}
	for _, row := range from.Entries {
		count[row]--
	}
	added := 0
	removed := 0
	for _, n := range count {
		added += max(n, 0)
		removed += max(-n, 0)
	}
	return fmt.Sprintf(", rows added: %d, removed: %d", added, removed)
}

// Backends returns the backend of each route of a table, by the route's map and key.
func Backends(t *routing.Table) map[[2]string]string {
	backends := map[[2]string]string{}
	for _, route := range routing.Diff(nil, t).Routes.Added {
		backends[[2]string{route.Map, route.Key}] = route.Backend
	}
	return backends
}
