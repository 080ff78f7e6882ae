package upstream

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"
)

// HAProxy closes an HTTP/1 connection as soon as the kernel has the last response. If the client sends more, the hop's
// write fails. The hop then reads at most one more buffer from that socket (mux_pt_rcv_buf), and the rest is lost.
//
// Without the hop, the kernel resets the connection, which loses only the bytes that it has not yet sent.

func respondWithSize(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.Atoi(r.URL.Path[1:])
	w.Header().Set("Content-Length", strconv.Itoa(size))
	_, _ = w.Write(make([]byte, size))
}

func get(size int, headers string) string {
	return fmt.Sprintf("GET /%d HTTP/1.1\r\nHost: shop.example\r\n%s\r\n", size, headers)
}

func dialTLS(t *testing.T, address string) *tls.Conn {
	t.Helper()
	return tls.Client(dial(t, address), &tls.Config{InsecureSkipVerify: true})
}

// readBodies returns the total size of the bodies that arrive with status 200.
func readBodies(connection io.Reader) (total int) {
	reader := bufio.NewReader(connection)
	for {
		response, err := http.ReadResponse(reader, nil)
		if err != nil || response.StatusCode != http.StatusOK {
			return total
		}
		size, _ := io.Copy(io.Discard, response.Body)
		total += int(size)
	}
}

// loss sums up the missing bytes of several clients.
type loss struct{ clients, harmed, mostBytes int }

func (l *loss) add(missingBytes int) {
	l.clients++
	if missingBytes > 0 {
		l.harmed++
	}
	l.mostBytes = max(l.mostBytes, missingBytes)
}

func (l loss) String() string {
	return fmt.Sprintf("%d of %d clients lost up to %d bytes", l.harmed, l.clients, l.mostBytes)
}

func TestHop_LosesEndOfResponseIfClientSendsLate(t *testing.T) {
	p := startProxy(t, "hop.cfg", respondWithSize, nil)
	for name, send := range map[string]func(*tls.Conn){
		"empty line":   func(c *tls.Conn) { _, _ = io.WriteString(c, "\r\n") },
		"close_notify": func(c *tls.Conn) { _ = c.CloseWrite() },
	} {
		t.Run(name, func(t *testing.T) {
			withHop := sendLate(t, p.address, send)
			direct := sendLate(t, p.otherAddress, send)

			t.Logf("with the hop, %v; without it, %v", withHop, direct)
			if withHop.mostBytes <= direct.mostBytes {
				t.Error("the hop caused no further loss")
			}
		})
	}
}

// sendLate requests responses of many sizes, because only one that just fits into the buffers is harmed. Each client
// calls send once the buffers are full, and then starts to read.
func sendLate(t *testing.T, address string, send func(*tls.Conn)) (total loss) {
	var clients sync.WaitGroup
	var mutex sync.Mutex
	for size := 20_000; size < 500_000; size += 30_000 {
		connection := dialTLS(t, address)
		clients.Go(func() {
			_, _ = io.WriteString(connection, get(size, "Connection: close\r\n"))
			time.Sleep(time.Second)
			send(connection)
			time.Sleep(200 * time.Millisecond)
			missing := size - readBodies(connection)

			mutex.Lock()
			defer mutex.Unlock()
			total.add(missing)
		})
	}
	clients.Wait()
	return total
}
