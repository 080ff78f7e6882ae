package viewcache

import (
	"cmp"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
)

// selection holds the namespace and selectors of a request.
type selection struct {
	// namespace is empty for all namespaces.
	namespace string
	labels    labels.Selector
	fields    fields.Selector
}

// parseSelection validates the selectors of a list or watch request. It rejects shard selectors
// instead of ignoring them. It also rejects unknown fields, which would otherwise produce a
// misleading empty result.
func (c *Cache[V, P]) parseSelection(namespace string, opts *metainternalversion.ListOptions) (selection, error) {
	s := selection{namespace, cmp.Or(opts.LabelSelector, labels.Everything()), cmp.Or(opts.FieldSelector, fields.Everything())}
	if opts.ShardSelector != "" {
		return s, apierrors.NewBadRequest("shard selectors are not supported")
	}
	for _, requirement := range s.fields.Requirements() {
		if !c.selectableFields.Has(requirement.Field) {
			return s, apierrors.NewBadRequest("field label not supported: " + requirement.Field)
		}
	}
	return s, nil
}

func (c *Cache[V, P]) matches(s selection, obj P) bool {
	return (s.namespace == "" || s.namespace == obj.GetNamespace()) && s.labels.Matches(labels.Set(obj.GetLabels())) &&
		(s.fields.Empty() || s.fields.Matches(c.fieldsOf(obj)))
}

// List returns all matching views, sorted by namespace and name, and the resource version of the
// list. An empty namespace means all namespaces.
//
// List ignores opts.Limit, which the API conventions allow, and so never issues a continue token.
// Errors are API status errors: 400 for invalid options, and otherwise as for CheckVersion.
func (c *Cache[V, P]) List(namespace string, opts *metainternalversion.ListOptions) ([]V, string, error) {
	opts = cmp.Or(opts, &metainternalversion.ListOptions{})
	selected, err := c.parseSelection(namespace, opts)
	if err != nil {
		return nil, "", err
	}
	if opts.Continue != "" {
		return nil, "", apierrors.NewBadRequest("invalid continue token: this server does not paginate lists")
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	version, err := c.checkVersionLocked(opts.ResourceVersion)
	if err == nil && opts.ResourceVersionMatch == metav1.ResourceVersionMatchExact && version != c.current {
		err = errExpired(version)
	}
	if err != nil {
		return nil, "", err
	}
	found := c.snapshot(selected)
	items := make([]V, 0, len(found))
	for _, obj := range found {
		items = append(items, *obj)
	}
	return items, formatVersion(c.current), nil
}

// CheckVersion returns an error unless the cache is known to be at least as new as the given
// resource version. An empty version and "0" always pass. The error is 400 for a malformed
// version, 410 for a version of an earlier process or on a standby replica, and 504 for a future
// version.
func (c *Cache[V, P]) CheckVersion(version string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, err := c.checkVersionLocked(version)
	return err
}

// checkVersionLocked implements CheckVersion and returns the parsed version, or 0 if the client
// accepts any version. The caller must hold c.mu.
func (c *Cache[V, P]) checkVersionLocked(text string) (uint64, error) {
	if text == "" || text == "0" {
		return 0, nil
	}
	version, err := parseVersion(text)
	switch {
	case err != nil:
		return 0, apierrors.NewBadRequest(err.Error())
	case c.opts.Versions.standby, version < c.opts.Versions.base:
		return version, errExpired(version)
	case version > c.current:
		return version, errTooLarge(version, c.current)
	}
	return version, nil
}

// errExpired returns 410 Expired, which makes a client list again.
func errExpired(version uint64) error {
	return apierrors.NewResourceExpired(fmt.Sprintf("too old resource version: %d was not issued by this server or is no longer in its history", version))
}

// errTooLarge returns the error that client-go's reflector recognizes as a resource version from
// the future. It sets no retry delay, because waiting does not make this server catch up and the
// client lists again anyway.
func errTooLarge(version, current uint64) error {
	err := apierrors.NewTimeoutError(fmt.Sprintf("Too large resource version: %d, current: %d", version, current), 0)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{
		Type:    metav1.CauseTypeResourceVersionTooLarge,
		Message: "Too large resource version",
	}}
	return err
}
