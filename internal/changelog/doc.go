// Package changelog groups the change log: package record defines and verifies its signed records, and package store
// keeps them in Secrets. The API server writes the log, and the kubectl plugin can read it without the API server.
//
// The group may import inspect, stored, pkg/apis and util.
package changelog
