package ingress

import (
	"fmt"
	"strings"
	"testing"
)

// numbered formats the numbers below count and joins the results.
func numbered(count int, format, separator string) string {
	words := make([]string, count)
	for i := range words {
		words[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(words, separator)
}

func TestCountRoutes(t *testing.T) {
	for _, tc := range []struct {
		name, words, annotations string
		want                     int
	}{
		{"a default backend", "default", "", 1},
		{"rules without paths", "x.example y.example", "", 2},
		{"paths", "x.example/a x.example/b", "", 2},
		{"an ordinary site", "shop.apps.example.org/ tls:shop-tls:shop.apps.example.org", "allowlist-source-range=10.0.0.0/8 & proxy-read-timeout=60", 1},
		{"a long path", "x.example/" + strings.Repeat("a", 1024), "", 5},
		{"a path that grows when it is escaped", "x.example/" + strings.Repeat("ü", 512), "", 13},
		{"TLS hosts without a rule", "*.x.example/ tls::" + numbered(99, "h%d.x.example", ","), "", 100},
		{"Secrets", "x.example/ " + numbered(10, "tls:s%d", " "), "", 10},
		{"a source list", "x.example/", "denylist-source-range=" + numbered(200, "10.0.0.%d", ","), 15},
		{"annotations that reach no output", "x.example/", "example.org/note=" + strings.Repeat("a", 9000), 1},
	} {
		i := parseIngress(t, "1 a/a "+tc.words)
		i.Annotations = annotationsOf(tc.annotations)
		if got := CountRoutes(i); got != tc.want {
			t.Errorf("%s: CountRoutes() = %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestDecide_ChargesDormantIngressesButNamesLargestConsumer(t *testing.T) {
	in := inputOf(t, "1 paths/a "+numbered(40, "p.example/%d", " ")+
		"; 1 filler/a *.f.example/ tls::"+numbered(19, strings.Repeat("x", 60)+"%d.f.example", ",")+
		"; 2 dormant/a *.f.example/ tls:large:"+numbered(499, "h%d.f.example", ","))
	in.Secrets = []*Secret{secretOf(t, "dormant/large", 2027, "x.example"), secretOf(t, "dormant/unused", 2027, "x.example")}
	for _, s := range in.Secrets {
		s.bytes = 3 * secretRouteBytes
	}
	usage := decide(t, in, Options{}).Usage
	if got := usage.Namespaces["dormant"]; got.Routes != 503 || got.RouteLimit != 1000 {
		t.Errorf("the dormant namespace has %+v, want 503 of 1000 routes", got)
	}
	if got := usage.LargestNamespace(); got != "filler" {
		t.Errorf("LargestNamespace() = %q, want filler", got)
	}
}

func TestDecide_BoundsWorkForTLSLists(t *testing.T) {
	const hosts = 100
	for name, entries := range map[string]string{
		"a repeated wildcard":          "tls:s:" + strings.Repeat("*.x.example,", 2000),
		"a wildcard with many Secrets": numbered(2000, "tls:s%d:*.x.example", " "),
		"entries without hosts":        numbered(2000, "tls:s%d", " "),
	} {
		decider := Decider{Options: Options{Class: "holdfast"}}
		result := decider.Decide(inputOf(t, "1 a/a "+numbered(hosts, "h%d.x.example/", " ")+" "+entries))
		c := decider.last.ingresses[0]
		visits := 0
		for at := range c.Spec.TLS {
			visits += len(decider.last.tlsHosts(c, at))
		}
		if len(result.Secure) != hosts || visits > hosts*maxSecretsPerName || len(result.Problems) > 2*maxProblems {
			t.Errorf("%s: %d TLS hosts took %d visits and caused %d problems", name, len(result.Secure), visits, len(result.Problems))
		}
	}
}
