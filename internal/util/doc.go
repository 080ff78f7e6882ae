// Package util groups small helpers that several programs share, and that know nothing about Holdfast's objects.
//
// The group imports no other group.
package util
