// Package recorder turns the observations of fleets into records of the change log.
//
// The feed passes every evaluation of a fleet to Recorder.Observe, which only queues it. Damage that is repaired a
// moment later is therefore recorded, and a log that cannot be written never delays a view.
//
// The pure types deployments, weakenings, integrity and health decide what to record. They store nothing, and resume
// from the fleet's records. A fleetLog runs them, reads content, appends the records and accounts for gaps.
//
// # Health records and rate limits
//
// A Health record describes a changed condition, a pin with its reason, or a new leader with its epoch. A term that
// only a change of the pin began has no record of its own. A rollback also adds a Deployed record that names the
// checkpoint, and Weakened records like any other output.
//
// A leader that crashes in a loop must not push other records out. Leaders, and each condition, therefore get 100
// records, and regain one every three hours. A record says if the next one is delayed. That one has the state at the
// end of the delay, so epochs are skipped.
//
// If a namespace has used up its allowance of Weakened records, the latest one says how long the next may be delayed.
// The timestamp of a delayed record is the time at which it was written, so --since finds it.
//
// The HTML report marks its count of openings (losses of protection) as incomplete while the change log has a gap that
// may hide an opening. For example, a write of the log has failed, or one tenant has caused WeakeningsDropped. The
// count stays incomplete until the Gap record is pruned. If you generate the report with only the retained-viewer role,
// it cannot detect records that have not been written yet.
package recorder
