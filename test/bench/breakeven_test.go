package main

import (
	"strings"
	"testing"
)

func TestComparison_PrintBreakEven(t *testing.T) {
	tests := []struct {
		name       string
		traefikMiB float64
		wantRow    string
	}{
		{name: "rounds down", traefikMiB: 290, wantRow: "| 290 | 200 | 600 | 6 | 12 |"},
		{name: "equal memory is not less", traefikMiB: 300, wantRow: "| 300 | 200 | 600 | 6 | 11 |"},
		{name: "a proxy pod saves nothing", traefikMiB: 200, wantRow: "| 200 | 200 | 600 | never | never |"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			c := newComparison(300)
			c.set(idleMemory, traefik, tc.traefikMiB)
			c.set(idleMemory, holdfast, 800)
			byPart := map[string]float64{partController: 400, partServer: 100, partRecovery: 100, partHAProxy: 150, partAgent: 40, partAuth: 10}
			for part, mib := range byPart {
				c.set(idleMemory.of(part), holdfast, mib)
			}

			var got strings.Builder
			c.printBreakEven(&got)
			if want := "| " + idleMemory.Title + " " + tc.wantRow + "\n"; !strings.HasSuffix(got.String(), want) {
				t.Errorf("got %s\nwant the last row to be %s", got.String(), want)
			}
		})
	}
}

func TestComparison_PrintsNoBreakEvenWithoutTraefik(t *testing.T) {
	c := newComparison(300)
	c.set(idleMemory, holdfast, 800)

	var got strings.Builder
	c.printBreakEven(&got)
	if got.Len() > 0 {
		t.Errorf("got %q, want nothing", got.String())
	}
}
