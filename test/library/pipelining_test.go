package library

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The frontend web closes its socket after an invalid request, so the hop's next write fails. The hop must still read
// the responses that are waiting in that socket. Whether it writes before it reads is a race, hence the many clients.
func TestHop_DeliversResponsesIfClientPipelinesPastInvalidRequest(t *testing.T) {
	effort.SkipIfShort(t)
	const (
		clients = 1000
		valid   = "GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n"
		invalid = "GET /\x01 HTTP/1.1\r\n\r\n"
	)
	p := startPassthroughPod(t, "accessLog.enabled: false")
	p.deploy("")

	harmed := 0
	for range clients {
		_, connection := p.reach("", "shop.example")
		// Each write is a TLS record. One fails when the proxy has closed the connection.
		_, err := io.WriteString(connection, valid+invalid)
		for i := 0; i < 100 && err == nil; i++ {
			_, err = io.WriteString(connection, strings.Repeat(valid, 20))
		}

		reader := bufio.NewReader(connection)
		if !readsWholeResponse(reader, http.StatusOK) || !readsWholeResponse(reader, http.StatusBadRequest) {
			harmed++
		}
		_ = connection.Close()
	}
	if harmed > 0 {
		t.Errorf("%d of %d clients lost a response", harmed, clients)
	}
}

func readsWholeResponse(reader *bufio.Reader, status int) bool {
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return false
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == status
}
