package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Restored is the content of a verified checkpoint.
type Restored struct {
	// DisplayName is the template's namespace and name, followed by the short checksum.
	DisplayName string
	Output      *checkpoint.Output
	// unread holds the paths of the files in Secrets that the user has no permission to read. In
	// Output, their content is a placeholder that is only useful for comparison.
	unread []string
	// checksum is the first eight digits of the checkpoint's checksum.
	checksum string
}

// displayName identifies a checkpoint in messages, for example "edge/web 2df82c0a".
func displayName(v *views.RetainedCheckpoint) string {
	return fmt.Sprintf("%s/%s %.8s", v.Namespace, v.Status.Template.Name, v.Status.Checksum)
}

// ErrNoUniqueCheckpoint is returned when no checkpoint, or more than one, matches a request.
var ErrNoUniqueCheckpoint = errors.New("cannot select a checkpoint")

// find returns the only checkpoint that matches ref, which is the name of a view, a stored name, or
// a checksum prefix. Names may be preceded by "namespace/". The three are tried in that order,
// because the author of a forged object can choose its stored name and checksum.
func (r *Report) find(ref string) (*Checkpoint, error) {
	isName := func(namespace, name string) bool { return ref == name || ref == namespace+"/"+name }
	var found *Checkpoint
	var names []string
	for _, matches := range []func(v *views.RetainedCheckpoint) bool{
		func(v *views.RetainedCheckpoint) bool { return isName(v.Namespace, v.Name) },
		func(v *views.RetainedCheckpoint) bool { return isName(v.Namespace, v.Status.StoredName) },
		func(v *views.RetainedCheckpoint) bool { return ref != "" && strings.HasPrefix(v.Status.Checksum, ref) },
	} {
		for i := range r.Checkpoints {
			if v := r.Checkpoints[i].View; matches(v) {
				found = &r.Checkpoints[i]
				names = append(names, v.Namespace+"/"+v.Name)
			}
		}
		if found != nil {
			break
		}
	}
	switch len(names) {
	case 0:
		return nil, fmt.Errorf("%w: none matches name or checksum %q", ErrNoUniqueCheckpoint, ref)
	case 1:
		return found, nil
	}
	return nil, fmt.Errorf("%w: %q is ambiguous and matches %s", ErrNoUniqueCheckpoint, ref, strings.Join(names, ", "))
}

// Restore returns the content of the checkpoint with the given name or checksum prefix. It returns
// an error for a damaged checkpoint, whose content differs from what was published.
func (r *Report) Restore(ctx context.Context, ref string) (*Restored, error) {
	c, err := r.find(ref)
	if err != nil {
		return nil, err
	}
	restored := &Restored{DisplayName: displayName(c.View), checksum: fmt.Sprintf("%.8s", c.View.Status.Checksum)}
	switch {
	case r.viewSource != nil:
		restored.Output, err = r.viewSource.output(ctx, c.View)
	case lacksOnlySecrets(c.View):
		restored.Output, restored.unread, err = r.input.outputWithoutSecrets(c)
	default:
		restored.Output, err = r.input.output(c.View)
	}
	return restored, err
}

// output verifies a checkpoint and assembles its content from the stored objects.
func (in *Input) output(v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	cfg := in.checkpointIn(v.Namespace, v.Status.StoredName)
	name, uid := convert.TemplateOf(cfg)
	bundle := checkpoint.Bundle{
		Template:   checkpoint.Template{Namespace: cfg.Namespace, Name: name, UID: uid},
		Checkpoint: convert.Checkpoint(cfg),
	}
	for _, id := range in.keysIn(cfg.Namespace) {
		if _, stored := inventory.Child(in.objects[id].object); stored != nil {
			bundle.Children = append(bundle.Children, stored)
		}
	}
	verdict, output := bundle.Verify()
	if output == nil {
		return nil, fmt.Errorf("checkpoint %s cannot be restored: %s; run the verify command for details", displayName(v), verdict.Reason)
	}
	return output, nil
}

// lacksOnlySecrets reports whether a checkpoint has no damage, and the only files that were not
// verified are in Secrets that could not be read for lack of permission.
func lacksOnlySecrets(v *views.RetainedCheckpoint) bool {
	return inventory.StateOf(v) == checkpoint.Unknown && v.Status.Configuration != nil &&
		conditionOf(v, views.ConditionVerified).Reason == string(checkpoint.ReasonNotPermitted) &&
		!slices.ContainsFunc(v.Status.StoredFiles, func(a views.ArtifactStatus) bool {
			return a.Verdict != string(checkpoint.Verified) && !checkpoint.ParseFamily(a.Family).IsSecret()
		})
}

