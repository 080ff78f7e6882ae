// Package filestore manages the directory that the agent shares with HAProxy. It stages, verifies
// and removes file sets, each of which holds the files of one output. Package server decides which
// set is current.
package filestore
