package store

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
)

// maxHTTPResources bounds the references in the intent.
const maxHTTPResources = 64

// part is the content of one Secret.
type part struct {
	// what names the part in messages.
	what      string
	reference string
	content   []byte
}

// parts is the encoded form of a State. It is immutable.
type parts struct {
	// all lists every part. The other fields hold references to them.
	all           []part
	template      string
	httpResources map[string]string
	// quarantine has the revisions of each namespace and then the list. It is empty if the list is.
	quarantine []string
	// problems describes the content that exceeds a limit and is left out.
	problems []string
}

func encodeParts(state State) *parts {
	p := &parts{httpResources: map[string]string{}}
	p.template = p.add("the template", encode(state.Spec))
	for i, url := range slices.Sorted(maps.Keys(state.HTTPResources)) {
		if i == maxHTTPResources {
			p.problems = append(p.problems, fmt.Sprintf("cannot store more than %d HTTP resources", maxHTTPResources))
			break
		}
		p.httpResources[url] = p.add("an HTTP resource", []byte(state.HTTPResources[url]))
	}
	if len(state.Quarantined) > 0 {
		p.addQuarantined(state.Quarantined)
	}
	return p
}

func (p *parts) add(what string, content []byte) (reference string) {
	reference = digest(content)
	if !p.has(reference) {
		p.all = append(p.all, part{what: what, reference: reference, content: content})
	}
	return reference
}

func (p *parts) has(reference string) bool {
	return slices.ContainsFunc(p.all, func(other part) bool { return other.reference == reference })
}

func (p *parts) addQuarantined(entries []core.Entry) {
	list := quarantineList{Revisions: map[string]string{}}
	for _, e := range entries {
		list.Entries = append(list.Entries, storedEntry{
			Resource: e.Key.Resource, Namespace: e.Key.Namespace, Name: e.Key.Name,
			UID: e.UID, Hash: e.Hash, Reason: e.Reason, Unserved: e.Unserved, RetryDue: e.RetryDue,
		})
	}
	byNamespace, overBudget := groupRevisions(entries)
	if len(overBudget) > 0 {
		p.problems = append(p.problems, fmt.Sprintf("cannot store the last accepted revision of %d quarantined objects, such as %s: a namespace is limited to %d KiB",
			len(overBudget), overBudget[0], namespaceBudget>>10))
	}
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		reference := p.add(describeRevisions(namespace), encode(byNamespace[namespace]))
		list.Revisions[namespace] = reference
		p.quarantine = append(p.quarantine, reference)
	}
	p.quarantine = append(p.quarantine, p.add("the quarantine list", encode(list)))
}

// references returns what the intent may record about state, given the parts that are stored.
func (p *parts) references(state State, stored sets.Set[string]) fencing.Inputs {
	refs := fencing.Inputs{Override: state.Override}
	if stored.Has(p.template) {
		refs.Template = p.template
	}
	for url, reference := range p.httpResources {
		if !stored.Has(reference) {
			continue
		}
		if refs.HTTPResources == nil {
			refs.HTTPResources = map[string]string{}
		}
		refs.HTTPResources[url] = reference
	}
	// Reference the quarantine list only with all of its revisions. Without a list, the next leader
	// deploys nothing that would remove a served route. An incomplete list would make it drop the
	// routes of quarantined objects.
	listStored := stored.HasAll(p.quarantine...)
	if listStored && len(p.quarantine) > 0 {
		refs.Quarantine = p.quarantine[len(p.quarantine)-1]
	}
	// ResourceVersions tells the next leader which objects were already validated. It is misleading
	// without the template and the quarantine list.
	if listStored && refs.Template != "" {
		refs.ResourceVersions = state.ResourceVersions
	}
	return refs
}
