// Package krew tests the release artifacts for Krew, the kubectl plugin manager: the archives, and
// the manifest that lists their digests.
package krew
