package server

import (
	"bytes"
	"fmt"
	"mime/multipart"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/s2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

const hostsMap = "maps/hosts.map"

// TestCompressedParts: a file is what was declared, however it was sent. What does
// not lead there is refused, before more than was declared is written.
func TestCompressedParts(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	pack := func(content []byte) string {
		var packed bytes.Buffer
		w := s2.NewWriter(&packed)
		must(t, w.EncodeBuffer(content))
		must(t, w.Close())
		return packed.String()
	}
	const rows = "a.example one\n"
	request := p.request(p.rich("start").with(hostsMap, rows))
	packed := pack([]byte(rows))
	tests := []struct {
		name, encoding, content string
		status                  int
		message                 string
	}{
		{"an unknown encoding", "br", packed, http.StatusBadRequest, "unknown encoding"},
		{"what is not compressed", api.EncodingS2, rows, http.StatusBadRequest, "corrupt"},
		{"half of it", api.EncodingS2, packed[:len(packed)-4], http.StatusBadRequest, "corrupt"},
		{"far more than declared", api.EncodingS2, pack(make([]byte, 4*maxBlock)), http.StatusBadRequest, "declared as 14 bytes"},
		{"the file", api.EncodingS2, packed, http.StatusOK, `"ok":true`},
	}
	files := p.listing()
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			add := func(piece part, encoding string) {
				w, err := form.CreatePart(map[string][]string{"Content-Disposition": {piece.disposition}, "Content-Encoding": {encoding}})
				must(t, err)
				_, err = fmt.Fprint(w, piece.content)
				must(t, err)
			}
			add(manifestPart(t, request.Manifest), "")
			add(part{`form-data; name="plan"`, pack(request.Plan)}, api.EncodingS2)
			add(filePart(hostsMap, tc.content), tc.encoding)
			for path, content := range request.Parts {
				if path != hostsMap {
					add(filePart(path, string(content)), "")
				}
			}
			must(t, form.Close())
			status, answer := p.post(form.FormDataContentType(), &body)
			if status != tc.status || !strings.Contains(answer, tc.message) {
				t.Errorf("status %d %s, want %d and %q", status, answer, tc.status, tc.message)
			}
			if diff := cmp.Diff(files, p.listing()); diff != "" && status != http.StatusOK {
				t.Errorf("files changed (-before +after):\n%s", diff)
			}
		})
	}
}
