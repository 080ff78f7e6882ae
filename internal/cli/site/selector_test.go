package site

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Selector{
		"shop.example":                      {Host: "shop.example"},
		"Shop.Example.":                     {Host: "shop.example"},
		"shop.example:8443":                 {Host: "shop.example"},
		"shop.example/cart":                 {Host: "shop.example"},
		"https://ann@shop.example:1/a?b=c/": {Host: "shop.example"},
		"shop.example/login?to=https://a.b": {Host: "shop.example"},
		"shop.example/100%":                 {Host: "shop.example"},
		"http://intranet":                   {Host: "intranet"},
		"*.example":                         {Host: "*.example"},
		"web/shop.example":                  {Namespace: "web", Name: "shop.example"},
		"web/httproute:shop":                {Namespace: "web", Name: "httproute:shop"},
		"shop":                              {},
		"web/":                              {},
		"/shop":                             {},
		"https://":                          {},
	} {
		got, err := Parse(text)
		if diff := cmp.Diff(want, got); diff != "" || (err != nil) != want.IsZero() {
			t.Errorf("Parse(%q) has the error %v, and the result (-want +got):\n%s", text, err, diff)
		}
	}
}

func TestSelector_IsCoveredBy(t *testing.T) {
	s := Selector{Host: "a.b.example"}
	for _, tc := range []struct {
		kind, hostname string
		want           bool
	}{
		{model.KindIngress, "a.b.example", true},
		{model.KindIngress, "*.b.example", true},
		{model.KindIngress, "*.example", false},
		{model.KindHTTPRoute, "*.example", true},
		{model.KindHTTPRoute, "b.example", false},
		{model.KindHTTPRoute, model.AnyHost, false},
	} {
		if got := s.IsCoveredBy(tc.kind, tc.hostname); got != tc.want {
			t.Errorf("IsCoveredBy(%s, %s) = %t, want %t", tc.kind, tc.hostname, got, tc.want)
		}
	}
}
