package checkpoint

// Presence is the result of looking up an object.
type Presence uint8

const (
	// Missing means that the object does not exist.
	Missing Presence = iota
	// Present means that the object was found and read.
	Present
	// Forbidden means that RBAC denies reading the object.
	Forbidden
	// Pending means that the object has not been read yet.
	Pending
	// NotInInput means that the input files do not contain the object. It may still exist in the
	// cluster.
	NotInInput
	// InconsistentInput is like NotInInput, for input files whose kinds were exported one after
	// another while outputs changed.
	InconsistentInput
)

// Reason returns the reason and message to report for an object that is not Present.
func (p Presence) Reason() (Reason, string) {
	cause, message := p.cause()
	return cause.Reason(), message
}

func (p Presence) cause() (Cause, string) {
	switch p {
	case Forbidden:
		return CauseNotPermitted, "permission to read it was denied"
	case Pending:
		return CauseVerifying, "not read yet"
	case NotInInput:
		return CauseNotGiven, "not in the input"
	case InconsistentInput:
		return CauseDifferentMoments, "not in the input, whose objects were exported at different times"
	}
	return CauseChildMissing, "the referenced object does not exist"
}
