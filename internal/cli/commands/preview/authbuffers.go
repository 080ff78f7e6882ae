package preview

import (
	"cmp"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// defaultReservedBytes is the room for added headers that the built-in template reserves without authResponseBytes.
const defaultReservedBytes = 8 << 10

// compareAuthBuffers reports the Ingresses for which ingress-nginx accepts larger headers from an authentication server.
// globalSize is the proxy-buffer-size of its ConfigMap, if any.
func (p *preview) compareAuthBuffers(globalSize string, hasGlobalAuth bool) {
	largest := 0
	for _, i := range p.ingresses {
		size := min(parse.BufferSize(cmp.Or(annotation(i, "proxy-buffer-size"), globalSize)), policy.MaxResponseBytes)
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
