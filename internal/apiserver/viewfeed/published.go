package viewfeed

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// maxStreamLag is how long a file of an ordinary output may be absent before it counts as missing.
// Streams are not ordered relative to each other, so in a normal publication the references can
// arrive before a new file, or after the deletion of an old one. Waiting costs no request, whereas
// a live read would be needed for many changes and would return the data of Secrets.
const maxStreamLag = 10 * time.Second

// awaitedFile is a file of an ordinary output that no stream has delivered.
type awaitedFile struct {
	inventory.File
	deadline time.Time
}

// trackAwaitedFile starts, keeps or ends the wait for a file of the template's ordinary output.
// The caller must hold f.mu.
func (f *Feed) trackAwaitedFile(namespace, template string) {
	t := task{namespace, inventory.File{Kind: v1alpha1.KindTemplateConfig, Name: template}}
	switch file, found := f.inventories[namespace].AwaitedFile(template); {
	case !found:
		delete(f.awaited, t)
	case file != f.awaited[t].File:
		f.awaited[t] = awaitedFile{file, time.Now().Add(maxStreamLag)}
		f.tasks.AddAfter(t, maxStreamLag)
	}
}

// checkAwaitedFile reports the awaited file as missing once its deadline has passed. It keeps
// waiting while a stream is failing, because that stream may still deliver the file.
func (f *Feed) checkAwaitedFile(t task) {
	f.withInventory(t.namespace, func(stored *inventory.Namespace) {
		awaited, found := f.awaited[t]
		if !found {
			return
		}

		switch remaining := time.Until(awaited.deadline); {
		case remaining > 0:
			f.tasks.AddAfter(t, remaining)
		case slices.ContainsFunc(f.sourcesOf(t.namespace), func(src *source) bool { return !src.failingSince.IsZero() }):
			f.tasks.AddAfter(t, maxStreamLag)
		default:
			stored.StopWaiting(t.Name)
		}
	})
}
