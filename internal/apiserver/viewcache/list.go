package viewcache

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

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
	s := selection{
		namespace: namespace,
		labels:    cmp.Or(opts.LabelSelector, labels.Everything()),
		fields:    cmp.Or(opts.FieldSelector, fields.Everything()),
	}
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
	inNamespace := s.namespace == "" || s.namespace == obj.GetNamespace()
	if !inNamespace || !s.labels.Matches(labels.Set(obj.GetLabels())) {
		return false
	}
	return s.fields.Empty() || s.fields.Matches(c.fieldsOf(obj))
}

// List returns the matching views, sorted by namespace and name. An empty namespace means all
// namespaces.
//
// If opts.Limit cuts the list short, the metadata has a continue token. All pages of a list show the
// views as they were at the first page's resource version. As in kube-apiserver, the limit is ignored
// for the resource version "0". A standby replica ignores it too, because it cannot continue a list.
//
// Errors are API status errors: 400 for invalid options, 410 if the version of a continue token or an
// exact version has left the history, and otherwise as for CheckVersion.
func (c *Cache[V, P]) List(namespace string, opts *metainternalversion.ListOptions) ([]V, metav1.ListMeta, error) {
	opts = cmp.Or(opts, &metainternalversion.ListOptions{})
	selected, err := c.parseSelection(namespace, opts)
	if err != nil {
		return nil, metav1.ListMeta{}, err
	}

	c.mu.RLock()
	defer c.mu.RUnlock()
	start, err := c.startOf(opts)
	if err != nil {
		return nil, metav1.ListMeta{}, err
	}

	objects, known := c.objectsAt(start.Version)
	if !known || c.omissionsChanged(selected, start.Version) {
		return nil, metav1.ListMeta{}, errExpired(start.Version)
	}

	found := c.snapshot(objects, selected, start)

	meta := metav1.ListMeta{ResourceVersion: formatVersion(start.Version)}
	anyVersion := opts.ResourceVersion == "0" && opts.Continue == ""
	canPaginate := opts.Limit > 0 && !anyVersion && !c.opts.Versions.standby
	if remaining := int64(len(found)) - opts.Limit; canPaginate && remaining > 0 {
		found = found[:opts.Limit]
		last := found[len(found)-1]
		meta.Continue = position{Version: start.Version, Namespace: last.GetNamespace(), Name: last.GetName()}.token()
		if selected.labels.Empty() && selected.fields.Empty() { // the API conventions allow a count only without selectors
			meta.RemainingItemCount = &remaining
		}
	}

	items := make([]V, 0, len(found))
	for _, obj := range found {
		items = append(items, *obj)
	}
	return items, meta, nil
}

// startOf returns the position at which a list request starts. The caller must hold c.mu.
func (c *Cache[V, P]) startOf(opts *metainternalversion.ListOptions) (position, error) {
	if opts.Continue == "" {
		version, err := c.checkVersionLocked(opts.ResourceVersion)
		if opts.ResourceVersionMatch != metav1.ResourceVersionMatchExact {
			version = c.current
		}
		return position{Version: version}, err
	}
	if opts.ResourceVersion != "" && opts.ResourceVersion != "0" {
		return position{}, apierrors.NewBadRequest("a resource version cannot be combined with a continue token")
	}

	start, err := parseToken(opts.Continue)
	if err != nil {
		return position{}, apierrors.NewBadRequest(err.Error())
	}
	if c.opts.Versions.standby || start.Version > c.current {
		return position{}, errExpired(start.Version) // another process issued the token
	}
	return start, nil
}

// objectsAt returns the views as they were at a version, by undoing the later changes. It returns false if
// the history does not reach back that far. The caller must hold c.mu, and must not modify the result.
func (c *Cache[V, P]) objectsAt(version uint64) (map[key]P, bool) {
	later, known := c.changesSince(version, c.generation)
	if len(later) == 0 {
		return c.objects, known
	}

	objects := maps.Clone(c.objects)
	for _, step := range slices.Backward(later) {
		if step.before == nil {
			delete(objects, keyOf(step.after))
		} else {
			objects[keyOf(step.before)] = step.before
		}
	}
	return objects, true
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
