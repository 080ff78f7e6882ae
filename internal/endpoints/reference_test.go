package endpoints

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestScan_ReportsTheEndOfEachReference(t *testing.T) {
	const first = "global\nbackend a from web\n    # Service web/shop\n    # holdfast:service web/shop:http limit=3 proto h2\n"
	const second = "backend listed\n    server s 192.0.2.1:80\nbackend b\n    # holdfast:service web/blog:80@cluster-ip limit=0\n"
	got := map[int]string{}
	err := Scan([]byte(first+second), func(backend string, r Reference, end int) { got[end] = backend + "|" + r.String() + "|" + r.Settings })
	want := map[int]string{len(first): "a|web/shop:http|proto h2", len(first + second): "b|web/blog:80@cluster-ip|"}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("Scan() = %v (-want +got):\n%s", err, diff)
	}
}

func TestReferences_RejectsInvalidComments(t *testing.T) {
	const valid = "    # holdfast:service web/shop:80 limit=0\n"
	for name, config := range map[string]string{
		"outside a backend": "frontend a\n" + valid,
		"after a directive": "backend a\n    mode http\n" + valid,
		"twice":             "backend a\n" + valid + valid,
		"invalid name":      "backend a\n    # holdfast:service web/sh;op:80 limit=0\n",
		"negative limit":    "backend a\n    # holdfast:service web/shop:80 limit=-1\n",
		"second command":    "backend a\n    # holdfast:service web/shop:80 limit=0 ssl; reload\n",
	} {
		if got, err := References([]byte(config)); err == nil {
			t.Errorf("%s: References() = %v, want an error", name, got)
		}
	}
}

func FuzzReferences(f *testing.F) {
	f.Add([]byte("backend a\n    # holdfast:service web/shop:http@cluster-ip limit=3 ssl verify none\n"))
	f.Fuzz(func(t *testing.T, config []byte) {
		references, _ := References(config)
		for _, want := range references {
			if got, err := ParseComment(want.Comment()); err != nil || got != want {
				t.Errorf("ParseComment(%q) = %v, %v", want.Comment(), got, err)
			}
		}
	})
}
