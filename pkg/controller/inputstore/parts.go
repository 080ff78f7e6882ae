package inputstore

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// maxHTTPResources bounds the references in the intent.
const maxHTTPResources = 64

// part is the content of one Secret: a template, an HTTP resource, a delta, a piece (a group of watched objects), or an index,
// which lists the references of the pieces.
type part struct {
	// what names the part in messages.
	what      string
	reference string
	// size is the length of the content. compressed compresses it on the first call, after which the part no longer
	// keeps the original in memory.
	size       int
	compressed func() []byte
}

func newPart(what string, content []byte) part {
	return part{
		what: what, reference: digest(content), size: len(content),
		compressed: sync.OnceValue(func() []byte { return compress(content) }),
	}
}

// parts is the encoded form of a State. It is immutable.
type parts struct {
	// encodings has the objects of the intended output, followed by the last known good ones and those for its checkpoint, if needed.
	encodings []*encoding
	all       []part
	// refs is what the intent records if all parts are stored.
	refs fencing.InputRefs
	// checkpoint is what the output's checkpoint keeps if all parts are stored. It is zero if the State has no Output.
	checkpoint fencing.InputRefs
	// indexes maps the reference of each index to those of the pieces that it lists.
	indexes map[string][]string
	// deltaReference is empty if the State has no delta.
	deltaReference string
	// problems describes the content that exceeds a limit and is left out.
	problems []string
}

// encodeParts reuses what it can of known.
func encodeParts(state State, known []*encoding) *parts {
	objects := encoder{known: slices.Clip(known), hashes: state.Hashes}
	p := &parts{indexes: map[string][]string{}}
	p.refs = p.addInputs(state.InputContent, objects.encode(state.Objects, state.Held))
	if state.Proven != nil {
		p.refs.Proven = new(p.addInputs(*state.Proven, objects.encode(state.Proven.Objects, state.Held)))
		p.refs.Proven.PlanID = state.Proven.PlanID
	}
	if state.Delta != nil {
		p.deltaReference = p.add(newPart("the difference from the last checkpoint", state.Delta))
	}
	if state.Output.Checksum != "" {
		// A held change copies the revision in use. That of a Secret must not outlast the hold.
		held := slices.DeleteFunc(slices.Clone(state.Held), func(h queue.Held) bool { return h.Old != nil && h.Old.GetKind() == "Secret" })
		p.checkpoint = p.refs
		if len(held) < len(state.Held) {
			p.checkpoint = p.addInputs(state.InputContent, objects.encode(state.Objects, held))
		}
	}
	return p
}

// addInputs adds the parts for one set of inputs, and returns their references. objects is the encoding of in.Objects.
func (p *parts) addInputs(in InputContent, objects *encoding) fencing.InputRefs {
	refs := fencing.InputRefs{HTTPResources: map[string]string{}, Override: in.Override}
	refs.Template = p.add(newPart("the template", in.Template.content))
	for i, url := range slices.Sorted(maps.Keys(in.HTTPResources)) {
		if i == maxHTTPResources {
			p.addProblem("cannot store more than %d HTTP resources", maxHTTPResources)
			break
		}

		refs.HTTPResources[url] = p.add(newPart("an HTTP resource", []byte(in.HTTPResources[url])))
	}

	p.encodings = append(p.encodings, objects)
	index := []string{}
	for _, piece := range objects.pieces {
		index = append(index, p.add(piece.part))
		for _, namespace := range piece.omittedNamespaces {
			p.addProblem("cannot store the objects of namespace %s: their names and hashes exceed %d KiB; "+
				"delete its unused objects, and limit them with a ResourceQuota", namespace, maxPieceBytes>>10)
		}

		if keys := piece.heldWithoutContent; len(keys) > 0 {
			p.addProblem("cannot store the last known good version of %d objects with a held change, such as %s: "+
				"their namespace does not fit into %d KiB", len(keys), keys[0], maxPieceBytes>>10)
		}
	}

	refs.Index = p.add(newPart("the objects", encode(index)))
	p.indexes[refs.Index] = index
	return refs
}

func (p *parts) addProblem(format string, args ...any) {
	if problem := fmt.Sprintf(format, args...); !slices.Contains(p.problems, problem) {
		p.problems = append(p.problems, problem)
	}
}

func (p *parts) add(next part) (reference string) {
	if !slices.ContainsFunc(p.all, func(other part) bool { return other.reference == next.reference }) {
		p.all = append(p.all, next)
	}
	return next.reference
}

// storedRefs returns refs without the parts that are not stored.
func (p *parts) storedRefs(refs fencing.InputRefs, stored sets.Set[string]) fencing.InputRefs {
	if !stored.Has(refs.Template) {
		refs.Template = ""
	}

	refs.HTTPResources = maps.Clone(refs.HTTPResources)
	maps.DeleteFunc(refs.HTTPResources, func(_, reference string) bool { return !stored.Has(reference) })

	// Without one of its pieces, an index would make served objects look new.
	if !stored.Has(refs.Index) || !stored.HasAll(p.indexes[refs.Index]...) {
		refs.Index = ""
	}
	if refs.Proven != nil {
		refs.Proven = new(p.storedRefs(*refs.Proven, stored))
	}
	return refs
}
