// Package fleettest has the outputs, checkpoints and agent states that the tests of deployment, selection and recovery share.
package fleettest

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// TemplateUID is the template of configured pods.
const TemplateUID = "t-uid"

// KeyLine is the private key of a SiteOutput.
const KeyLine = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASC"

// SiteOutput returns an output with a map, a certificate and a general file. Different versions
// give different outputs.
func SiteOutput(t testing.TB, version string) *checkpoint.Output {
	t.Helper()
	configuration := "# " + version + "\nglobal\nuserlist u\n  user bob password hunter22\n"
	o := &checkpoint.Output{
		ConfigurationPath: "haproxy.cfg", Configuration: []byte(configuration), Backends: map[string]checkpoint.BackendText{},
		Artifacts: []checkpoint.Artifact{
			artifact(checkpoint.Map, "maps/hosts.map", "maps/hosts.map", "host-"+version+" backend\n"),
			artifact(checkpoint.Certificate, "site.pem", "ssl/site.pem", "-----BEGIN PRIVATE KEY-----\n"+KeyLine+"\n"),
			artifact(checkpoint.General, "503.http", "files/503.http", "HTTP/1.0 503 Down\r\n\r\n"),
		},
	}
	o.SortArtifacts()
	o.Plan = &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Sections: []plan.Section{{
			Kind: plan.SectionCore, TextDigest: plan.Digest(o.Configuration), Length: int64(len(configuration)),
		}},
		Backends: map[string]plan.Backend{}, Profiles: map[string]plan.Profile{}, Maps: map[string]plan.Map{},
		Files: []plan.File{{Path: plan.ConfigPath, Kind: plan.FileConfig, Digest: plan.Digest(o.Configuration), Size: int64(len(configuration))}},
	}
	for _, a := range o.Artifacts {
		if a.Family == checkpoint.Map {
			o.Plan.Maps[a.Path] = plan.Map{Path: a.Path, Entries: plan.MapEntries(a.Content)}
		}
		o.Plan.Files = append(o.Plan.Files, plan.File{
			Path: a.RuntimePath, Kind: a.Family.FileKind(), Digest: plan.Digest(a.Content), Size: int64(len(a.Content)),
		})
	}
	id, err := o.Plan.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	o.Plan.ID = id
	return o
}

func artifact(family checkpoint.Family, name, path, content string) checkpoint.Artifact {
	return checkpoint.Artifact{
		Descriptor: checkpoint.Descriptor{Family: family, Name: name, Path: path, RuntimePath: path}, Content: []byte(content),
	}
}

// BootstrapState returns the state of a new pod.
func BootstrapState() *api.State {
	return &api.State{
		APIVersion: api.Version, Phase: api.PhaseBootstrap, WorkerStatus: api.WorkerOwned, Verified: true,
		HAProxy: api.HAProxy{WorkerPID: 10, WorkerStartTimeUnixMicros: 1000},
	}
}

// ConfiguredState returns the state of a pod that runs the output. Like an agent, it computes
// digests from the content.
func ConfiguredState(t testing.TB, o *checkpoint.Output) *api.State {
	t.Helper()
	blob, err := o.Plan.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	proof := api.PlanProof(blob)
	s := BootstrapState()
	s.Phase = api.PhaseConfigured
	s.TemplateUID = TemplateUID
	s.AppliedPlanStored = true
	s.AppliedToken = api.Token{LeaderEpoch: 3, RenderSeq: 1}
	s.Plans = api.Plans{
		AppliedPlanID: o.PlanID(), AppliedPlanProof: proof, RunningPlanID: o.PlanID(), RunningPlanProof: proof,
		LKGPlanID: o.PlanID(), LKGPlanProof: proof,
	}
	s.Files = FileStates(o)
	return s
}

// FileStates returns the digests of an output's files.
func FileStates(o *checkpoint.Output) map[string]api.FileState {
	state := func(content []byte) api.FileState { return api.Declare(api.File{}, content).FileState }
	files := map[string]api.FileState{api.ConfigPath: state(o.Configuration)}
	for _, a := range o.Artifacts {
		files[a.RuntimePath] = state(a.Content)
	}
	return files
}
