package record

// Condition types that exist only in Health records.
const (
	// ConditionFallback is True while the fleet runs on a checkpoint or on the last known good template.
	ConditionFallback = "Fallback"
	// ConditionPinned is True while the template has a pin.
	ConditionPinned = "Pinned"
)
