//go:build race

package effort

// HasRaceDetector is true if the race detector is on. It slows tests down, and inflates measurements of memory.
const HasRaceDetector = true
