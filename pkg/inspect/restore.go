package inspect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/plan"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Restored is a checkpoint whose every byte was verified, with its content.
type Restored struct {
	// Called is the template with eight digits of the checksum.
	Called string
	Output *checkpoint.Output
	// checksum is its first eight digits.
	checksum string
}

// called is what our own texts call a checkpoint.
func called(v *views.RetainedCheckpoint) string {
	return fmt.Sprintf("%s/%s %.8s", v.Namespace, v.Status.Template.Name, v.Status.Checksum)
}

// ErrWhichCheckpoint says that no one checkpoint is meant.
var ErrWhichCheckpoint = errors.New("it is not clear which checkpoint is meant")

// find is the one checkpoint with a name, which may have its namespace before it, or with a
// checksum that begins so.
func (r *Report) find(which string) (*Checkpoint, error) {
	var found *Checkpoint
	var names []string
	for i := range r.Checkpoints {
		if v := r.Checkpoints[i].View; v.Name == which || v.Namespace+"/"+v.Name == which || which != "" && strings.HasPrefix(v.Status.Checksum, which) {
			found, names = &r.Checkpoints[i], append(names, v.Namespace+"/"+v.Name)
		}
	}
	switch len(names) {
	case 0:
		return nil, fmt.Errorf("%w: found none with name or checksum %q", ErrWhichCheckpoint, which)
	case 1:
		return found, nil
	}
	return nil, fmt.Errorf("%w: %q fits %s", ErrWhichCheckpoint, which, strings.Join(names, ", "))
}

// Restore finds one checkpoint by its name, or by the beginning of its checksum,
// and restores its content. A damaged one is refused: its content is not what
// was stored.
func (r *Report) Restore(ctx context.Context, which string) (*Restored, error) {
	c, err := r.find(which)
	if err != nil {
		return nil, err
	}
	restored := &Restored{Called: called(c.View), checksum: fmt.Sprintf("%.8s", c.View.Status.Checksum)}
	if r.served != nil {
		restored.Output, err = r.served.output(ctx, c.View)
	} else {
		restored.Output, err = r.in.output(c.View)
	}
	return restored, err
}

// output is a checkpoint's content, out of the stored objects.
func (in *Input) output(v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	cfg := in.checkpointIn(v.Namespace, v.Name)
	name, uid := record.TemplateOf(cfg)
	bundle := checkpoint.Bundle{
		Template:   checkpoint.Template{Namespace: cfg.Namespace, Name: name, UID: uid},
		Checkpoint: record.Checkpoint(cfg),
	}
	for _, id := range in.within(cfg.Namespace) {
		if _, stored := inventory.Child(in.objects[id].object); stored != nil {
			bundle.Children = append(bundle.Children, stored)
		}
	}
	verdict, output := bundle.Verify()
	if output == nil {
		return nil, fmt.Errorf("checkpoint %s cannot be restored: %s; verify says more", called(v), verdict.Reason)
	}
	return output, nil
}

// Intended are the names of the checkpoints that the intents of all templates name.
func (r *Report) Intended() ([]string, error) {
	var names []string
	for _, intent := range r.Intents {
		if intent.Status.Checkpoint != "" {
			names = append(names, intent.Namespace+"/"+intent.Status.Checkpoint)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%w: no intent names one that is stored", ErrWhichCheckpoint)
	}
	return names, nil
}

// Text is the configuration of a checkpoint, or a file by its path. Certificates and
// bundles of authorities are never shown.
func (r *Report) Text(ctx context.Context, which, path string) ([]byte, error) {
	if r.served != nil {
		c, err := r.find(which)
		if err != nil {
			return nil, err
		}
		return r.served.text(ctx, c.View, path)
	}
	restored, err := r.Restore(ctx, which)
	if err != nil {
		return nil, err
	}
	if path == "" || path == restored.Output.ConfigurationPath {
		return restored.Output.Configuration, nil
	}
	for i := range restored.Output.Artifacts {
		switch a := &restored.Output.Artifacts[i]; {
		case a.Path != path && a.RuntimePath != path:
		case isHidden(a):
			return nil, notShown(path, restored.Called, a.Family.String())
		default:
			return a.Content, nil
		}
	}
	return nil, fmt.Errorf("checkpoint %s has no file %s", restored.Called, path)
}

// notShown is the answer whatever role the user has.
func notShown(path, of, family string) error {
	return fmt.Errorf("file %s of checkpoint %s is of family %s: certificates, keys and CA bundles are never served", path, of, family)
}

func isHidden(a *checkpoint.Artifact) bool { return !checkpoint.IsShown(a.Family.String()) }

// Diff tells how two checkpoints differ: text as a unified diff, certificates and
// bundles of authorities only that they changed, without a digest. It is empty if nothing
// differs.
func Diff(from, to *Restored) string {
	var out strings.Builder
	text := func(path string, was, is []byte) {
		out.WriteString(udiff.Unified(from.checksum+":"+path, to.checksum+":"+path, string(was), string(is)))
	}
	text(from.Output.ConfigurationPath, from.Output.Configuration, to.Output.Configuration)
	before, after := artifactsOf(from), artifactsOf(to)
	for _, path := range keysOf(before, after) {
		was, existed := before[path]
		is, exists := after[path]
		switch {
		case (!existed || !isHidden(&was)) && (!exists || !isHidden(&is)):
			text(path, was.Content, is.Content)
		case !existed:
			fmt.Fprintf(&out, "%s %s: added\n", is.Family, path)
		case !exists:
			fmt.Fprintf(&out, "%s %s: removed\n", was.Family, path)
		case !bytes.Equal(was.Content, is.Content):
			fmt.Fprintf(&out, "%s %s: changed\n", is.Family, path)
		}
	}
	return out.String()
}

func artifactsOf(r *Restored) map[string]checkpoint.Artifact {
	found := make(map[string]checkpoint.Artifact, len(r.Output.Artifacts))
	for _, a := range r.Output.Artifacts {
		found[a.Path] = a
	}
	return found
}

// keysOf are the sorted keys of two maps.
func keysOf[V any](a, b map[string]V) []string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return slices.Sorted(maps.Keys(all))
}

// change is one part of an output that differs from that of another output.
type change struct{ Part, How string }

// changes tells which backends, profiles and files differ, without their content. It
// needs no right to read files.
func changes(from, to *plan.Plan) []change {
	was, is := partsOf(from), partsOf(to)
	var found []change
	for _, part := range keysOf(was, is) {
		before, existed := was[part]
		after, exists := is[part]
		switch {
		case !existed:
			found = append(found, change{part, "added"})
		case !exists:
			found = append(found, change{part, "removed"})
		case before != after:
			found = append(found, change{part, "changed" + rowChanges(from.Maps[part], to.Maps[part])})
		}
	}
	return found
}

// partsOf are the parts of an output with their digests. All that is neither backend
// nor profile is one part, since its sections have no names.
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

// rowChanges counts the rows of a map that only one of two outputs has.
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
	added, removed := 0, 0
	for _, n := range count {
		added, removed = added+max(n, 0), removed+max(-n, 0)
	}
	return fmt.Sprintf(", rows added: %d, removed: %d", added, removed)
}
