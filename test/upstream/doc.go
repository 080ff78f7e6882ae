// Package upstream reproduces the limits of HAProxy that the built-in template cannot work around. Each test runs a small
// configuration from testdata, without any part of Holdfast, and fails if HAProxy no longer has the limit.
//
// Some results depend on timing, so the tests run only with make test-upstream.
package upstream
