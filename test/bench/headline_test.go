package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestHeadline_NeedsEachFigureOfBothProducts(t *testing.T) {
	c := newComparison(3000)
	c.set(endpointLatency, holdfast, 6.56)
	c.set(endpointLatency, traefik, 2818)
	c.set(applicationLatency, holdfast, 525)
	c.set(applicationLatency, traefik, 4125)
	c.set(churnCPU, holdfast, 4.35)
	if text, err := headline(c); err == nil {
		t.Errorf("without Traefik's CPU usage, got %q, want an error", text)
	}

	c.set(churnCPU, traefik, 156)
	got, err := headline(c)
	if err != nil {
		t.Fatal(err)
	}
	want := `With 3000 applications and one proxy:

* An endpoint change is served after 7 ms (Traefik: 2818 ms).
* A new application is served after 525 ms (Traefik: 4125 ms).
* While endpoints change, Holdfast uses 4% of a core (Traefik: 156%).
`
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("headline (-want +got):\n%s", diff)
	}
}
