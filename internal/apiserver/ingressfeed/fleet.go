package ingressfeed

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// An entry describes what a fleet serves for one Ingress, and view.go turns the entries into views.
// Two inputs keep the entries of a fleet current, and both end in refresh:
//   - applyObservations takes the fleet's intent, report and list of checkpoints from the inbox. It makes no request.
//   - readCheckpoints fetches the files of the checkpoint that checkpointToLoad has chosen. If that fails, the previous
//     content stays in use, and the state of its Ingresses becomes Unknown.

// readTimeout limits the reading of one checkpoint.
const readTimeout = 30 * time.Second

// fleet holds the state of one template. Feed.mu guards it.
type fleet struct {
	key
	// granted has the namespaces on whose Ingresses the fleet may report. "" stands for all namespaces.
	granted  sets.Set[string]
	observed *inventory.Observation
	// stale is true while the watches of the fleet's namespace fail.
	stale bool
	// loaded is the last checkpoint that was read successfully. content is nil if its template does not serve Ingresses.
	loaded  *views.RetainedCheckpoint
	content *served.Checkpoint
	// files has the maps of that checkpoint by checksum, at most served.MaxBytes. Only
	// readCheckpoints writes the field, so it may read it without the lock.
	files map[string][]byte
	// failed is the stored name of the checkpoint that could not be read at failedAt.
	failed   string
	failedAt time.Time

	// refresh derives the fields below. unread is true if the fleet has deployed an output, but loaded is nil.
	live       served.Live
	entries    map[key]*served.Entry
	classes    []string
	namespaces []string
	gatewayAPI *v1alpha1.GatewayAPI
	unread     bool
}

func (fl *fleet) mayReportOn(namespace string) bool { return fl.granted.HasAny("", namespace) }

func (fl *fleet) watches(namespace string) bool {
	return len(fl.namespaces) == 0 || slices.Contains(fl.namespaces, namespace)
}

// checkpointToLoad returns the intended checkpoint if it is intact, or else the newest intact one, or nil. If the loaded
// checkpoint has become damaged, there is no such fallback, because an older checkpoint would lack the newest Ingresses.
func (fl *fleet) checkpointToLoad() (newest *views.RetainedCheckpoint) {
	// The list has only intact checkpoints, oldest first.
	for _, v := range fl.observed.Checkpoints {
		if v.Name == fl.observed.Status.Checkpoint {
			return v
		}
		newest = v
	}
	if fl.loaded != nil {
		if intact, promoted := fl.observed.Intact[fl.loaded.Status.StoredName]; promoted && !intact {
			return nil
		}
	}
	return newest
}

// currentLive returns the state of the fleet apart from its checkpoint's content.
func (fl *fleet) currentLive() served.Live {
	o := fl.observed
	live := served.LiveOf(o)
	isIntended := func(d inventory.Damage) bool { return checkpoint.ViewName(d.Within) == o.Status.Checkpoint }
	v := fl.checkpointToLoad()
	unreadable := v == nil || v.Status.StoredName == fl.failed
	if fl.stale || unreadable || slices.ContainsFunc(o.Damage, isIntended) {
		live.UnverifiedReason = "NotVerified"
	}
	return live
}

// computeEntries replaces entries, classes, namespaces and gatewayAPI.
func (fl *fleet) computeEntries() {
	fl.entries = make(map[key]*served.Entry, len(fl.entries))
	fl.classes = nil
	fl.namespaces = nil
	fl.gatewayAPI = nil
	if fl.content != nil {
		fl.classes = fl.content.Classes
		fl.namespaces = fl.content.Namespaces
		fl.gatewayAPI = fl.content.GatewayAPI
		for _, e := range fl.content.Entries(fl.live) {
			if fl.live.UnverifiedReason != "" {
				e.Status.State = views.IngressUnknown
			}
			if fl.mayReportOn(e.Namespace) {
				fl.entries[key{Namespace: e.Namespace, Name: e.Name}] = &e
			}
		}
	}
}

// applyObservations empties the inbox and updates the views.
func (f *Feed) applyObservations() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range f.inbox.Range {
		value, _ := f.inbox.LoadAndDelete(name)
		k := name.(key)
		switch o := value.(*inventory.Observation); {
		case o != nil:
			if f.fleets[k] == nil {
				f.fleets[k] = &fleet{key: k, granted: f.grants[k.Namespace]}
			}
			f.fleets[k].observed = o
			f.refresh(f.fleets[k], false)
		case f.fleets[k] != nil:
			delete(f.fleets, k)
			f.syncAll("")
		}
	}
}

