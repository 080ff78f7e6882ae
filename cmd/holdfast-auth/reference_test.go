package main

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestReference_Flags(t *testing.T) {
	reference.Check(t, "../../docs/reference/flags.md", "holdfast-auth", reference.Program(t, newCommand, nil))
}
