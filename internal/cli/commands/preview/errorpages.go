package preview

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

const (
	keyCustomErrors    = "custom-http-errors"
	keyDisableErrors   = "disable-proxy-intercept-errors"
	pagesAreNotFetched = "custom-http-errors uses the fleet's static pages, and never fetches pages from a default-backend Service"
	howToCopyPages     = "forward a port to the Service, save each page with curl -H 'X-Code: 404' -H 'X-Format: text/html' -o 404.html http://localhost:PORT/, " +
		"and install the chart with --set-file spec.ingress.traffic.errorPages.404=404.html"
)

// compareErrorPages adds one finding for the fleet if custom-http-errors is in use. It explains that Holdfast serves
// static error pages, and lists the statuses whose pages the operator must still copy.
func (p *preview) compareErrorPages(configMaps []*corev1.ConfigMap) {
	lists := sets.New(string(p.options.Defaults.Annotations[keyCustomErrors]))
	for _, c := range configMaps {
		if !isTrue(c.Data[keyDisableErrors]) {
			lists.Insert(c.Data[keyCustomErrors])
		}
	}

	for _, i := range p.ingresses {
		if p.shows(i.Namespace) && !isTrue(annotation(i, keyDisableErrors)) {
			lists.Insert(annotation(i, keyCustomErrors))
		}
	}

	lists.Delete("")
	if len(lists) == 0 {
		return
	}

	missing := sets.New[string]()
	for list := range lists {
		missing.Insert(p.options.ErrorPages.MissingFor(list)...)
	}

	if len(missing) == 0 {
		p.addGlobal(newFinding(Works, findingErrorPages, pagesAreNotFetched, ""))
		return
	}

	message := pagesAreNotFetched + ", but spec.ingress.traffic.errorPages lacks " + strings.Join(sets.List(missing), ", ")
	fix := adviseOnPages(len(p.options.ErrorPages), len(missing))
	p.addGlobalWithValues(newFinding(Differs, findingErrorPages, message, fix))
}

// adviseOnPages says how to add the missing pages, and how many of them do not fit beside the present ones.
func adviseOnPages(present, missing int) string {
	excess := present + missing - parse.MaxErrorPages
	if excess <= 0 {
		return howToCopyPages
	}
	advice := fmt.Sprintf("spec.ingress.traffic.errorPages holds at most %d pages, so leave %d of these statuses without a page", parse.MaxErrorPages, excess)
	if excess == missing {
		return advice
	}
	return advice + "; for the others, " + howToCopyPages
}
