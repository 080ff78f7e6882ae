package preview

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// defaultReservedBytes is the room for added headers that the Ingress library reserves without authResponseBytes.
const defaultReservedBytes = 8 << 10

// compareAuthBuffers reports the Ingresses for which ingress-nginx accepts larger headers from an authentication server.
// globalSize is the proxy-buffer-size of its ConfigMap, if any.
func (p *preview) compareAuthBuffers(globalSize string, hasGlobalAuth bool) {
	largest := 0
	for _, i := range p.ingresses {
		size := min(parseBufferSize(cmp.Or(annotation(i, "proxy-buffer-size"), globalSize)), policy.MaxResponseBytes)
		usesGlobalAuth := hasGlobalAuth && annotation(i, "enable-global-auth") != "false"
		asksServer := usesGlobalAuth || hasAnnotation(i, "auth-url")
		fitsFleetLimit := size <= max(defaultReservedBytes, int(p.options.Limits.AuthResponseBytes))
		if !p.shows(i.Namespace) || !asksServer || fitsFleetLimit {
			continue
		}

		p.resultOf(i).add(newFinding(
			Differs, findingAuthResponse, "proxy-buffer-size allows larger tokens and cookies from the authentication server than the fleet does, so requests can get 500",
			fmt.Sprintf("set spec.ingress.limits.authResponseBytes to %d", size),
		))
		largest = max(largest, size)
		p.suggested["limits.authResponseBytes"] = largest
	}
}

// parseBufferSize returns the bytes of a size such as 16k, or 0 if it is invalid.
func parseBufferSize(value string) int {
	value = strings.ToLower(strings.TrimSpace(value))
	digits := strings.TrimRight(value, "km")
	number, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 0
	}
	return int(number) * map[string]int{"": 1, "k": 1 << 10, "m": 1 << 20}[value[len(digits):]]
}
