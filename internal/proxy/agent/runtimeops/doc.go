// Package runtimeops plans the operations that take a running HAProxy worker from one plan to another without a reload.
// The controller computes them with Diff, package api carries them, and package runtimeapi runs them.
//
// The package is pure.
package runtimeops
