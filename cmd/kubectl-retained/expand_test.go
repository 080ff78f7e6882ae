package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestExpand_PrintsEquivalentCustomTemplate(t *testing.T) {
	fleet := libraryTemplate(t) + "    tls: {hsts: max-age=60}\n"
	code, custom, errOut := runPlugin(t, fleet, "kubectl-retained", "expand", "-f", "-")
	if code != 0 || !strings.Contains(custom, "hsts: max-age=60") || !strings.Contains(custom, "\n      frontend web\n") {
		t.Fatalf("exit code %d: %s%s", code, errOut, custom)
	}
	expectLocalDiff(t, "", custom+plainIngress, 1, "added   x.example/ -> Service web:80")

	_, again, _ := runPlugin(t, custom, "kubectl-retained", "expand", "-f", "-")
	if diff := cmp.Diff(custom, again); diff != "" {
		t.Errorf("expanding a custom template (-want +got):\n%s", diff)
	}
}

func TestExpand_NamesInvalidField(t *testing.T) {
	code, _, errOut := runPlugin(t, libraryTemplate(t)+"  maps: {hosts.map: {template: x}}\n", "kubectl-retained", "expand", "-f", "-")
	if code != exitError || !strings.Contains(errOut, "edge/edge: spec.maps") {
		t.Errorf("exit code %d: %s", code, errOut)
	}
}
