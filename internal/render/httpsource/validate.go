package httpsource

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Defaults and limits for an HTTPResource. Keep them in sync with its field descriptions in the
// API.
const (
	DefaultInterval    = time.Minute
	DefaultTimeout     = 5 * time.Second
	DefaultMaxBytes    = 1 << 20
	DefaultAcceptAfter = time.Hour
)

// Validate checks the constraints on httpResources that the CRD schema does not enforce.
func Validate(resources map[string]v1alpha1.HTTPResource) error {
	_, err := completeAll(resources)
	return err
}

// completeAll validates the resources and returns copies with the defaults filled in.
func completeAll(resources map[string]v1alpha1.HTTPResource) (map[string]v1alpha1.HTTPResource, error) {
	out := make(map[string]v1alpha1.HTTPResource, len(resources))
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		r, err := complete(resources[name])
		if err != nil {
			return nil, fmt.Errorf("httpResource %q: %w", name, err)
		}
		out[name] = r
	}
	return out, nil
}

func complete(r v1alpha1.HTTPResource) (v1alpha1.HTTPResource, error) {
	if err := validateURL(r.URL); err != nil {
		return r, err
	}

	r.Retain = nil // Retain does not affect fetching
	r.Interval = cmp.Or(r.Interval, &metav1.Duration{Duration: DefaultInterval})
	r.Timeout = cmp.Or(r.Timeout, &metav1.Duration{Duration: DefaultTimeout})
	r.MinBytes = cmp.Or(r.MinBytes, new(int64))
	r.MaxBytes = cmp.Or(r.MaxBytes, new(int64(DefaultMaxBytes)))
	r.MaxLossPercent = cmp.Or(r.MaxLossPercent, new(int32)) // 0 means no limit
	r.AcceptAfter = cmp.Or(r.AcceptAfter, &metav1.Duration{Duration: DefaultAcceptAfter})
	switch {
	case *r.MinBytes > *r.MaxBytes:
		return r, fmt.Errorf("minBytes %d must be between 1 and maxBytes, which is %d", *r.MinBytes, *r.MaxBytes)
	case *r.MinBytes > 0 && r.AllowEmpty:
		return r, fmt.Errorf("allowEmpty true contradicts minBytes %d; set only one of them", *r.MinBytes)
	}

	for _, host := range r.AllowRedirectsTo {
		if u, err := url.Parse("http://" + host); err != nil || u.Hostname() != host {
			return r, fmt.Errorf("allowRedirectsTo %q must be a host name or an IPv4 address, without scheme, port or path", host)
		}
	}
	return r, nil
}

// validateURL never quotes the URL in its error, because a password cannot be removed from a URL
// that does not parse.
func validateURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return errors.New("url is not a valid URL")
	case u.Scheme != "http" && u.Scheme != "https":
		return fmt.Errorf("url must begin with http:// or https://, not with %q", u.Scheme)
	case u.Hostname() == "":
		return errors.New("url has no host")
	}
	return nil
}
