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

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

const hostsMap = "maps/hosts.map"

// A compressed part must decompress to the declared content. Otherwise it is rejected, without
// writing more than the declared size.
func TestUpload_CompressedParts(t *testing.T) {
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
	request := p.request(p.richOutput("start").with(hostsMap, rows))
	packed := pack([]byte(rows))
	tests := []struct {
		name, encoding, content string
		status                  int
		message                 string
	}{
		{"an unknown encoding", "br", packed, http.StatusBadRequest, "unknown encoding"},
		{"uncompressed content", api.EncodingS2, rows, http.StatusBadRequest, "corrupt"},
		{"truncated content", api.EncodingS2, packed[:len(packed)-4], http.StatusBadRequest, "corrupt"},
		{"far larger than declared", api.EncodingS2, pack(make([]byte, 4*maxS2Block)), http.StatusBadRequest, "declared as 14 bytes"},
		{"valid content", api.EncodingS2, packed, http.StatusOK, `"ok":true`},
	}
	files := p.listFiles()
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
			status, response := p.post(form.FormDataContentType(), &body)
			if status != tc.status || !strings.Contains(response, tc.message) {
				t.Errorf("status %d %s, want %d and %q", status, response, tc.status, tc.message)
			}
			if diff := cmp.Diff(files, p.listFiles()); diff != "" && status != http.StatusOK {
				t.Errorf("files changed (-before +after):\n%s", diff)
			}
		})
	}
}
