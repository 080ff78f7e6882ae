package controller

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/render"
)

func TestChecker_SetsEnvironmentThatTemplatesMayRead(t *testing.T) {
	names := map[string]bool{}
	for _, name := range render.AllowedEnvVars {
		names[name] = true
	}
	for _, variable := range check.Environment {
		name, _, _ := strings.Cut(variable, "=")
		if !names[name] {
			t.Errorf("package check sets %s, which templates may not read", name)
		}
		delete(names, name)
	}
	if len(names) > 0 {
		t.Errorf("templates may read %v, which package check does not set", names)
	}
}
