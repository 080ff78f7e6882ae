package endpoints

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFill_InsertsLinesAfterEachReference(t *testing.T) {
	const first = "global\nbackend a from web\n    # Service web/shop\n    # holdfast:service web/shop:http limit=3 proto h2\n"
	const second = "backend listed\n    server s 192.0.2.1:80\nbackend b\n    # holdfast:service web/blog:80@cluster-ip limit=0\n"
	got, err := Fill([]byte(first+second), func(backend string, r Reference) string { return backend + "|" + r.String() + "|" + r.Settings + "\n" })
	want := first + "a|web/shop:http|proto h2\n" + second + "b|web/blog:80@cluster-ip|\n"
	if diff := cmp.Diff(want, string(got)); diff != "" || err != nil {
		t.Errorf("Fill() = %v (-want +got):\n%s", err, diff)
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
