package fencing

// InputRefs references the stored inputs of an output, from which a new leader continues. Their content is stored in
// Secrets. Every reference is the SHA-256 of that content, in hex. An empty reference means that the part is not stored.
type InputRefs struct {
	// Template references the template's spec.
	Template string `json:"template,omitempty"`
	// HTTPResources references the body of each HTTP resource, by the hash of its URL.
	HTTPResources map[string]string `json:"httpResources,omitempty"`
	// Index references the list of pieces. A piece is a group of watched objects that is stored in one Secret. Together,
	// the pieces have the rendered objects and the held changes.
	Index string `json:"index,omitempty"`
	// Override is the hash of the last override annotation with which the operator let an output pass that the gate had
	// refused. The IDs of later refusals depend on it, so the same annotation does not work twice.
	Override string `json:"override,omitempty"`
	// Release is the version of the controller that rendered the output.
	Release string `json:"release,omitempty"`
	// Proven references the inputs to revert to if the pods reject the output. It is removed after a receipt.
	Proven *InputRefs `json:"proven,omitempty"`
	// PlanID identifies the output. It is set only in Proven.
	PlanID string `json:"planID,omitempty"`
}