// refresh computes the entries of a fleet, and updates the views that they change. The caller must hold f.mu.
// newContent is true if fl.content may have changed. Otherwise only a change of the live state has an effect.
func (f *Feed) refresh(fl *fleet, newContent bool) {
	before := *fl
	fl.live = fl.currentLive()
	if !newContent && reflect.DeepEqual(fl.live, before.live) {
		return
	}
	fl.unread = fl.loaded == nil && fl.observed.Status.Intent != nil
	entriesCurrent := !newContent && (fl.content == nil || fl.content.SameEntries(fl.live, before.live))
	if !entriesCurrent {
		fl.computeEntries()
	}

	// These fields also affect the views of Ingresses that have no entry in this fleet.
	sameSelection := slices.Equal(fl.classes, before.classes) && slices.Equal(fl.namespaces, before.namespaces) && reflect.DeepEqual(fl.gatewayAPI, before.gatewayAPI)
	if fl.unread != before.unread || !sameSelection {
		f.syncAll("")
		return
	}
	f.syncChangedEntries(fl, before.entries)
}

// syncChangedEntries creates the missing views of a fleet's entries, and updates those whose entry differs from before.
func (f *Feed) syncChangedEntries(fl *fleet, before map[key]*served.Entry) {
	for k := range fl.entries {
		if !f.viewKeys.Has(k) {
			f.sync(k)
		}
	}
	for k := range f.viewKeys {
		// Update a waiting view even if its entry is unchanged, because its reason comes from the leader's report.
		if isWaiting(f.caches.peek(k).Status.State) || !reflect.DeepEqual(fl.entries[k], before[k]) {
			f.sync(k)
		}
	}
}

// readCheckpoints loads the new checkpoints of the fleets in a namespace. It does not hold f.mu during requests.
func (f *Feed) readCheckpoints(ctx context.Context, store Store, namespace string) {
	stale := store.CheckFresh(namespace) != nil
	for fl, v := range f.dueCheckpoints(namespace, stale) {
		content, files, err := readCheckpoint(ctx, store, v, fl.files)
		f.mu.Lock()
		if err == nil || errors.Is(err, served.ErrNoIngresses) {
			fl.loaded = v
			fl.content = content
			fl.files = files
			fl.failed = ""
		} else {
			klog.FromContext(ctx).Info("Reading the Ingresses of a checkpoint failed, will retry", "checkpoint", klog.KObj(v), "err", err)
			fl.failed = v.Status.StoredName
			fl.failedAt = time.Now()
		}
		if errors.Is(err, routes.ErrNewerFormat) {
			// No retry will succeed, so the previous content would lack ever more Ingresses. The fleet counts as unread.
			fl.loaded = nil
			fl.content = nil
		}
		f.refresh(fl, true)
		f.mu.Unlock()
	}
}

// dueCheckpoints records whether a namespace is stale, and returns the checkpoints to read.
func (f *Feed) dueCheckpoints(namespace string, stale bool) map[*fleet]*views.RetainedCheckpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := map[*fleet]*views.RetainedCheckpoint{}
	for _, fl := range f.fleets {
		if fl.Namespace != namespace {
			continue
		}
		fl.stale = stale
		f.refresh(fl, false)
		if v := fl.checkpointToLoad(); v != nil && !stale && fl.isReadDue(v) {
			due[fl] = v
		}
	}
	return due
}

// isReadDue reports whether a checkpoint differs from the loaded one, and is not waiting for a retry.
func (fl *fleet) isReadDue(v *views.RetainedCheckpoint) bool {
	failedRecently := v.Status.StoredName == fl.failed && time.Since(fl.failedAt) < recheckInterval
	if failedRecently {
		return false
	}
	isLoaded := fl.loaded != nil && v.Status.StoredName == fl.loaded.Status.StoredName
	return !isLoaded || !reflect.DeepEqual(v.Status.Certificates, fl.loaded.Status.Certificates)
}

// readCheckpoint fetches the files that describe Ingresses, and checks them against their verified digests. known
// has the files of the previous call by checksum, which are not fetched again. The returned map is for the next call.
func readCheckpoint(ctx context.Context, store Store, v *views.RetainedCheckpoint, known map[string][]byte) (*served.Checkpoint, map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	files := map[string][]byte{}
	byChecksum := map[string][]byte{}
	var total int64
	for _, file := range v.Status.StoredFiles {
		if !served.Reads(file.Path) || file.Object == nil {
			continue
		}
		size := ptr.Deref(file.Size, 0)
		total += size
		if total > served.MaxBytes {
			return nil, nil, fmt.Errorf("the files exceed %d bytes", served.MaxBytes)
		}
		text, found := known[file.Checksum]
		if !found {
			var err error
			text, err = store.Content(ctx, v.Namespace, file.Object.Kind, file.Object.Name, size)
			if err == nil && checkpoint.FileChecksum(text) != file.Checksum {
				err = inventory.ErrChanged
			}
			if err != nil {
				return nil, nil, fmt.Errorf("reading %s: %w", file.Path, err)
			}
		}
		files[file.Path] = text
		byChecksum[file.Checksum] = text
	}
	content, err := served.Load(v.Status.Checksum, files, inventory.CertificatesOf(v))
	return content, byChecksum, err
}
