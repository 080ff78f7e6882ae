package controller

// The tests that run complete controllers are in the package controller_test, because their fixture imports this one.
const (
	ConflictInterval      = conflictInterval
	FirstStandbyCheck     = firstStandbyCheck
	StandbyCheckInterval  = standbyCheckInterval
	HapticName            = hapticName
	LabelChart            = labelChart
	LabelComponent        = labelComponent
	LabelName             = labelName
	ReasonHAPTICInstalled = reasonHAPTICInstalled
	ReasonNoLeader        = reasonNoLeader
)
