package main

import "testing"

func TestPlatformGuide_HasValuesAndCommands(t *testing.T) {
	if _, err := readPlatformGuide("../.."); err != nil {
		t.Fatal(err)
	}
}
