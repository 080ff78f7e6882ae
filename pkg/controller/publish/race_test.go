//go:build race

package publish

// raceEnabled makes tests run only a sample of similar cases. The race detector is ten times
// slower, and any one of the cases would expose the same races.
const raceEnabled = true
