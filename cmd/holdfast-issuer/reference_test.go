package main

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestReference_Flags(t *testing.T) {
	reference.Check(t, "../../docs/reference/flags.md", "holdfast-issuer", reference.Program(t, newCommand, nil))
}
