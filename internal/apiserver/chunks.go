package apiserver

import (
	"bufio"
	"io"
	"net/http"
	"sync"

	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"
	"k8s.io/apiserver/pkg/endpoints/request"
)

const (
	// chunkBytes is the size of the writes in which a list is sent.
	chunkBytes = 64 << 10
	// minCompressedBytes is the size from which a list is compressed. It matches the threshold
	// of k8s.io/apiserver.
	minCompressedBytes = 128 << 10
)

// withBufferedLists buffers and compresses the responses to list requests.
//
// k8s.io/apiserver writes each item separately, and each write costs an HTTP/2 frame and a context
// switch in this server, the aggregator and the client. It also compresses with compress/gzip,
// which is slower than the implementation used here. The aggregator always requests gzip, so every
// list pays for that. Replacing both nearly halves the CPU time of a list of 1,000 checkpoints.
func withBufferedLists(next http.Handler) http.Handler {
	compressed, err := gzhttp.NewWrapper(gzhttp.MinSize(minCompressedBytes), gzhttp.CompressionLevel(gzip.BestSpeed),
		gzhttp.EnableZstd(false))
	if err != nil {
		panic(err) // the options are constants
	}

	lists := compressed(withChunkedBody(next))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if info, ok := request.RequestInfoFrom(r.Context()); ok && info.Verb == "list" {
			serveBuffered(lists, w, w, r) // the compressor writes a few hundred bytes at a time
			return
		}

		next.ServeHTTP(w, r)
	})
}

// withChunkedBody makes next write an uncompressed body, and forwards it in chunks from another
// goroutine. Compression of one chunk therefore overlaps with the encoding of the next.
func withChunkedBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		plain := r.Clone(r.Context())
		plain.Header.Del("Accept-Encoding")
		from, to := io.Pipe()
		var copying sync.WaitGroup
		copying.Go(func() {
			_, err := io.CopyBuffer(onlyWriter{w}, from, make([]byte, chunkBytes))
			_ = from.CloseWithError(err) // an error means that the client disconnected
		})
		defer copying.Wait()
		defer to.Close()
		serveBuffered(next, w, to, plain)
	})
}

// serveBuffered calls next with a ResponseWriter that sends headers to w and buffers writes to
// body.
func serveBuffered(next http.Handler, w http.ResponseWriter, body io.Writer, r *http.Request) {
	chunks := bufio.NewWriterSize(body, chunkBytes)
	next.ServeHTTP(&chunkedResponse{w, chunks}, r)
	_ = chunks.Flush() // fails only if the client disconnected
}

// onlyWriter hides io.ReaderFrom, so that io.CopyBuffer uses the given buffer.
type onlyWriter struct{ io.Writer }

// chunkedResponse is a ResponseWriter with a buffered body. It is not an http.Flusher, because
// list handlers never flush.
type chunkedResponse struct {
	http.ResponseWriter
	body *bufio.Writer
}

func (c *chunkedResponse) Write(p []byte) (int, error) { return c.body.Write(p) }

// Unwrap supports http.ResponseController.
func (c *chunkedResponse) Unwrap() http.ResponseWriter { return c.ResponseWriter }
