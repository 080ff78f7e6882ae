// Package containerlog stores the output of one container run as timestamped lines and reads it
// back with the options of kubectl logs.
//
// A log is bounded: it is rotated at a size limit, and only one rotated file is kept. Standard
// output and standard error share a file and cannot be told apart.
package containerlog
