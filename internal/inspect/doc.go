// Package inspect groups the code that reads a finished output: what it serves, and who can reach it. The controller's
// removal check, the views and the kubectl plugin share it, so that they judge an output alike.
//
// The group is pure. It may import routes, stored, haproxy/syntax, package endpoints and util.
package inspect
