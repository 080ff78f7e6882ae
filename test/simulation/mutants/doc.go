// Command mutants runs mutation tests against the simulation. Each mutant disables one safety
// check in the controllers. The command runs schedules until the simulation reports a violation,
// and fails if a mutant is never detected.
//
// The production code contains no switches for this. Mutants are text replacements in source
// files, and "go test -overlay" compiles all of them into one simulation binary. An environment
// variable selects the active mutant. The text to replace must occur exactly once, so a mutant
// that no longer matches the code causes an error.
package main
