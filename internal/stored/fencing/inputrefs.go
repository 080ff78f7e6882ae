package fencing

import "slices"

// maxFormerTemplates bounds InputRefs.FormerTemplates, because every intent write repeats the list.
const maxFormerTemplates = 5

// InputRefs references the stored inputs of an output, from which a new leader continues. Their content is stored in
// Secrets. Every reference is the SHA-256 of that content, in hex. An empty reference means that the part is not stored.
type InputRefs struct {
	// Template references the template's spec.
	Template string `json:"template,omitempty"`
	// FormerTemplates are the hashes of the last revisions that were in force before, newest first. Their content is not stored.
	FormerTemplates []string `json:"formerTemplates,omitempty"`
	// HTTPResources references the body of each HTTP resource, by the hash of its URL.
	HTTPResources map[string]string `json:"httpResources,omitempty"`
	// Index references the list of pieces. A piece is a group of watched objects that is stored in one Secret. Together,
	// the pieces have the rendered objects and the held changes.
	Index string `json:"index,omitempty"`
	// Override is the hash of the last override annotation that was used or has expired. The IDs of later refusals
	// depend on it, so the same annotation does not work again.
	Override string `json:"override,omitempty"`
	// Release is the version and commit of the controller that rendered the output. It is empty after a rollback.
	Release string `json:"release,omitempty"`
	// Proven references the last known good inputs, to revert to if the pods reject the output. It is removed after a receipt.
	// After a rollback, it has only an Index; see KeptIndex.
	Proven *InputRefs `json:"proven,omitempty"`
	// PlanID identifies the output. It is set only in Proven.
	PlanID string `json:"planID,omitempty"`
}

// AfterRollback returns the references of a rollback that replaces the intent with r. They have no base, so a leader that
// resumes cannot return to the replaced output. It continues from Intent.PinnedInputs.
func (r InputRefs) AfterRollback() InputRefs {
	// Without Override, the same annotation would again let the removal check accept the loss that the rollback undoes.
	next := InputRefs{Override: r.Override, FormerTemplates: r.TemplatesBefore("")}

	index := r.Index
	if index == "" && r.Proven != nil {
		index = r.Proven.Index
	}
	if index != "" {
		// The signed fields are frozen, so the index is kept as last known good inputs. Without a template, they never become the base.
		next.Proven = &InputRefs{Index: index}
	}
	return next
}

// KeptIndex references the objects of the last rendered output, if a rollback has replaced that output and kept them.
// Otherwise it is empty. They include the edits that the rollback has undone, so they must not become the base.
func (r InputRefs) KeptIndex() string {
	if r.Release != "" || r.Proven == nil {
		return ""
	}
	return r.Proven.Index
}

// TemplatesBefore returns the FormerTemplates of the intent that follows r. next is the hash of that intent's template
// revision, or "" for a rollback.
func (r InputRefs) TemplatesBefore(next string) (former []string) {
	for _, hash := range slices.Concat([]string{r.Template}, r.FormerTemplates) {
		if hash != "" && hash != next && len(former) < maxFormerTemplates {
			former = append(former, hash)
		}
	}
	return former
}
