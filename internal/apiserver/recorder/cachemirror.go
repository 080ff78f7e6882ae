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

// cacheMirror copies the store into the view cache. RBAC knows a namespace only by its name, so the cache gets only the
// records of the namespace that currently has that name. Otherwise, the users of a recreated namespace could read the
// records of the deleted one.
type cacheMirror struct {
	client NamespaceClient
	store  *store.Store
	cache  *viewcache.Cache[views.ChangeRecord, *views.ChangeRecord]

	mu sync.Mutex
	// uids has the current UID of each namespace, by name.
	uids map[string]types.UID
}

// refresh reads a namespace, and replaces its records in the cache if it has another UID.
func (m *cacheMirror) refresh(ctx context.Context, name string) (*corev1.Namespace, error) {
	namespace, err := m.client.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		m.setUID(name, "") // the server's Role is deleted together with the namespace
	}
	if err != nil {
		return nil, fmt.Errorf("reading the UID of namespace %s: %w", name, err)
	}
	m.setUID(name, namespace.UID)
	return namespace, nil
}

func (m *cacheMirror) setUID(name string, uid types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.uids[name]
	if before == uid {
		return
	}

	for _, record := range m.recordsOf(name, before) {
		m.cache.Delete(name, record.Name)
	}

	if before != "" {
		m.cache.DropHistory() // a watch from an earlier resource version would replay the records
	}

	for _, record := range m.recordsOf(name, uid) {
		m.cache.Set(record)
	}

	m.uids[name] = uid
	if uid == "" {
		delete(m.uids, name)
	}
}

func (m *cacheMirror) recordsOf(name string, uid types.UID) (records []*views.ChangeRecord) {
	for _, fleet := range m.store.Fleets() {
		if fleet.Namespace == name && fleet.NamespaceUID == uid && uid != "" {
			records = append(records, m.store.Records(fleet)...)
		}
	}
	return records
}

// uidOf returns the last known UID of a namespace, or "".
func (m *cacheMirror) uidOf(name string) types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.uids[name]
}

func (m *cacheMirror) onSet(record *views.ChangeRecord) {
	m.ifVisible(record, func() { m.cache.Set(record) })
}

func (m *cacheMirror) onDelete(record *views.ChangeRecord) {
	m.ifVisible(record, func() { m.cache.Delete(record.Namespace, record.Name) })
}

func (m *cacheMirror) ifVisible(record *views.ChangeRecord, do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if uid, known := m.uids[record.Namespace]; known && uid == record.Status.Link.NamespaceUID {
		do()
	}
}
