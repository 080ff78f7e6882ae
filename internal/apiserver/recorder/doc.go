// Package recorder turns the observations of fleets into records of the change log.
//
// The feed passes every evaluation of a fleet to Recorder.Observe, which only queues it. Damage that is repaired a
// moment later is therefore recorded, and a log that cannot be written never delays a view.
//
// The pure types deployments, weakenings, integrity and health decide what to record. They store nothing, and resume
// from the fleet's records. A fleetLog runs them, reads content, appends the records and accounts for gaps.
package recorder
