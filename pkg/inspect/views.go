package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

const (
	// aggregatedTimeout bounds how long the aggregated API is waited for, since the
	// stored objects can be read without it.
	aggregatedTimeout = 10 * time.Second
	// glanceTimeout bounds the same where nothing depends on the answer.
	glanceTimeout = 3 * time.Second
)

// The aggregated API's resources.
const (
	checkpointViews = "retainedcheckpoints"
	intentViews     = "deploymentintents"
)

// List gives the checkpoints alone, and prefers the aggregated API, which needs no right
// to read stored objects.
func (c *Cluster) List(ctx context.Context) (*Report, error) {
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, checkpointViews)
	return c.orStored(ctx, c.reportOf(checkpoints, nil), err)
}

// Intents gives the intents alone, likewise.
func (c *Cluster) Intents(ctx context.Context) (*Report, error) {
	intents, err := listViews[views.DeploymentIntent](ctx, c, intentViews)
	return c.orStored(ctx, c.reportOf(nil, intents), err)
}

// orStored is what the aggregated API gave. Where that is not there or does not answer,
// the stored objects are read and judged here.
func (c *Cluster) orStored(ctx context.Context, served *Report, unserved error) (*Report, error) {
	if unserved == nil || ctx.Err() != nil || !isDown(unserved) {
		return served, unserved
	}
	report, err := c.Verify(ctx)
	if err != nil {
		return nil, err
	}
	report.Unserved = unserved
	return report, nil
}

// Status reads everything that a status tells, and whether the aggregated API answers.
func (c *Cluster) Status(ctx context.Context) (*Report, error) {
	report, err := c.Contents(ctx)
	if err != nil {
		return nil, err
	}
	if len(report.Intents) == 0 && c.namespace != "" {
		report.elsewhere = c.elsewhere(ctx)
	}
	report.Unserved = c.Unserved(ctx)
	return report, nil
}

// Contents prefers the stored objects, pods and events among them. Those who may read
// the views of the aggregated API alone get these.
func (c *Cluster) Contents(ctx context.Context) (*Report, error) {
	report, err := c.settled(ctx, true, func(r *Report) bool { return NewStatus(r).Answer() == AnswerYes })
	// A part of the rights leaves open what the views answer.
	isPart := err == nil && len(report.in.unreadable)+len(report.in.denied) > 0 && NewStatus(report).Answer() == AnswerUnknown
	if !isPart && !apierrors.IsForbidden(err) {
		return report, err
	}
	var intents []*views.DeploymentIntent
	checkpoints, unseen := listViews[views.RetainedCheckpoint](ctx, c, checkpointViews)
	if unseen == nil {
		intents, unseen = listViews[views.DeploymentIntent](ctx, c, intentViews)
	}
	switch {
	case unseen != nil && isPart:
		return report, nil
	case unseen != nil:
		return nil, fmt.Errorf("%w; in place of these: %w", err, unseen)
	}
	served := c.reportOf(checkpoints, intents)
	if isPart {
		served.in = report.in // templates and pods, as far as they were read
		return served, nil
	}
	served.Notices = []Notice{{c.namespace, checkpoint.Finding{
		State: checkpoint.Note, Reason: checkpoint.ReasonNotPermitted,
		Message: "not shown are proxies, what blocks rendering, and whether the leader is alive: you may read the views alone",
	}}}
	return served, nil
}

// Configurations is what the text of files takes: the stored objects, or the views of
// checkpoints for those who may not read these.
func (c *Cluster) Configurations(ctx context.Context) (*Report, error) {
	report, err := c.Verify(ctx)
	if !apierrors.IsForbidden(err) {
		return report, err
	}
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, checkpointViews)
	return c.reportOf(checkpoints, nil), err
}

// Unserved returns why the aggregated API, where it is installed, does not answer. A
// refusal is an answer.
func (c *Cluster) Unserved(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, glanceTimeout)
	defer cancel()
	err := c.request(views.SchemeGroupVersion, c.namespace, checkpointViews).Param("limit", "1").Do(ctx).Error()
	if err != nil && isDown(err) && !apierrors.IsNotFound(err) {
		return err
	}
	return nil
}

// isDown tells an API that is not there from one that refuses.
func isDown(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // no answer at all
	}
	code := status.Status().Code
	return code == http.StatusNotFound || code >= http.StatusInternalServerError
}

func listViews[T any](ctx context.Context, c *Cluster, resource string) ([]*T, error) {
	ctx, cancel := context.WithTimeout(ctx, aggregatedTimeout)
	defer cancel()
	items, err := c.list(ctx, views.SchemeGroupVersion, resource, metav1.ListOptions{Limit: pageSize})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", resource, err)
	}
	found := make([]*T, len(items))
	for i, item := range items {
		if err := json.Unmarshal(item, &found[i]); err != nil {
			return nil, fmt.Errorf("reading a list of %s: %w", resource, decodeError(err))
		}
	}
	return found, nil
}

// reportOf is the report that views give. What files hold is asked for when it is wanted.
func (c *Cluster) reportOf(checkpoints []*views.RetainedCheckpoint, intents []*views.DeploymentIntent) *Report {
	report := &Report{Intents: intents, in: newInput(true), served: c}
	for _, v := range checkpoints {
		report.Checkpoints = append(report.Checkpoints, Checkpoint{View: v})
	}
	return report
}

// text is a file of a checkpoint as the aggregated API gives it.
func (c *Cluster) text(ctx context.Context, v *views.RetainedCheckpoint, path string) ([]byte, error) {
	for _, a := range v.Status.Artifacts {
		if a.Path == path && !checkpoint.IsShown(a.Family) {
			return nil, notShown(path, called(v), a.Family)
		}
	}
	request := c.request(views.SchemeGroupVersion, v.Namespace, checkpointViews).Name(v.Name).SubResource("config")
	if path != "" && (v.Status.Configuration == nil || path != v.Status.Configuration.Path) {
		request = request.Param("path", path)
	}
	text, err := answer(ctx, request)
	if apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("%w\nContent takes the role retained-config-reader, which an administrator grants with\n"+
			"  kubectl create rolebinding retained-config-reader -n %s --clusterrole=retained-config-reader --user=NAME", err, v.Namespace)
	}
	return text, err
}

// output is a checkpoint's content. Of secret files the aggregated API shows only whether
// they are the same.
func (c *Cluster) output(ctx context.Context, v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	text, err := c.text(ctx, v, "")
	if err != nil {
		return nil, err
	}
	output := &checkpoint.Output{Configuration: text}
	if v.Status.Configuration != nil {
		output.ConfigurationPath = v.Status.Configuration.Path
	}
	for _, a := range v.Status.Artifacts {
		artifact := checkpoint.Artifact{Descriptor: checkpoint.Descriptor{Family: checkpoint.FamilyNamed(a.Family), Name: a.Name, Path: a.Path}}
		if checkpoint.IsShown(a.Family) {
			artifact.Content, err = c.text(ctx, v, a.Path)
		} else if a.Object != nil {
			artifact.Content = []byte(a.Object.Name) // which another content changes
		}
		if err != nil {
			return nil, err
		}
		output.Artifacts = append(output.Artifacts, artifact)
	}
	return output, nil
}

func conditionOf(v *views.RetainedCheckpoint, conditionType string) metav1.Condition {
	return inventory.Condition(v.Status.Conditions, conditionType)
}
