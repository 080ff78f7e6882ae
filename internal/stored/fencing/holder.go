package fencing

import "strings"

// RecoveryHolderSuffix follows the pod's name in the identity of a recovery controller. A pod's name has no underscore.
const RecoveryHolderSuffix = "_recovery"

// IsRecoveryHolder reports whether the holder of a Lease is a recovery controller, which starts pods but never renders.
func IsRecoveryHolder(holder string) bool { return strings.Contains(holder, RecoveryHolderSuffix+"_") }

// PodOf returns the name of the pod in the identity of a controller, which has the form POD_RANDOM.
func PodOf(holder string) string {
	name, _, _ := strings.Cut(holder, "_")
	return name
}
