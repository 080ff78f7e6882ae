// Package watcherrors reports failures that happen inside an open watch.
//
// The API server may accept a watch with status 200 and then fail it. A reflector only logs such a
// failure and lists again, so its caller would consider the watch healthy.
package watcherrors

import (
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// minDuration is how long a watch without events must stay open. Reflectors use the same limit.
const minDuration = time.Second

// ErrEndedImmediately means that a watch was closed as soon as it was opened, without any event.
var ErrEndedImmediately = errors.New("the watch ended immediately")

// Observe returns a watch with the events of source. It calls onError with the error of each error
// event, or with ErrEndedImmediately, before the receiver can see the failure. The caller must stop
// the returned watch.
func Observe(source watch.Interface, onError func(error)) watch.Interface {
	return ObserveAndEdit(source, func(runtime.Object) error { return nil }, onError)
}

// ObserveAndEdit is like Observe, but first passes the object of each event to edit. If that fails, an error event takes
// the event's place, so a reflector lists again.
func ObserveAndEdit(source watch.Interface, edit func(runtime.Object) error, onError func(error)) watch.Interface {
	events := make(chan watch.Event)
	observed := watch.NewProxyWatcher(events)
	go func() {
		defer close(events)
		defer source.Stop()
		opened := time.Now()
		empty := true
		for {
			select {
			case <-observed.StopChan():
				return
			case event, ok := <-source.ResultChan():
				if !ok {
					if empty && time.Since(opened) < minDuration {
						onError(ErrEndedImmediately)
					}
					return
				}

				empty = false
				if err := edit(event.Object); err != nil {
					event = watch.Event{Type: watch.Error, Object: &apierrors.NewInternalError(err).ErrStatus}
				}
				if event.Type == watch.Error {
					onError(apierrors.FromObject(event.Object))
				}

				select {
				case events <- event:
				case <-observed.StopChan():
					return
				}
			}
		}
	}()
	return observed
}
