//go:build race

package server

// raceEnabled is true when the race detector is on, which inflates memory measurements.
const raceEnabled = true
