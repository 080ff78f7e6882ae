package fleetstatus

// PinState says how far a pin has been applied.
type PinState string

// Values of PinState.
const (
	// PinPending means that the checkpoint is being read, checked, recorded or sent to the pods.
	PinPending PinState = "Pending"
	// PinApplied means that the intent names the checkpoint, and that every Ready pod runs it.
	PinApplied PinState = "Applied"
	// PinUnusable means that the checkpoint is missing or damaged, or that HAProxy rejects it. It is retried.
	PinUnusable PinState = "Unusable"
)

// Pin is the result of the template's pin. A controller writes it to the report Lease, and the recovery controller to
// the recovery Lease. A report outlasts its writer, so compare Value with the template, and Checksum with the intent.
type Pin struct {
	// Value is the value of the annotation that the result is about.
	Value string   `json:"value"`
	State PinState `json:"state"`
	// Checkpoint is the name of the RetainedCheckpoint. It and Checksum are empty until the checkpoint is verified.
	Checkpoint string `json:"checkpoint,omitempty"`
	Checksum   string `json:"checksum,omitempty"`
	// Message says what a pending pin waits for, or why the pin is unusable.
	Message string `json:"message,omitempty"`
}

// Verdicts returns LeaderReport.Rendering and LeaderReport.InUse of a pinned term. InUse is never False, because a pin says nothing
// about the template.
func (p Pin) Verdicts() (rendering, inUse Verdict) {
	rendering = False(ReasonPinned, "the fleet is pinned, so no change is deployed; run `kubectl retained resume` to remove the pin")
	switch p.State {
	case PinApplied:
		const format = "the proxies run the pinned checkpoint %s; the template is untested, and no change is deployed"
		return rendering, True(ReasonPinned, format, p.Checkpoint)
	case PinUnusable:
		return False(ReasonPinUnusable, "%s", p.Message), Unknown(ReasonPinUnusable, "%s", p.Message)
	}
	return rendering, Unknown(ReasonProgressing, "%s", p.Message)
}
