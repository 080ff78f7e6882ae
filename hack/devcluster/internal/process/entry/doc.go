// Package entry is the first code that runs in every container. The node re-executes this binary
// in new mount and PID namespaces. This package then builds the private root file system, mounts
// the volumes, switches user and executes the container's command.
//
// It runs from init and imports only the standard library and one path library without
// dependencies. Go initializes packages in import path order once their imports are initialized,
// so this package runs before all of Kubernetes. A container therefore starts in a few
// milliseconds rather than 100.
package entry
