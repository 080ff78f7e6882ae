package runtimeops

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestDifferOnlyInServers(t *testing.T) {
	server := func(name string, change func(*plan.Server)) func(*planSpec) {
		return editBackend(name, func(b *plan.Backend) { change(&b.Servers[0]) })
	}
	tests := []struct {
		name   string
		change func(*planSpec)
		want   bool
	}{
		{"nothing", func(*planSpec) {}, true},
		{"address and port", server("b", func(s *plan.Server) {
			s.Address = "fd00::1"
			s.Port = 81
		}), true},
		{"weight and state", server("named", func(s *plan.Server) {
			s.Weight = new(int64(3))
			s.Disabled = true
		}), true},
		{"name", server("checked", func(s *plan.Server) { s.Name = "other" }), true},
		{"order", editBackend("hash", func(b *plan.Backend) { b.Servers[0], b.Servers[1] = b.Servers[1], b.Servers[0] }), true},
		{"all servers removed", editBackend("b", func(b *plan.Backend) { b.Servers = nil }), true},
		{"host name", server("named", func(s *plan.Server) { s.Address = "other.example" }), false},
		{"host name instead of an address", server("b", func(s *plan.Server) { s.Address = "other.example" }), false},
		{"keyword", server("b", func(s *plan.Server) { s.Extra = []plan.Keyword{{Name: "ssl"}} }), false},
		{"name and keyword", server("checked", func(s *plan.Server) {
			s.Name = "other"
			s.Extra = nil
		}), false},
		{"balance and address", editBackend("b", func(b *plan.Backend) {
			b.Balance = "leastconn"
			b.Servers[0].Port = 81
		}), false},
		{"options and address", editBackend("b", func(b *plan.Backend) {
			b.BodyDigest = "y"
			b.Servers[0].Port = 81
		}), false},
		{"comments", editBackend("b", func(b *plan.Backend) { b.CommentsDigest = "y" }), false},
		{"backend", func(s *planSpec) { delete(s.backends, "app") }, false},
		{"core section", func(s *planSpec) { s.core += "  daemon\n" }, false},
		{"map row", func(s *planSpec) { s.maps["m.map"][0].Value = "z" }, false},
		{"certificate", func(s *planSpec) { s.files["c.pem"] = plan.File{Kind: plan.FileCert, Digest: "two"} }, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			changed := baseSpec()
			tc.change(&changed)
			a := baseSpec().plan(t)
			b := changed.plan(t)
			if forward, backward := DifferOnlyInServers(a, b), DifferOnlyInServers(b, a); forward != tc.want || backward != tc.want {
				t.Errorf("DifferOnlyInServers() = %t, and %t in reverse, want %t", forward, backward, tc.want)
			}
		})
	}
}

func TestDifferOnlyInServers_RejectsTextThatNoRecordDescribes(t *testing.T) {
	a := baseSpec().plan(t)
	b := baseSpec().plan(t)
	for i := range b.Sections {
		if b.Sections[i].Kind == plan.SectionBackend {
			b.Sections[i].TextDigest = "other"
		}
	}
	if DifferOnlyInServers(a, b) || DifferOnlyInServers(a, nil) {
		t.Error("DifferOnlyInServers() = true, want false")
	}
}
