package parse

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Editing custom-http-errors needs no reload. An Ingress that lists a status without a page gets an
// AnnotationNotApplied event. An empty list opts out of an unlocked default. A request counts as gRPC, and so gets no
// page, if its Content-Type or that of the response starts with application/grpc.

// AnnotationCustomErrors lists the statuses for which the fleet's pages replace an application's responses.
const AnnotationCustomErrors = ingressNginx + "custom-http-errors"

const (
	// maxErrorPageBytes keeps a page within one of HAProxy's buffers at their default size.
	maxErrorPageBytes = 16 << 10
	// MaxErrorPages bounds the rules of each profile, and the objects that pages add to each checkpoint.
	MaxErrorPages = 32
)

var (
	errorStatus = regexp.MustCompile(`^[45]\d\d$`)
	// nginxErrorStatus matches the statuses that ingress-nginx can replace, which include redirects.
	nginxErrorStatus = regexp.MustCompile(`^[345]\d\d$`)
)

// ErrorPages has the operator's HTML by status code. Templates call its methods, so their names are part of the API.
type ErrorPages map[string]v1alpha1.ErrorPage

func (p ErrorPages) validate() error {
	if len(p) > MaxErrorPages {
		return fmt.Errorf("expected at most %d pages", MaxErrorPages)
	}

	for _, status := range slices.Sorted(maps.Keys(p)) {
		if !errorStatus.MatchString(status) {
			return fmt.Errorf("%q: expected a status code from 400 to 599", status)
		}
		if size := len(p[status]); size == 0 || size > maxErrorPageBytes {
			return fmt.Errorf("%s: the page has %d bytes, expected 1 to %d", status, size, maxErrorPageBytes)
		}
	}
	return nil
}

// File returns the path of a status's page in the output, or "" if the status has no page.
func (p ErrorPages) File(status string) string {
	if p[status] == "" {
		return ""
	}
	return "files/error-page-" + status + ".html"
}

// MissingFor returns the statuses in a value of custom-http-errors that are not replaced only because they have no page.
func (p ErrorPages) MissingFor(value string) []string {
	_, missing := sliceutil.Partition(parseStatusList(value).replaceable, p.has)
	return missing
}

func (p ErrorPages) has(status string) bool { return p[status] != "" }

// statusList is a value of custom-http-errors. Its lists are sorted.
type statusList struct {
	replaceable []string
	// kept has the statuses whose responses a client must see: redirects and authentication challenges.
	kept []string
	err  error
}

func parseStatusList(value string) (list statusList) {
	for _, status := range slices.Compact(slices.Sorted(slices.Values(splitList(value)))) {
		switch {
		case !nginxErrorStatus.MatchString(status):
			return statusList{
				err: withValue(value,
					errors.New("annotation "+AnnotationCustomErrors+" is invalid and has no effect; list status codes, such as 404,503")),
			}
		case !errorStatus.MatchString(status), status == "401", status == "407":
			list.kept = append(list.kept, status)
		default:
			list.replaceable = append(list.replaceable, status)
		}
	}
	return list
}

// customErrors has the annotations for error pages. Their invalid values close no routes, because pages protect nothing.
type customErrors struct {
	statusList
	disabled bool
	// notApplied explains which listed statuses are not replaced.
	notApplied []error
}

var customErrorsAnnotations = []annotation[customErrors]{
	{
		keys:        []string{AnnotationCustomErrors},
		description: "Status codes, separated by commas, for which [the fleet's error pages](../tasks/routing.md#serve-your-own-error-pages) replace the application's responses.",
		parse: func(c *customErrors, value string) error {
			c.statusList = parseStatusList(value)
			return nil
		},
	},
	{
		keys:        keys(ingressNginx, "disable-proxy-intercept-errors"),
		description: "`true` turns `custom-http-errors` off, also if it is a default.",
		parse: func(c *customErrors, value string) error {
			c.disabled, _ = parseBool(value) // as in ingress-nginx, an invalid value means false
			return nil
		},
	},
}

// completeCustomErrors selects the listed statuses that have a page. The others are reported only if the list is the
// Ingress's own, because a tenant cannot correct a default.
func (s *settings) completeCustomErrors(pages ErrorPages, isOwn bool) {
	c := &s.customErrors
	if c.disabled {
		return
	}

	present, missing := sliceutil.Partition(c.replaceable, pages.has)
	s.traffic.ReplacedStatuses = strings.Join(present, ",")
	if !isOwn {
		return
	}
	if c.err != nil {
		c.notApplied = append(c.notApplied, c.err)
	}
	if len(missing) > 0 {
		fix := "ask the operator to add pages to spec.ingress.traffic.errorPages"
		if len(pages)+len(missing) > MaxErrorPages {
			fix = fmt.Sprintf("list fewer statuses, because spec.ingress.traffic.errorPages holds at most %d pages", MaxErrorPages)
		}

		c.notApplied = append(c.notApplied,
			fmt.Errorf("annotation %s has no effect on %s, for which the fleet has no page; %s", AnnotationCustomErrors, formatKeys(missing), fix))
	}
	if len(c.kept) > 0 {
		c.notApplied = append(c.notApplied,
			fmt.Errorf("annotation %s never replaces redirects or authentication challenges; remove %s", AnnotationCustomErrors, formatKeys(c.kept)))
	}
}
