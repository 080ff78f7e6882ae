package plan

// The limits of a large fleet are two and a half times those of a standard one, in every unit. One factor therefore
// bounds how much more memory its pods need.
const (
	LargeFiles      = MaxFiles * 5 / 2
	LargeApplyBytes = MaxApplyBytes * 5 / 2
	LargePlanBytes  = MaxPlanBytes * 5 / 2
	largeValues     = MaxValues * 5 / 2
)

// Limits bound the size of one output.
type Limits struct {
	// Files, ApplyBytes, PlanBytes and Values correspond to the constants MaxFiles, MaxApplyBytes and so on.
	Files, ApplyBytes, PlanBytes, Values int
}

var (
	// Standard are the limits that every release accepts.
	Standard = Limits{Files: MaxFiles, ApplyBytes: MaxApplyBytes, PlanBytes: MaxPlanBytes, Values: MaxValues}
	// Large are the limits of a large fleet. Agents accept them in any fleet, and the controller enforces the lower ones.
	Large = Limits{Files: LargeFiles, ApplyBytes: LargeApplyBytes, PlanBytes: LargePlanBytes, Values: largeValues}
)

// LimitsFor returns Large or Standard.
func LimitsFor(isLarge bool) Limits {
	if isLarge {
		return Large
	}
	return Standard
}

// MapEntries returns the limit of map entries. It follows from Values, because each entry counts as four.
func (l Limits) MapEntries() int { return l.Values / 4 }
