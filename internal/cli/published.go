package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// findReplacedFiles records the files that a publication deleted after the ordinary outputs were
// listed, so that they are not reported as missing. It reads an ordinary output again only if one
// of its files is absent.
func (c *Cluster) findReplacedFiles(ctx context.Context, in *Input) error {
	for _, cfg := range objectsOf[*v1alpha1.HAProxyCfg](in, "") {
		if convert.IsCheckpoint(cfg) {
			continue
		}
		absent := slices.DeleteFunc(referencesOf(cfg), func(id objectKey) bool { return in.objects[id] != nil || in.forbiddenKinds[id.kind] })
		if len(absent) == 0 {
			continue
		}
		resource := resourceOf(v1alpha1.KindCfg)
		raw, err := bodyOf(c.request(resource.GroupVersion(), cfg.Namespace, resource.Resource).Name(cfg.Name).Do(ctx))
		var current v1alpha1.HAProxyCfg
		switch {
		case apierrors.IsNotFound(err), apierrors.IsForbidden(err):
			// The current references are unknown, so treat all absent files as replaced.
		case err != nil:
			return fmt.Errorf("reading %s %s: %w", resource.Resource, cfg.Name, err)
		default:
			if err := json.Unmarshal(raw, &current); err != nil {
				return fmt.Errorf("decoding %s %s: %w", resource.Resource, cfg.Name, rawinput.DecodeError(err))
			}
		}
		referenced := referencesOf(&current)
		for _, id := range absent {
			in.replacedFiles[id] = !slices.Contains(referenced, id)
		}
	}
	return nil
}

// notePublished adds a note for each ordinary (non-checkpoint) HAProxyCfg whose set of files is
// invalid. Recovery does not use those files, so the note does not affect the result.
func (r *Report) notePublished() {
	for _, intent := range r.Intents {
		if c := inventory.FindCondition(intent.Status.Conditions, views.ConditionPublished); c.Status == metav1.ConditionFalse {
			r.addNotice(intent.Namespace, checkpoint.Note, checkpoint.Reason(c.Reason),
				"the ordinary output of template %s is damaged, which does not affect recovery: %s", intent.Name, c.Message)
		}
	}
}
