// Package check validates a complete output by running the controller's own HAProxy binary
// with -c and -dr.
//
// It guarantees that:
//
//   - An output is valid only if HAProxy exits with code 0. It may run without the crt-list lines that
//     it has accepted before with the same certificates and settings, and without the backends and maps that
//     inherit their validation. A recovery and its rehearsal always check everything.
//   - HAProxy sees the same relative file paths and environment variable names as in a proxy pod.
//   - One check runs at a time, and the waiting check with the highest priority runs next.
//   - An output cannot make HAProxy run code or open other files, unless Checker.AllowUnsafe is set.
//   - No process survives a timeout.
//
// The temporary directory of a check contains private keys. Checker.Sweep removes directories that
// a killed process left behind.
//
// The binary may differ from the one in the proxy pods, and haproxy -c cannot detect runtime
// problems such as a port that is in use. Only a reload in the pod proves that an output works.
// The check prevents clearly invalid outputs from becoming the intent.
//
// Messages and warnings can quote the output. Callers must redact secrets before showing them.
//
// A process skips only the certificates that it has checked itself. Its first check loads them in batches of 500, which
// takes less memory.
package check
