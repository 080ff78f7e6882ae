// Package haproxy controls a running HAProxy through its master and worker sockets. It sends CLI
// commands, observes the processes, reloads, and ends old workers. It knows nothing about outputs.
package haproxy
