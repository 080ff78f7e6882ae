// Package quarantine decides which input is at fault when the newest inputs do not
// produce a valid output, and what to deploy instead.
//
// Machine is a pure state machine. The caller asks it for an Attempt, renders and
// validates that attempt, and reports the Result. The machine answers with a Decision:
// try again, deploy, or blocked. It never reads a clock, logs or calls an API.
//
// The principle is that only an input that changed can be at fault:
//
//  1. Try the newest template with all objects that are not quarantined.
//  2. If that fails and the template is new, fall back to the last known good template.
//     In strict mode the result is blocked. A template that was never accepted cannot
//     cause an object to be quarantined. It is retried with backoff when objects change.
//  3. If the last known good template fails, search the objects that changed since they
//     were accepted. The search starts at the objects that the error names and then
//     bisects. Of two changed objects that conflict, the one created later is at fault.
//  4. If the unchanged objects fail by themselves, the result is blocked. The exception
//     is a deletion that breaks only objects in its own namespace. Those are quarantined.
//  5. A quarantined object keeps its last accepted revision, or is omitted if it has none.
//     A deleted object is never used again. An object is retried when it changes, when
//     the template changes, and with backoff.
//  6. A search works on a fixed snapshot and ends within MaxAttempts. Meanwhile a leader
//     that has deployed keeps deploying endpoint changes, also while an attempt is being
//     validated. A leader that has not deployed finishes the search first.
//  7. Without a complete Record, a result that leaves out an object is deployed only if it
//     keeps every route that is being served.
//  8. Inputs.Override lets the newest template quarantine any object.
//  9. Valid objects for which there is no room are quarantined too. There can be thousands, so
//     they are refused in groups and retried together, soon after any deletion.
package quarantine
