package inventory

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// Judged is one checkpoint with its verdict, and what the verdict lacks.
type Judged struct {
	Name string
	// View is nil if the checkpoint does not exist any more; nothing else is set then.
	View    *views.RetainedCheckpoint
	Verdict checkpoint.Verdict
	// Unread are referenced files of which nothing is known: Borrow or Remove them.
	Unread []File
	// Reading is set when its content has to be streamed once: Remember the result.
	Reading *Reading
}

// Update judges what changed since the last one: checkpoints first, since intents
// speak of them. Checkpoints whose pointers stand beside each other are judged once
// more when the verdict on one changed, because HAPTIC loads all of them or none.
//
// setCheckpoint returns the view that is kept; setIntent gets nil without the template.
func (n *Namespace) Update(setCheckpoint func(*Judged) *views.RetainedCheckpoint, setIntent func(template string, view *views.DeploymentIntent)) {
	for len(n.staleCheckpoints) > 0 {
		stale := n.staleCheckpoints
		n.staleCheckpoints = sets.Set[string]{}
		for name := range stale {
			r := n.retained[name]
			if r == nil {
				setCheckpoint(&Judged{Name: name})
				continue
			}
			n.staleTemplates.Insert(r.templateName)
			judged := n.judge(r)
			r.view = setCheckpoint(judged)
			v := &judged.Verdict
			if found := (proof{v.State, v.SetIDForm, v.SetIDs, v.Acknowledged}); !reflect.DeepEqual(found, r.proof) {
				r.proof = found
				if r.StoredEvidence == "" {
					maps.Copy(n.staleCheckpoints, n.ofTemplate[r.templateName])
				}
			}
		}
	}
	for name := range n.staleTemplates {
		setIntent(name, n.intent(name))
	}
	clear(n.staleTemplates)
}

// judge computes one checkpoint's verdict and view.
func (n *Namespace) judge(r *retained) *Judged {
	j := &Judged{Name: r.Name}
	in := checkpointInput{retainedFact: r.retainedFact, Modified: r.modified, leadership: n.leadershipOf(r.templateName)}
	template := checkpoint.Template{Namespace: n.name, Name: r.templateName, UID: r.templateUID}
	if in.Template != nil {
		template.UID = in.Template.UID
	} else {
		in.TemplateAbsence = n.absence(v1alpha1.KindTemplateConfig, r.templateName, nil)
	}
	in.Output, in.OutputAbsence = n.outputOf(template)
	unstreamed := "" // evidence of bytes whose content checksum is not known
	in.Verdict = checkpoint.Judge(checkpoint.Input{
		Template:   template,
		Checkpoint: r.CheckpointFacts,
		Pointer:    in.Output.PointerTo(r.Name, r.UID, r.Checksum),
		Child: func(kind, name string) (*checkpoint.ChildFacts, checkpoint.Presence) {
			child, presence := n.child(r, File{kind, name})
			if child != nil {
				in.Modified = latest(in.Modified, child.modified)
				return &child.ChildFacts, presence
			}
			if presence == checkpoint.Pending {
				// The stream of its kind may be behind, or may not have it.
				j.Unread = append(j.Unread, File{kind, name})
			}
			return nil, presence
		},
		ContentChecksum: func(evidence string) (checksum string, known bool) {
			if checksum, known = r.checksumOf(evidence); !known {
				unstreamed = evidence
			}
			return checksum, known
		},
	})
	in.Load = n.loadInput(r, template, in.Leases.Acquired)
	j.Verdict, j.View = in.Verdict, in.view()
	share(j.View, r.view)
	if r.reading = nil; unstreamed != "" && len(j.Unread) == 0 {
		r.reading = &Reading{facts: r.CheckpointFacts, artifacts: j.Verdict.Artifacts, evidence: unstreamed}
	}
	j.Reading = r.reading
	return j
}

// child looks up a file that a checkpoint references.
func (n *Namespace) child(r *retained, key File) (*childFact, checkpoint.Presence) {
	if f := n.files[key]; f != nil && f.child != nil {
		return f.child, checkpoint.Present
	}
	presence := n.absence(key.Kind, key.Name, &r.Meta)
	if presence == checkpoint.Pending && r.gone[key] {
		presence = checkpoint.Missing
	}
	return nil, presence
}

// loadInput collects what the pointers beside a checkpoint come to.
func (n *Namespace) loadInput(r *retained, t checkpoint.Template, acquired time.Time) loadInput {
	in := loadInput{ours: r.StoredEvidence != ""}
	output := n.outputs[checkpoint.OrdinaryName(t.Name)]
	if in.ours || output == nil {
		return in
	}
	in.setID = output.setID
	in.current = !acquired.IsZero() && !output.written.Before(acquired.Truncate(time.Second))
	for i := range output.Pointers {
		if other := n.retained[output.Pointers[i].Name]; other != nil {
			in.pointers = append(in.pointers, other.proof)
			continue
		}
		missing := proof{state: checkpoint.Unknown}
		if n.absence(v1alpha1.KindCfg, output.Pointers[i].Name, nil) == checkpoint.Missing {
			missing.state = checkpoint.Damaged
		}
		in.pointers = append(in.pointers, missing)
	}
	return in
}

