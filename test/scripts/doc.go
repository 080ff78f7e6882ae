// Package scripts tests the shell scripts in hack that prepare a machine for the demo and the tests.
package scripts
