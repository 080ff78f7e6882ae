package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file reads only the file plan.OutcomesPath of checkpoints, whatever has happened to their other objects. The
// checkpoint's name covers its plan, and the plan has the file's digest. No pod is started from the result.

// Outcomes is what one checkpoint still says about its output.
type Outcomes struct {
	Checksum string
	// Output has no configuration, and no file but the outcomes, if the checkpoint declares them. It is nil if they are
	// missing or modified.
	Output *checkpoint.Output
	// OfEarlierTemplate means that the checkpoint has outlived a template with the same name, or was restored from a backup.
	OfEarlierTemplate bool
}

// ListOutcomes returns the outcomes of the template's checkpoints, newest first. The pointers give the order. Checkpoints
// that have none follow by their creation time.
func (r *Recovery) ListOutcomes(ctx context.Context) ([]Outcomes, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	template := r.config.Template
	stored := r.config.Haptic.HapticV1alpha1()

	selector := labels.Set{v1alpha1.LabelTemplateConfig: checkpoint.LabelValue(template.Name)}.String()
	cfgs, err := stored.HAProxyCfgs(template.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindCfg, err)
	}

	checkpoints := newestFirst(template.Name, cfgs.Items)
	if len(checkpoints) == 0 {
		return nil, nil
	}

	// Any object with the right content will do, such as the ordinary output's copy.
	files, err := stored.HAProxyGeneralFiles(template.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindGeneralFile, err)
	}

	contents := map[string][]byte{}
	for i := range files.Items {
		addOutcomes(contents, &files.Items[i])
	}

	all := make([]Outcomes, len(checkpoints))
	for i, cfg := range checkpoints {
		all[i] = outcomesOf(template, cfg, contents)
	}
	return all, nil
}

// newestFirst returns at most maxCheckpoints of a template's HAProxyCfgs, without its ordinary output.
func newestFirst(template string, cfgs []v1alpha1.HAProxyCfg) (checkpoints []*v1alpha1.HAProxyCfg) {
	var pointers []checkpoint.Pointer
	for i := range cfgs {
		if cfgs[i].Name == checkpoint.OrdinaryName(template) {
			pointers, _ = convert.PointersAndPods(&cfgs[i])
		} else {
			checkpoints = append(checkpoints, &cfgs[i])
		}
	}

	position := func(cfg *v1alpha1.HAProxyCfg) int {
		if i := slices.IndexFunc(pointers, func(p checkpoint.Pointer) bool { return p.Name == cfg.Name }); i >= 0 {
			return i
		}
		return len(pointers)
	}
	slices.SortStableFunc(checkpoints, func(a, b *v1alpha1.HAProxyCfg) int {
		return cmp.Or(cmp.Compare(position(a), position(b)), b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
	})
	return checkpoints[:min(len(checkpoints), maxCheckpoints)]
}

// addOutcomes adds the content of a file under its digest, if it has outcomes or a chunk of them that can be decoded.
// It reports whether that content is the whole file.
func addOutcomes(contents map[string][]byte, file *v1alpha1.HAProxyGeneralFile) bool {
	if pack.WholePath(file.Spec.Path) != plan.OutcomesPath {
		return false
	}

	content, err := checkpoint.DecodeContent(file.Spec.Content, file.Spec.Compressed, nil)
	if err != nil {
		return false
	}

	contents[plan.Digest(content)] = content
	return !pack.IsChunk(file.Spec.Path)
}

// outcomesOf looks the outcomes of a checkpoint up in contents, which is keyed by digest.
func outcomesOf(template checkpoint.TemplateRef, cfg *v1alpha1.HAProxyCfg, contents map[string][]byte) Outcomes {
	found := Outcomes{Checksum: cfg.Spec.Checksum, OfEarlierTemplate: cfg.Labels[v1alpha1.LabelRetainedFor] != template.UID}
	p, _, err := checkpoint.DecodePlan(cfg.Spec.RetainedPlan)
	if err != nil || cfg.Name != checkpoint.CheckpointName(template.Name, cfg.Spec.Checksum, cfg.Spec.RetainedPlan) {
		return found
	}

	var parts []checkpoint.Artifact
	for _, file := range p.Files {
		if pack.WholePath(file.Path) != plan.OutcomesPath {
			continue
		}

		content, matches := contents[file.Digest]
		if !matches {
			return found
		}

		parts = append(parts, checkpoint.NewArtifact(checkpoint.General, file.Path, content))
	}

	found.Output = &checkpoint.Output{}
	if parts != nil {
		found.Output.Artifacts = pack.JoinChunks(parts)
	}
	return found
}

// ReadNewerOutcomes reads the outcomes of the newest checkpoint outside a term. It returns the zero value if there is no
// checkpoint, or if known is its checksum or that of the intent. While the intent stays the same, it therefore reads only
// a Lease. Of config, it uses Template, Haptic and Core.
func ReadNewerOutcomes(ctx context.Context, config Config, known string) (Outcomes, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	r := &Recovery{config: config}
	template := config.Template

	lease, err := config.Core.CoordinationV1().Leases(template.Namespace).Get(ctx, checkpoint.RetainedStateLeaseName(template.Name), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return Outcomes{}, nil
	}
	if err != nil {
		return Outcomes{}, fmt.Errorf("reading the intent: %w", err)
	}
	if intended := convert.RetainedLease(lease).Intent.Value.Checksum; intended == "" || intended == known {
		return Outcomes{}, nil
	}

	pointers, err := r.readPointers(ctx)
	if err != nil || len(pointers) == 0 || pointers[0].Checksum == known {
		return Outcomes{}, err
	}

	cfg, err := r.getHAProxyCfg(ctx, pointers[0].Name)
	if err != nil || cfg == nil {
		return Outcomes{}, err
	}

	contents, err := r.getReferencedOutcomes(ctx, cfg)
	if err != nil {
		return Outcomes{}, err
	}
	return outcomesOf(template, cfg, contents), nil
}

// getReferencedOutcomes returns the outcomes that a checkpoint references, by digest. It gets the general files one by one,
// because a list would return those of all checkpoints.
func (r *Recovery) getReferencedOutcomes(ctx context.Context, cfg *v1alpha1.HAProxyCfg) (map[string][]byte, error) {
	contents := map[string][]byte{}
	for _, reference := range cmp.Or(convert.Checkpoint(cfg).References, &checkpoint.References{}).Lists {
		if reference.Kind != v1alpha1.KindGeneralFile {
			continue
		}

		file, err := r.config.Haptic.HapticV1alpha1().HAProxyGeneralFiles(cfg.Namespace).Get(ctx, reference.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("getting %s %s: %w", reference.Kind, reference.Name, err)
		}
		if addOutcomes(contents, file) {
			break
		}
	}
	return contents, nil
}
