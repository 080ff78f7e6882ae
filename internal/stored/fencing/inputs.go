package fencing

// Inputs references the stored inputs of an output, from which a new leader continues. Their content is stored in
// Secrets. Every reference is the SHA-256 of that content, in hex. An empty reference means that the part is not stored.
type Inputs struct {
	// Template references the template's spec.
	Template string `json:"template,omitempty"`
	// HTTPResources references the body of each HTTP resource, by the hash of its URL.
	HTTPResources map[string]string `json:"httpResources,omitempty"`
	// Index references the list of the pieces that have the objects and the held changes.
	Index string `json:"index,omitempty"`
	// Override is an opaque ID of the last override annotation that lifted a refusal.
	Override string `json:"override,omitempty"`
	// Release is the version of the controller that rendered the output.
	Release string `json:"release,omitempty"`
	// Proven references the inputs to revert to if the pods reject the output. It is removed after a receipt.
	Proven *Inputs `json:"proven,omitempty"`
	// PlanID identifies the output. It is set only in Proven.
	PlanID string `json:"planID,omitempty"`
}
