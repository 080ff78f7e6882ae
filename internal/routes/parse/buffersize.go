package parse

import (
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// AnnotationBufferSize is the annotation with which ingress-nginx accepts larger response headers.
const AnnotationBufferSize = ingressNginx + "proxy-buffer-size"

// LargestHeaderBytes is the largest value of spec.ingress.limits.maxHeaderBytes.
const LargestHeaderBytes = 256 << 10

var bufferSizeKeys = []string{AnnotationBufferSize, nginx + "proxy-buffer-size", legacy + "proxy-buffer-size"}

// BufferSize returns the bytes of a size such as 16k, or 0 if it is invalid.
func BufferSize(value string) int {
	value = strings.ToLower(strings.TrimSpace(value))
	digits := strings.TrimRight(value, "km")
	number, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 0
	}
	return int(number) * map[string]int{"": 1, "k": 1 << 10, "m": 1 << 20}[value[len(digits):]]
}

// headerBufferDirectives let nginx accept larger headers.
var headerBufferDirectives = strings.Fields("client_header_buffer_size large_client_header_buffers http2_max_field_size http2_max_header_size proxy_buffer_size grpc_buffer_size")

// HeaderBufferSizes returns the sizes, such as "16k", that a snippet sets for nginx's header buffers.
func HeaderBufferSizes(snippet string) (sizes []string) {
	directives, _ := parseDirectives(snippet) // an error closes the Ingress, and is reported there
	for _, d := range directives {
		if slices.Contains(headerBufferDirectives, d.words[0]) {
			sizes = append(sizes, d.words[len(d.words)-1])
		}
	}
	return sizes
}

// fitsBuffer reports whether a size is valid, and at most limit. Every size fits the largest limit, which nobody can raise.
func fitsBuffer(value string, limit int) bool {
	size := BufferSize(value)
	return size > 0 && min(size, LargestHeaderBytes) <= limit
}

func fitsDefaultBuffer(value string, _ *networkingv1.Ingress) bool { return fitsBuffer(value, 16<<10) }

// ignoreFittingBuffers reclassifies the buffer sizes that the fleet's maxHeaderBytes already provides. all has the values.
func (a *annotations) ignoreFittingBuffers(all map[string]string, maxHeaderBytes int) {
	fitting, others := sliceutil.Partition(a.noticeable, func(key string) bool {
		return slices.Contains(bufferSizeKeys, key) && fitsBuffer(all[key], maxHeaderBytes)
	})
	a.noticeable = others
	a.ignored = append(a.ignored, fitting...)
	slices.Sort(a.ignored)
}
