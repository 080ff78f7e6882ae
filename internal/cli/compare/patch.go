package compare

import (
	"fmt"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Checkpoints returns the comparison of two checkpoints followed by a unified diff, or "" if they are equal. The diff
// omits certificates, CA bundles and other secret files.
func Checkpoints(from, to *content.Restored) string {
	var patch strings.Builder
	addPatch := func(path string, fromText, toText []byte) {
		patch.WriteString(udiff.Unified(from.View.Name+":"+path, to.View.Name+":"+path,
			rows.WithoutValues(path, fromText), rows.WithoutValues(path, toText)))
	}
	addPatch(from.Output.ConfigurationPath, from.Output.Configuration, to.Output.Configuration)
	fromFiles := artifactsOf(from)
	toFiles := artifactsOf(to)
	for _, path := range source.KeysOf(fromFiles, toFiles) {
		fromFile, existed := fromFiles[path]
		toFile, exists := toFiles[path]
		wasSensitive := existed && content.IsSensitive(&fromFile)
		isSensitive := exists && content.IsSensitive(&toFile)
		if !wasSensitive && !isSensitive {
			addPatch(path, fromFile.Content, toFile.Content)
		}
	}
	return WithPatch(Outputs(Of(from), Of(to)), patch.String())
}

// Selected returns the comparison for one site, or "" if nothing differs for it. It has no patch, because all tenants share the files.
func Selected(from, to *Side, selector site.Selector) string {
	return WithPatch(OutputsFor(from, to, selector), "")
}

// WithPatch returns the text of a comparison followed by a patch, or "" if both are empty.
func WithPatch(result *Comparison, patch string) string {
	if result.IsEmpty() && patch == "" {
		return ""
	}
	return result.Text(0) + patch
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

// PartChange describes a backend, profile or file that differs between two outputs.
type PartChange struct{ Part, How string }

// Plans lists the backends, profiles and files that differ between two plans. It only compares
// digests, so it needs no permission to read the files.
func Plans(from, to *plan.Plan) []PartChange {
	fromParts := partsOf(from)
	toParts := partsOf(to)
	var found []PartChange
	for _, part := range source.KeysOf(fromParts, toParts) {
		before, existed := fromParts[part]
		after, exists := toParts[part]
		switch {
		case !existed:
			found = append(found, PartChange{part, "added"})
		case !exists:
			found = append(found, PartChange{part, "removed"})
		case before != after:
			found = append(found, PartChange{part, describeChange(before, after) + rowChanges(from.Maps[part], to.Maps[part])})
		}
	}
	return found
}

// partsOf maps each backend, profile and file of a plan to its digest. The remaining sections have
// no names, so they are combined into one part.
func partsOf(p *plan.Plan) map[string]string {
	parts := map[string]string{}
	for _, s := range p.Sections {
		if s.IsClientStore() {
			continue // its files are parts
		}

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
