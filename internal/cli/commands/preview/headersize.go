package preview

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// These are the default and the largest value of maxHeaderBytes in the built-in template.
const defaultHeaderBytes, largestHeaderBytes = 24 << 10, parse.LargestHeaderBytes

// headerSizeKeys are the keys of the ConfigMap with which ingress-nginx accepts larger headers.
const headerSizeKeys = "client-header-buffer-size large-client-header-buffers http2-max-field-size http2-max-header-size proxy-buffer-size"

// headerSizeIn returns the size of one buffer for a value such as "4 64k", or 0 unless the key is one of headerSizeKeys.
func headerSizeIn(c *corev1.ConfigMap, key string) int {
	words := strings.Fields(c.Data[key])
	if len(words) == 0 || !slices.Contains(strings.Fields(headerSizeKeys), key) {
		return 0
	}
	return parse.BufferSize(words[len(words)-1])
}

// compareHeaderSizes reports where ingress-nginx accepts larger headers than the fleet. If the fleet's limit or the
// default is too small, it adds a sufficient maxHeaderBytes to the suggested Helm values.
func (p *preview) compareHeaderSizes(configMaps []*corev1.ConfigMap) {
	limit := int(p.options.Limits.MaxHeaderBytes)
	largest := 0
	compare := func(subject string, size int, report func(Finding)) {
		needed := min(size, largestHeaderBytes)
		largest = max(largest, needed)
		message := fmt.Sprintf("%s allows headers above the fleet's limit of %d bytes, which get 431 or 502", subject, limit)
		if needed > limit {
			report(newFinding(Differs, findingHeaderSize, message, fmt.Sprintf("set spec.ingress.limits.maxHeaderBytes to at least %d, as -o values does, and raise the proxies' memory limit", needed)))
		} else if size > limit {
			report(newFinding(Works, findingHeaderSize, message, "")) // the limit is already at its maximum, so there is no fix
		}
	}
	for _, c := range configMaps {
		for key := range strings.FieldsSeq(headerSizeKeys) {
			compare(fmt.Sprintf("%s in %s", key, configMapObject(c)), headerSizeIn(c, key), p.addGlobal)
		}
	}

	for _, i := range p.ingresses {
		if !p.shows(i.Namespace) {
			continue
		}

		compare("proxy-buffer-size", parse.BufferSize(i.Annotations[parse.AnnotationBufferSize]), p.resultOf(i).add)
		for _, name := range []string{"server-snippet", "configuration-snippet"} {
			for _, size := range parse.HeaderBufferSizes(annotation(i, name)) {
				compare(name, parse.BufferSize(size), p.resultOf(i).add)
			}
		}
	}

	if largest > min(limit, defaultHeaderBytes) {
		p.report.Values.Limits.MaxHeaderBytes = int32(max(largest, limit))
		p.report.omit("Memory: every request uses buffers of spec.ingress.limits.maxHeaderBytes", "raise the proxies' memory limit in proportion")
	}
}
