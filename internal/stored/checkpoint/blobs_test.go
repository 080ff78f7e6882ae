package checkpoint

import (
	"slices"
	"strings"
	"testing"
)

// A blob reference must be found at every offset and with any surrounding text.
func TestFindBlobs_AnyOffset(t *testing.T) {
	digest := refHex("blob")
	name := "/var/lib/haptic/blobs/" + digest
	for i := range 200 {
		for _, around := range []string{"a0", " ", "/"} {
			before := strings.Repeat(around, i)
			for what, want := range map[string]bool{
				before + name: true, before + name + ".mmdb " + before: true, before + name + "\n" + name: true,
				before + name + "0": false, before + name[:len(name)-1] + " " + before: false, before + name[1:]: around == "/" && i > 0,
			} {
				if got := findBlobs([]byte(what)); (len(got) == 1 && got[0] == digest) != want || len(got) > 1 {
					t.Fatalf("findBlobs(%q) = %q", what, got)
				}
			}
		}
	}
	if two := findBlobs([]byte(name + " /var/lib/haptic/blobs/" + refHex("other"))); !slices.Equal(two, []string{digest, refHex("other")}) {
		t.Errorf("findBlobs() = %q, want both digests", two)
	}
}
