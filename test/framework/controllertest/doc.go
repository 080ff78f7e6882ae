// Package controllertest runs complete controllers against a fake API server and fake agents, in virtual time.
//
// Each fixture builds on the previous one:
//
//   - Install provides the API server. The test adds the template, the pods and the controllers.
//   - RunScenario adds a proxy pod, a small template, watched objects and a scripted HAProxy.
//   - RunTenants adds the built-in template and two sites. RunGateways has two sites behind a Gateway instead.
//
// Prefer the smallest one, because rendering the built-in template takes most of a test's time. A rule of routing needs no
// controller: add a pair of files to internal/routes/testdata.
//
// Tests import this package with a dot, because nearly every line of a scenario uses it.
//
// Set HOLDFAST_TEST_LOG=1 to print the controllers' logs.
package controllertest
