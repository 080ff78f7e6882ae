// Package logrelay runs HAProxy as a child process, and copies the lines of its rings to the container's standard output
// and to the agent's pipe.
//
// If HAProxy logs to a descriptor, a thread drops its line while another one is writing. A ring in a memory-mapped file
// has no such loss, and needs no system call. The relay maps each worker's files read-only, so a worker never waits for
// it, and the lines of an old worker outlast that worker. The relay is the container's main process, because the
// container would otherwise end before the last lines are copied.
//
// HAProxy's own ways to read a ring are worse. A ring's server loses the lines of an old worker. "show events -w" keeps
// an old worker alive, and wakes another thread for each line, which raised HAProxy's CPU time by 10% to 40% on busy cores.
//
// # Limitations
//
//   - HAProxy does not promise to keep the layout of the files. With another branch than knownBranch, the relay therefore
//     steps aside, and HAProxy logs to its descriptors.
//   - If a destination blocks until a ring is full, the relay skips that ring's unread lines and says so. HAProxy does not
//     count them.
//   - HAProxy keeps only the files of its two newest workers. The relay must claim a file before two more reloads.
package logrelay
