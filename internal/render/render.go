package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"text/template"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// Timeout is the maximum duration of one render.
const Timeout = 30 * time.Second

var errTimeout = fmt.Errorf("rendering took longer than %s", Timeout)

// Output is a rendered output. If a template called the "ingress" function, Report holds the
// problems and addresses to publish on the Ingresses.
type Output struct {
	*checkpoint.Output
	ingress.Report
}

// Render renders a snapshot. Equal snapshots produce equal outputs, regardless of the order of
// their objects. Every error is an *Error that quotes only the template's own text and the names
// of objects.
func (r *Renderer) Render(ctx context.Context, snapshot Snapshot) (*Output, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, Timeout, errTimeout)
	defer cancel()
	output, err := r.render(ctx, snapshot)
	if err == nil {
		return output, nil
	}
	clean := Error{Reason: ReasonRenderFailed, Err: err}
	if e := (*Error)(nil); errors.As(err, &e) {
		clean = *e
	}
	filter := r.errorFilter(snapshot)
	clean.unredacted = clean.Error()
	if !clean.isExpression {
		clean.Value = filter.Quote(clean.Value)
	}
	clean.Err = errors.New(filter.Message(clean.Err.Error()))
	return nil, &clean
}

func (r *Renderer) render(ctx context.Context, snapshot Snapshot) (*Output, error) {
	state := r.newRenderState(ctx, snapshot)
	state.inMainConfig = true
	text, err := state.renderFile(configTemplate)
	if err != nil {
		return nil, err
	}
	state.inMainConfig = false
	assembled, err := state.assembleSections(text)
	if err != nil {
		return nil, err
	}
	configuration := assembled.text.Bytes()
	if problem := r.validateConfiguration(configuration); problem != nil {
		problem.Objects = snapshot.likelySources(problem.Value)
		return nil, r.withTemplateLocation(ctx, snapshot, configuration, problem)
	}
	output := &checkpoint.Output{
		ConfigurationPath: plan.ConfigPath,
		Configuration:     configuration,
		Backends:          make(map[string]checkpoint.BackendText, len(state.backends)),
		Artifacts:         make([]checkpoint.Artifact, 0, len(state.addedCerts)+len(r.files)),
	}
	total := len(configuration)
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		family := r.files[path]
		content, err := state.renderFile(path)
		if err != nil {
			return nil, err
		}
		if problem := validateFile(path, family, content, configuration); problem != nil {
			problem.Objects = snapshot.likelySources(problem.Value)
			return nil, problem
		}
		if family == checkpoint.Certificate {
			content = []byte(ingress.NormalizePEM(string(content)))
		}
		total += len(content)
		output.Artifacts = append(output.Artifacts, newArtifact(path, family, content))
	}
	// Sorting the paths is much cheaper than moving thousands of artifacts in SortArtifacts.
	for _, path := range slices.Sorted(maps.Keys(state.addedCerts)) {
		total += len(state.addedCerts[path])
		output.Artifacts = append(output.Artifacts, newArtifact(path, checkpoint.Certificate, state.addedCerts[path]))
	}
	if total > api.MaxApplyBytes {
		return nil, tooLarge("the output has %d bytes, the limit is %d", total, api.MaxApplyBytes)
	}
	output.SortArtifacts()
	if err := state.buildPlan(output, assembled); err != nil {
		return nil, err
	}
	r.lastBackends = state.backends
	out := &Output{Output: output}
	if state.routes != nil {
		out.Report = state.routes.Report
	}
	return out, nil
}

// newRenderState creates the state for one render and binds the template functions to it.
func (r *Renderer) newRenderState(ctx context.Context, snapshot Snapshot) *renderState {
	state := &renderState{
		Renderer: r, ctx: ctx, snapshot: snapshot, documents: snapshot.Documents(), views: map[string]*resourceView{},
		shared: map[string]any{}, addedCerts: map[string][]byte{}, backends: make(map[string]*backendSection, len(r.lastBackends)),
	}
	state.templates = template.Must(r.templates.Clone()).Funcs(state.functions())
	return state
}

// newArtifact describes an auxiliary file. All paths are relative to the configuration file, so an
// output has the same bytes wherever a pod stores it.
func newArtifact(file string, family checkpoint.Family, content []byte) checkpoint.Artifact {
	d := checkpoint.Descriptor{
		Family: family, Path: file, RuntimePath: file, Name: path.Base(file),
		ReloadOnChange: family == checkpoint.General, // HAProxy reads general files only at startup
	}
	if family == checkpoint.Map {
		d.Name = file
	}
	return checkpoint.Artifact{Descriptor: d, Content: content}
}

// buildPlan builds the plan and stores it in output.
func (r *renderState) buildPlan(output *checkpoint.Output, assembled *sectionBuilder) error {
	p := &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Sections:      assembled.sections,
		Backends:      make(map[string]plan.Backend, len(r.backends)),
		Profiles:      assembled.profiles,
		Maps:          map[string]plan.Map{},
	}
	for name, e := range r.backends {
		p.Backends[name] = e.record
		output.Backends[name] = e.lines
	}
	p.Files = append(make([]plan.File, 0, len(output.Artifacts)+1), plan.File{
		Path: plan.ConfigPath, Kind: plan.FileConfig,
		Digest: plan.Digest(output.Configuration), Size: int64(len(output.Configuration)),
	})
	for _, a := range output.Artifacts {
		p.Files = append(p.Files, plan.File{
			Path: a.RuntimePath, Kind: a.Family.FileKind(), ReloadOnChange: a.ReloadOnChange,
			Digest: plan.Digest(a.Content), Size: int64(len(a.Content)),
		})
		if a.Family == checkpoint.Map {
			// Whether entry order matters depends on how the configuration uses the map. That is
			// unknown here, so assume that it does.
			p.Maps[a.RuntimePath] = plan.Map{Path: a.RuntimePath, Ordered: true, Entries: plan.MapEntries(a.Content)}
		}
	}
	var err error
	if output.PlanJSON, err = p.AssignID(); err != nil {
		return fmt.Errorf("computing the plan ID: %w", err)
	}
	output.Plan = p
	return nil
}
