package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestValidateManifest_Probes(t *testing.T) {
	tests := []struct {
		name   string
		change func(p *Probe)
		field  string // empty when valid
	}{
		{"all fields", func(*Probe) {}, ""},
		{"TCP", func(p *Probe) { *p = Probe{Name: "tcp", Protocol: ProtocolTCP, Port: 65535} }, ""},
		{"TCP with a path", func(p *Probe) { p.Protocol = ProtocolTCP }, "protocol"},
		{"unknown protocol", func(p *Probe) { p.Protocol = "unix" }, "protocol"},
		{"no name", func(p *Probe) { p.Name = "" }, "name"},
		{"duplicate name", func(p *Probe) { p.Name = "first" }, "name"},
		{"no port", func(p *Probe) { p.Port = 0 }, "port"},
		{"port that wraps around", func(p *Probe) { p.Port = 65536 + 9444 }, "port"},
		{"header in the host", func(p *Probe) { p.Host = "a\r\nx: y" }, "host"},
		{"newline after the host", func(p *Probe) { p.Host = "a\n" }, "host"},
		{"port in the host", func(p *Probe) { p.Host = "a:80" }, "host"},
		{"long host", func(p *Probe) { p.Host = strings.Repeat("a", 254) }, "host"},
		{"URL as the path", func(p *Probe) { p.Path = "http://other/" }, "path"},
		{"request in the path", func(p *Probe) { p.Path = "/ HTTP/1.1\r\n\r\nDELETE /" }, "path"},
		{"incomplete escape", func(p *Probe) { p.Path = "/%0" }, "path"},
		{"long path", func(p *Probe) { p.Path = strings.Repeat("/", 257) }, "path"},
		{"informational status", func(p *Probe) { p.ExpectedStatus = 101 }, "expected_status"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			probe := Probe{Name: "shop", Protocol: ProtocolHTTPS, Port: 8443, Host: "shop.example", Path: "/a%20b?c=d", ExpectedStatus: 204}
			tc.change(&probe)
			m := validManifest()
			m.Canary = &Canary{Probes: []Probe{{Name: "first", Protocol: ProtocolHTTP, Port: 80}, probe}}
			switch err := m.Validate(); {
			case tc.field == "" && err != nil:
				t.Errorf("Validate() = %v, want no error", err)
			case tc.field != "" && (err == nil || !strings.HasPrefix(err.Error(), "canary.probes[1]."+tc.field+": ")):
				t.Errorf("Validate() = %v, want an error about %s", err, tc.field)
			}
		})
	}
}

func TestValidateManifest_LimitsProbes(t *testing.T) {
	m := validManifest()
	m.Canary = &Canary{}
	for count := range MaxProbes + 2 {
		if err := m.Validate(); (err != nil) != (count > MaxProbes) {
			t.Errorf("Validate() with %d probes = %v", count, err)
		}
		m.Canary.Probes = append(m.Canary.Probes, Probe{Name: fmt.Sprint("p", count), Protocol: ProtocolTCP, Port: 80})
	}
}
