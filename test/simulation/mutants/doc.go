// Command mutants runs mutation tests against the simulation. Each mutant disables one safety
// check in the controllers or in the agent's fence. The command runs the test that the table names for it, or random
// schedules until the first violation, and fails if a mutant is not detected. -run selects mutants
// by name.
//
// The production code contains no switches for this. Mutants are text replacements in source
// files, and "go test -overlay" compiles all of them into one simulation binary. An environment
// variable selects the active mutant. The text to replace must occur exactly once, so a mutant
// that no longer matches the code causes an error.
package main
