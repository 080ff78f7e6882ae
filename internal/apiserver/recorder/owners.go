package recorder

import (
	"context"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// NamespaceClient reads namespaces.
type NamespaceClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*corev1.Namespace, error)
}

// owners mirrors the store into the view cache. RBAC knows a namespace only by its name, so the cache gets only the
// records of the namespace that currently has that name. Otherwise, the users of a recreated namespace could read the
// records of the deleted one.
type owners struct {
	client NamespaceClient
	store  *store.Store
	cache  *viewcache.Cache[views.ChangeRecord, *views.ChangeRecord]

	mu sync.Mutex
	// uids has the current UID of each namespace, by name.
	uids map[string]types.UID
}

// refresh reads a namespace, and replaces its records in the cache if it has another UID.
func (o *owners) refresh(ctx context.Context, name string) (*corev1.Namespace, error) {
	namespace, err := o.client.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		o.setUID(name, "") // the server's Role is deleted together with the namespace
	}
	if err != nil {
		return nil, fmt.Errorf("reading the UID of namespace %s: %w", name, err)
	}
	o.setUID(name, namespace.UID)
	return namespace, nil
}

func (o *owners) setUID(name string, uid types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.uids[name]
	if before == uid {
		return
	}

	for _, record := range o.recordsOf(name, before) {
		o.cache.Delete(name, record.Name)
	}

	if before != "" {
		o.cache.DropHistory() // a watch from an earlier resource version would replay the records
	}

	for _, record := range o.recordsOf(name, uid) {
		o.cache.Set(record)
	}

	o.uids[name] = uid
	if uid == "" {
		delete(o.uids, name)
	}
}

func (o *owners) recordsOf(name string, uid types.UID) (records []*views.ChangeRecord) {
	for _, fleet := range o.store.Fleets() {
		if fleet.Namespace == name && fleet.NamespaceUID == uid && uid != "" {
			records = append(records, o.store.Records(fleet)...)
		}
	}
	return records
}

// uidOf returns the last known UID of a namespace, or "".
func (o *owners) uidOf(name string) types.UID {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.uids[name]
}

func (o *owners) onSet(record *views.ChangeRecord) {
	o.ifVisible(record, func() { o.cache.Set(record) })
}

func (o *owners) onDelete(record *views.ChangeRecord) {
	o.ifVisible(record, func() { o.cache.Delete(record.Namespace, record.Name) })
}

func (o *owners) ifVisible(record *views.ChangeRecord, do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if uid, known := o.uids[record.Namespace]; known && uid == record.Status.Link.NamespaceUID {
		do()
	}
}
