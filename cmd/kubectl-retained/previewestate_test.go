package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// This test follows docs/tasks/migrate-from-ingress-nginx.md. A test of the chart renders the golden values.
func TestPreview_OrdinaryEstateMovesWithoutEdits(t *testing.T) {
	const golden = "testdata/estate.values.golden"
	objects := read(t, "testdata/estate/ingress-nginx.yaml") + "---\n" + read(t, "testdata/estate/ingresses.yaml")
	clitest.WantText(t, wantPreview(t, 1, objects, "", ""), "Ingresses of class nginx: 21", "refused: 0")

	values := wantPreview(t, 1, objects, "", "-o values")
	if *update {
		write(t, golden, values)
	}
	if diff := cmp.Diff(read(t, golden), values); diff != "" {
		t.Errorf("values (-want +got):\n%s", diff)
	}

	const accepted = "--accept shared/shop.example.com,enable-metrics,enable-opentelemetry,payments/gateway:proxy-ssl-verify-depth"
	out := wantPreview(t, 0, objects, values, accepted)
	wantNoText(t, out, "matches no difference", "These chart values would admit more")

	again := wantPreview(t, 0, objects, values, accepted+" -o values")
	if diff := cmp.Diff(withoutComments(values), withoutComments(again)); diff != "" {
		t.Errorf("values of the second preview (-want +got):\n%s", diff)
	}
}
