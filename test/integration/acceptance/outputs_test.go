//go:build integration

package acceptance

import (
	"fmt"
	"net"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// stateWithPlan requests the agent state from which an apply request is built.
var stateWithPlan = client.StateOptions{Verify: true}

// renderNow renders the test's template as a controller would. inputs are key-value pairs that
// override the inputs ConfigMap.
func (s *scenario) renderNow(inputs ...string) *checkpoint.Output {
	s.t.Helper()
	return s.renderTemplate(s.template, inputs...)
}

// renderTemplate renders a template from the objects in the test's namespace.
func (s *scenario) renderTemplate(template *v1alpha1.HAProxyTemplateConfig, inputs ...string) *checkpoint.Output {
	s.t.Helper()
	renderer, err := render.Compile(template)
	if err != nil {
		s.t.Fatal(err)
	}
	read, err := s.core.CoreV1().ConfigMaps(s.namespace).Get(s.t.Context(), "inputs", metav1.GetOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	for i := 0; i+1 < len(inputs); i += 2 {
		read.Data[inputs[i]] = inputs[i+1]
	}
	secret, err := s.core.CoreV1().Secrets(s.namespace).Get(s.t.Context(), "web-tls", metav1.GetOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	output, err := renderer.Render(s.t.Context(), render.Snapshot{
		"inputs": s.kind(read), "certificates": s.kind(secret),
		render.DocumentResource: {Objects: []*unstructured.Unstructured{render.NewDocument(sourceName, sourceText)}},
	}, render.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	return output.Output
}

// target addresses a pod's agent on behalf of a template.
func (s *scenario) target(pod *corev1.Pod, templateUID string) client.Target {
	return client.Target{
		PodName: pod.Name, PodUID: string(pod.UID), TemplateUID: templateUID,
		Address: net.JoinHostPort(pod.Status.PodIP, "9444"),
	}
}

// newApplyRequest builds the request that takes a pod from its current state to the output, using
// the next fencing token.
func newApplyRequest(output *checkpoint.Output, state *api.State) (client.ApplyRequest, error) {
	blob, err := output.Plan.Marshal()
	if err != nil {
		return client.ApplyRequest{}, fmt.Errorf("encoding the plan: %w", err)
	}
	parts := map[string][]byte{api.ConfigPath: output.Configuration}
	for _, a := range output.Artifacts {
		parts[a.RuntimePath] = a.Content
	}
	request := client.ApplyRequest{Plan: blob, Parts: parts, Held: state.Files, Manifest: api.Manifest{
		IdentityVersion: api.IdentityVersion, PlanID: output.Plan.ID, PlanProof: api.PlanProof(blob), PlanSchemaVersion: api.PlanSchemaVersion,
		Token:              api.Token{LeaderEpoch: max(1, state.EpochFloor), RenderSeq: state.AppliedToken.RenderSeq + 1},
		ExpectedPrevPlanID: state.AppliedPlanID, ExpectedPrevPlanProof: state.AppliedPlanProof, ExpectedPrevToken: state.AppliedToken,
		Mode: api.ModeReload,
	}}
	for _, f := range output.Plan.Files {
		file := api.File{Path: f.Path, Kind: f.Kind, ReloadOnChange: f.ReloadOnChange}
		request.Manifest.Files = append(request.Manifest.Files, api.Declare(file, parts[f.Path]))
	}
	return request, nil
}
