package runtimeops

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestDiff_ServersWithDefaults(t *testing.T) {
	for keywords, inPlace := range map[string]bool{
		"proto h2": true,
		"ssl verify none alpn h2,http/1.1 sni req.hdr(host),field(1,:)":                  true,
		"ssl verify required ca-file ssl/ca.pem verifyhost a.example sni str(a.example)": true,

		"ssl verify none check":              false, // checks of an added server do not start by themselves
		"ssl verify none crt client.pem":     false,
		"ssl verify":                         false,
		"ssl verify optional":                false,
		"proto fcgi":                         false,
		"ssl ca-file @system-ca":             true,
		"ssl ca-file @other":                 false,
		"ssl ca-file ${CA}":                  false,
		`ssl ca-file "a b"`:                  false,
		"ssl verifyhost a;shutdown":          false,
		"ssl sni req.hdr(host),map(sni.map)": false,
	} {
		t.Run(keywords, func(t *testing.T) {
			withServer := func(balance string, s plan.Server) *plan.Plan {
				words := strings.Fields(keywords)
				b := plan.Backend{Balance: balance, DefaultServer: []plan.Keyword{{Name: words[0], Args: words[1:]}}, Servers: []plan.Server{s}}
				b.Shape, b.ShapeReason = b.ComputeShape()
				spec := baseSpec()
				spec.backends["b"] = b
				return spec.plan(t)
			}
			first := plan.Server{Name: "s1", Address: "10.0.0.1", Port: 80}
			replaced := plan.Server{Name: "s2", Address: "10.0.0.2", Port: 80}
			moved := plan.Server{Name: "s1", Address: "10.0.0.2", Port: 80}
			for change, next := range map[string]plan.Server{"replaced": replaced, "moved": moved} {
				if ops, ok := Diff(withServer("", first), withServer("", next)); ok != inPlace {
					t.Errorf("server %s: Diff() = %+v, %t, want %t", change, ops, ok, inPlace)
				}
			}
			if ops, ok := Diff(withServer("source", first), withServer("source", replaced)); ok {
				t.Errorf("server replaced with hash balancing: Diff() = %+v, want a reload", ops)
			}
		})
	}
}
