package ingress

import (
	"fmt"
	"strings"
	"testing"
)

// Ingresses that were refused because the fleet is full must not fill it with their hosts.
func TestDecide_BoundsHostsOfOmittedIngresses(t *testing.T) {
	lines := []string{"2 b/b b.example/"}
	label := strings.Repeat("a", 60)
	for i := range 500 {
		lines = append(lines, fmt.Sprintf("held 1 n%d/i%d %s.h%d.example/", i/100, i, label, i))
	}
	result := decide(t, inputOf(t, strings.Join(lines, ";")), Options{})
	bytes := 0
	for _, host := range result.Hosts {
		if strings.HasPrefix(host.Name, label) {
			bytes += len(host.Name)
		}
	}
	if got := summary(result); bytes == 0 || bytes > maxHeldHostBytes || got != "b.example/ b_web_80" {
		t.Errorf("omitted hosts take %d bytes, and the routes are %q; want 1 to %d bytes and b.example", bytes, got, maxHeldHostBytes)
	}
}
