// Package timeutil compares times.
package timeutil

import (
	"slices"
	"time"
)

// Latest returns the latest of one or more times.
func Latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