// share lets a view have the parts that did not change from the one before it.
func share(v, before *views.RetainedCheckpoint) {
	if before != nil {
		keep(&v.Status.Configuration, before.Status.Configuration)
		keep(&v.Status.Artifacts, before.Status.Artifacts)
		keep(&v.Status.Conditions, before.Status.Conditions)
	}
}

func keep[T any](now *T, before T) {
	if equality.Semantic.DeepEqual(before, *now) {
		*now = before
	}
}

// outputOf returns a template's ordinary output: by its name, and only if the
// template owns it.
func (n *Namespace) outputOf(t checkpoint.Template) (*Output, checkpoint.Presence) {
	name := checkpoint.OrdinaryName(t.Name)
	output := n.outputs[name]
	switch {
	case output == nil:
		return nil, n.absence(v1alpha1.KindCfg, name, nil)
	case t.OwnerProblem(output.owner, n.name) != "":
		return nil, checkpoint.Missing
	}
	return output, checkpoint.Present
}

// leadershipOf returns a template with its Leases and the intent that follows from them.
func (n *Namespace) leadershipOf(template string) leadership {
	l := leadership{Template: n.templates[template]}
	if l.Template != nil {
		l.Leases = leasesOf(l.Template, n.leases)
		l.Intent = fencing.Effective(l.Leases.Election, l.Leases.Retained, l.Template.UID)
	}
	l.Leases.Absence = n.absence(KindLease, "", nil)
	return l
}

// intent computes the view of one template's intent, nil without the template.
func (n *Namespace) intent(name string) *views.DeploymentIntent {
	t := n.templates[name]
	if t == nil {
		return nil
	}
	in := intentInput{leadership: n.leadershipOf(name), Absence: n.absence(v1alpha1.KindCfg, checkpoint.OrdinaryName(name), nil)}
	for each := range n.ofTemplate[name] {
		if v := n.retained[each].view; v != nil {
			in.Checkpoints = append(in.Checkpoints, v)
		}
	}
	if output, _ := n.outputOf(checkpoint.Template{Namespace: n.name, Name: t.Name, UID: t.UID}); output != nil {
		in.Pods = output.Pods
	}
	slices.SortFunc(in.Checkpoints, func(a, b *views.RetainedCheckpoint) int { return strings.Compare(a.Name, b.Name) })
	return in.view()
}

// Reading is what a stream of a checkpoint's bytes must find: the bytes that its
// verdict is about.
type Reading struct {
	facts     *checkpoint.CheckpointFacts
	artifacts []checkpoint.ArtifactVerdict
	evidence  string
}

// ErrChanged says that bytes are not those that a verdict was about.
var ErrChanged = errors.New("what is stored changed while it was read")

// Stream computes the content checksum of a configuration and of files that are
// asked for one at a time. It fails with ErrChanged if they are other bytes.
func (r *Reading) Stream(configuration []byte, load func(File) ([]byte, error)) (string, error) {
	if checkpoint.FileChecksum(configuration) != r.facts.Configuration.FileChecksum() {
		return "", fmt.Errorf("the configuration: %w", ErrChanged)
	}
	stored := make(map[checkpoint.Descriptor]*checkpoint.ArtifactVerdict, len(r.artifacts))
	for i := range r.artifacts {
		stored[r.artifacts[i].Descriptor] = &r.artifacts[i]
	}
	return checkpoint.StreamContentChecksum(r.facts, configuration, func(d checkpoint.Descriptor) ([]byte, error) {
		artifact := stored[d]
		content, err := load(File{artifact.Kind, artifact.Object})
		if err == nil && checkpoint.FileChecksum(content) != artifact.Checksum {
			err = ErrChanged
		}
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", artifact.Kind, artifact.Object, err)
		}
		return content, nil
	})
}

// Reading returns what a stream of a checkpoint must find, or nil if none is
// wanted any more.
func (n *Namespace) Reading(name string) *Reading {
	if r := n.retained[name]; r != nil {
		return r.reading
	}
	return nil
}

// Remember keeps the content checksum that a stream found. It belongs to the
// bytes, so it is true whatever happened meanwhile.
func (n *Namespace) Remember(name string, read *Reading, checksum string) {
	r := n.retained[name]
	if r == nil || r.UID != read.facts.UID {
		return
	}
	if _, known := r.checksumOf(read.evidence); !known {
		kept := r.compositions[max(0, len(r.compositions)+1-maxCompositions):]
		// Never in place: the bytes may belong to the facts that came before.
		r.compositions = append(slices.Clip(kept), composition{read.evidence, checksum})
	}
	n.staleCheckpoints.Insert(name)
}
