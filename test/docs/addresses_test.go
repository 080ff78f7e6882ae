package docs

import (
	"io/fs"
	"slices"
	"strings"
	"testing"
)

// TestReleasedAddresses_StillExist checks the pages and headings to which released programs, alerts and charts send
// their users. A renamed page passes TestLinks_Resolve once today's links follow it, but installed releases keep
// printing the old address.
func TestReleasedAddresses_StillExist(t *testing.T) {
	lists, err := fs.Glob(repository, "test/docs/testdata/addresses/*.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("found no lists of addresses: %v", err)
	}

	for _, list := range lists {
		addresses, err := fs.ReadFile(repository, list)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(addresses)) {
			address := strings.TrimSpace(line)
			if address == "" || strings.HasPrefix(address, "#") {
				continue
			}

			page, anchor, hasAnchor := strings.Cut(address, "#")
			text, err := fs.ReadFile(repository, page)
			switch {
			case err != nil:
				t.Errorf("%s: restore the page, because that release refers to it: %v", list, err)
			case hasAnchor && !slices.Contains(anchorsOf(string(text)), anchor):
				t.Errorf("%s: restore the heading or add an <a id>, because that release refers to %s", list, address)
			}
		}
	}
}
