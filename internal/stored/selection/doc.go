// Package selection chooses the checkpoint that replacement pods may start from. It must be the
// checkpoint that the intent names, pass verification, and have a receipt. Otherwise the package
// returns a Refusal with the reason.
//
// The package is pure and only looks at stored objects. Package recovery reads those objects, checks
// that the running pods agree with the checkpoint, and acts on the result. It reports problems
// with pods using the same Refusal type.
package selection