// outputWithoutSecrets assembles the content of a checkpoint for which lacksOnlySecrets is true.
// It also returns the paths of the files that got a placeholder.
func (in *Input) outputWithoutSecrets(c *Checkpoint) (output *checkpoint.Output, unread []string, err error) {
	cfg := in.checkpointIn(c.View.Namespace, c.View.Status.StoredName)
	budget := checkpoint.NewBudget()
	output = &checkpoint.Output{ConfigurationPath: c.Verdict.ConfigurationPath}
	output.Configuration, err = checkpoint.DecodeContent(cfg.Spec.Content, cfg.Spec.Compressed, budget)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding the configuration of checkpoint %s: %w", displayName(c.View), err)
	}
	output.Plan, err = checkpoint.DecodePlan(cfg.Spec.RetainedPlan)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding the plan of checkpoint %s: %w", displayName(c.View), err)
	}
	for _, a := range c.Verdict.Artifacts {
		content := []byte(a.Object) // the object name changes whenever the content does
		if a.State != checkpoint.Verified {
			unread = append(unread, a.Path)
		} else {
			_, stored := inventory.Child(in.objects[objectKey{a.Kind, cfg.Namespace, a.Object}].object)
			if content, err = checkpoint.DecodeContent(stored.Text, stored.Compressed, budget); err != nil {
				return nil, nil, fmt.Errorf("decoding file %s of checkpoint %s: %w", a.Path, displayName(c.View), err)
			}
		}
		output.Artifacts = append(output.Artifacts, checkpoint.Artifact{Descriptor: a.Descriptor, Content: content})
	}
	return output, unread, nil
}

// IntendedCheckpoints returns the namespace/name of the checkpoint that each intent refers to. It
// returns ErrNoUniqueCheckpoint if there are none.
func (r *Report) IntendedCheckpoints() ([]string, error) {
	var names []string
	for _, intent := range r.Intents {
		if intent.Status.Checkpoint != "" {
			names = append(names, intent.Namespace+"/"+intent.Status.Checkpoint)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%w: no intent refers to a stored checkpoint", ErrNoUniqueCheckpoint)
	}
	return names, nil
}

// FileContent returns the file at path in a checkpoint, or its configuration if path is empty. It
// returns an error for certificates and CA bundles.
func (r *Report) FileContent(ctx context.Context, ref, path string) ([]byte, error) {
	if r.viewSource != nil {
		c, err := r.find(ref)
		if err != nil {
			return nil, err
		}
		return r.viewSource.fetchFile(ctx, c.View, path)
	}
	restored, err := r.Restore(ctx, ref)
	if err != nil {
		return nil, err
	}
	if path == "" || path == restored.Output.ConfigurationPath {
		return restored.Output.Configuration, nil
	}
	for i := range restored.Output.Artifacts {
		switch a := &restored.Output.Artifacts[i]; {
		case a.Path != path && a.RuntimePath != path:
		case isSensitive(a):
			return nil, sensitiveFileError(path, restored.DisplayName, a.Family.String())
		default:
			return a.Content, nil
		}
	}
	return nil, fmt.Errorf("checkpoint %s has no file %s", restored.DisplayName, path)
}

// sensitiveFileError rejects a request for a certificate or CA bundle. No RBAC role grants access
// to them.
func sensitiveFileError(path, checkpointName, family string) error {
	return fmt.Errorf("file %s of checkpoint %s is of family %s: certificates, keys and CA bundles are never served", path, checkpointName, family)
}

func isSensitive(a *checkpoint.Artifact) bool {
	return !checkpoint.IsContentViewable(a.Family.String())
}

// Diff returns a unified diff of two checkpoints, or "" if they are equal. For certificates and CA
// bundles it reports only that they changed, without content or digest. Those lines come first,
// after the changed routes if both plans are known.
func Diff(from, to *Restored) string {
	var out, patch strings.Builder
	if from.Output.Plan != nil && to.Output.Plan != nil {
		routes := func(p *plan.Plan) []routing.Route { return routing.Diff(nil, routing.New(p, nil, nil)).Routes.Added }
		DiffRoutes(&out, routes(from.Output.Plan), routes(to.Output.Plan))
	}
	text := func(path string, was, is []byte) {
		patch.WriteString(udiff.Unified(from.checksum+":"+path, to.checksum+":"+path, string(was), string(is)))
	}
	text(from.Output.ConfigurationPath, from.Output.Configuration, to.Output.Configuration)
	before := artifactsOf(from)
	after := artifactsOf(to)
	for _, path := range KeysOf(before, after) {
		was, existed := before[path]
		is, exists := after[path]
		switch {
		case (!existed || !isSensitive(&was)) && (!exists || !isSensitive(&is)):
			text(path, was.Content, is.Content)
		case !existed:
			fmt.Fprintf(&out, "%s %s: added\n", is.Family, path)
		case !exists:
			fmt.Fprintf(&out, "%s %s: removed\n", was.Family, path)
		case !bytes.Equal(was.Content, is.Content):
			fmt.Fprintf(&out, "%s %s: changed\n", is.Family, path)
		}
	}
	return out.String() + patch.String()
}

func artifactsOf(r *Restored) map[string]checkpoint.Artifact {
	found := make(map[string]checkpoint.Artifact, len(r.Output.Artifacts))
	for _, a := range r.Output.Artifacts {
		found[a.Path] = a
	}
	return found
}

// change describes a backend, profile or file that differs between two outputs.
type change struct{ Part, How string }

// changes lists the backends, profiles and files that differ between two plans. It only compares
// digests, so it needs no permission to read the files.
func changes(from, to *plan.Plan) []change {
	was := partsOf(from)
	is := partsOf(to)
	var found []change
	for _, part := range KeysOf(was, is) {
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
		added = added + max(n, 0)
		removed = removed + max(-n, 0)
	}
	return fmt.Sprintf(", rows added: %d, removed: %d", added, removed)
}
