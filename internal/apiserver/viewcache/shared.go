package viewcache

import (
	"bytes"
	"io"
	"sync"
	"weak"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// sharedObject is the object of a watch event that all watchers receive. It is encoded once for
// each format that they request.
type sharedObject struct {
	// view is never modified.
	view runtime.Object

	mu        sync.Mutex
	encodings map[runtime.Identifier]func() ([]byte, error)
}

var _ runtime.CacheableObject = (*sharedObject)(nil)

// CacheEncode implements runtime.CacheableObject. Concurrent callers with the same id wait for the
// first one's result.
func (o *sharedObject) CacheEncode(id runtime.Identifier, encode func(runtime.Object, io.Writer) error, w io.Writer) error {
	o.mu.Lock()
	encoding := o.encodings[id]
	if encoding == nil {
		encoding = sync.OnceValues(func() ([]byte, error) {
			var buffer bytes.Buffer
			err := encode(o.GetObject(), &buffer)
			return buffer.Bytes(), err
		})
		o.encodings[id] = encoding
	}

	o.mu.Unlock()
	encoded, err := encoding()
	if err == nil {
		_, err = w.Write(encoded)
	}
	return err
}

// GetObject implements runtime.CacheableObject. The caller owns the result.
func (o *sharedObject) GetObject() runtime.Object { return o.view.DeepCopyObject() }

// GetObjectKind implements runtime.Object. Encoders set the kind on the result of GetObject.
func (o *sharedObject) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object. It returns the receiver, which is immutable.
func (o *sharedObject) DeepCopyObject() runtime.Object { return o }

// sharedSlots has a slot for each state of a changed view. Depending on its selectors, a watcher
// gets the new state, or the old one in a DELETED event.
type sharedSlots struct{ before, after sharedSlot }

// sharedSlot lets the watchers of a change find the same sharedObject. Its reference is weak, so
// the encodings are freed once every watcher has sent the event, and the history does not grow by
// their size.
type sharedSlot struct {
	mu     sync.Mutex
	object weak.Pointer[sharedObject]
}

// get returns the object that another watcher still uses, or else a new one for view.
func (s *sharedSlot) get(view runtime.Object) *sharedObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	object := s.object.Value()
	if object == nil {
		object = &sharedObject{view: view, encodings: map[runtime.Identifier]func() ([]byte, error){}}
		s.object = weak.Make(object)
	}
	return object
}
