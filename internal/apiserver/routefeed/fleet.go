package routefeed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// An entry describes what a fleet serves for one Ingress or route, and view.go turns the entries into views.
// Two inputs keep the entries of a fleet current, and both end in syncFleet:
//   - applyObservations takes the fleet's intent, report and list of checkpoints from the inbox. It makes no request.
//   - readCheckpoints fetches the files of the checkpoint that checkpointToLoad has chosen. If that fails, the previous
//     content stays in use, and the state of its entries becomes Unknown.

// readTimeout limits the reading of one checkpoint.
const readTimeout = 30 * time.Second

// fleet holds the state of one template. Feed.mu guards it.
type fleet struct {
	types.NamespacedName
	// allowed has the namespaces on which the fleet may report, or metav1.NamespaceAll.
	allowed  sets.Set[string]
	observed *inventory.Observation
	// stale is true while the watches of the fleet's namespace fail.
	stale bool
	// loaded is the last checkpoint that was read successfully. content is nil if its fleet does not use the built-in template.
	loaded  *views.RetainedCheckpoint
	content *served.Checkpoint
	// files has the maps of that checkpoint by checksum, at most served.Limits.Bytes. Only
	// readCheckpoints writes the field, so it may read it without the lock.
	files map[string][]byte
	// failedName is the stored name of the checkpoint that could not be read at failedAt.
	failedName string
	failedAt   time.Time
	prechecker prechecker

	// refreshLive and refreshContent derive the fields below.
	// unread is true if the fleet has deployed an output, but loaded is nil.
	live    served.Live
	entries map[model.Object]*served.Entry
	scope   served.Scope
	unread  bool
}

func (fl *fleet) mayReportOn(namespace string) bool {
	return fl.allowed.HasAny(metav1.NamespaceAll, namespace)
}

func (fl *fleet) watches(namespace string) bool {
	return len(fl.scope.Namespaces) == 0 || slices.Contains(fl.scope.Namespaces, namespace)
}

// checkpointToLoad returns the intended checkpoint if it is intact, or else the newest intact one, or nil. If the loaded
// checkpoint has become damaged, there is no such fallback, because an older checkpoint would lack the newest objects.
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
	unreadable := v == nil || v.Status.StoredName == fl.failedName
	if fl.stale || o.Unconfirmed || unreadable || slices.ContainsFunc(o.Damage, isIntended) {
		live.UnverifiedReason = "NotVerified"
	}
	if fl.content != nil {
		live.Now = fl.content.LastExpiry(time.Now())
	}
	return live
}

// computeEntries updates entries and scope. It returns the objects whose entry was added, changed or removed.
//
// The users of a recreated namespace can briefly read the ServedRoutes of the deleted one, if the watches lag or a clock
// goes back.
func (fl *fleet) computeEntries() (changed []model.Object) {
	var current []served.Entry
	fl.scope = served.Scope{}
	if fl.content != nil {
		current = fl.content.Entries(fl.live)
		fl.scope = fl.content.Scope
	}

	unmatched := fl.entries
	fl.entries = make(map[model.Object]*served.Entry, len(current))
	for i := range current {
		e := &current[i]
		if !fl.mayReportOn(e.Object.Namespace) {
			continue
		}
		if fl.live.UnverifiedReason != "" {
			e.Status.State = views.RouteUnknown
		}
		if !reflect.DeepEqual(e, unmatched[e.Object]) {
			changed = append(changed, e.Object)
		}

		fl.entries[e.Object] = e
		delete(unmatched, e.Object)
	}
	return slices.AppendSeq(changed, maps.Keys(unmatched))
}

// applyObservations empties the inbox and updates the views.
func (f *Feed) applyObservations() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range f.inbox.Range {
		value, _ := f.inbox.LoadAndDelete(name)
		k := name.(types.NamespacedName)
		switch o := value.(*inventory.Observation); {
		case o != nil:
			if f.fleets[k] == nil {
				f.fleets[k] = &fleet{NamespacedName: k, allowed: f.allowed[k.Namespace]}
			}

			f.fleets[k].observed = o
			f.fleets[k].prechecker.observe(o.Template)
			f.refreshLive(f.fleets[k])
		case f.fleets[k] != nil:
			delete(f.fleets, k)
			f.syncAll()
		}
	}
}

// refreshLive applies a change of a fleet's live state. The caller must hold f.mu.
func (f *Feed) refreshLive(fl *fleet) {
	before := *fl
	fl.live = fl.currentLive()
	if reflect.DeepEqual(fl.live, before.live) {
		return
	}

	var changed []model.Object
	if fl.content != nil {
		if !fl.content.SameEntries(fl.live, before.live) {
			changed = fl.computeEntries()
		}

		fl.content = fl.content.Advance(fl.live)
	}

	f.syncFleet(fl, &before, changed)
}

// refreshContent applies the result of reading a checkpoint. The caller must hold f.mu.
func (f *Feed) refreshContent(fl *fleet) {
	before := *fl
	fl.live = fl.currentLive()
	changed := fl.computeEntries()
	f.syncFleet(fl, &before, changed)

	for o := range fl.entries {
		f.sources[o.Kind].retryIfAbsent()
	}
}

// syncFleet sets fl.unread, and updates the views that the changes of a fleet affect. changed is the result of
// computeEntries, if that was called.
func (f *Feed) syncFleet(fl, before *fleet, changed []model.Object) {
	fl.unread = fl.loaded == nil && fl.observed.Status.Intent != nil
	if fl.unread != before.unread || !reflect.DeepEqual(fl.scope, before.scope) {
		f.syncAll() // these fields also affect the objects that have no entry in this fleet
		return
	}

	// Update a waiting view even if its entry is unchanged, because its reason comes from the leader's report.
	due := sets.New(changed...)
	for k := range f.waiting {
		due.Insert(k.object)
	}

	for o := range due {
		f.sync(o)
	}
}

// readCheckpoints loads the new checkpoints of the fleets in a namespace. It does not hold f.mu during requests.
func (f *Feed) readCheckpoints(ctx context.Context, store Store, namespace string) {
	stale := store.CheckFresh(namespace) != nil
	for fl, v := range f.dueCheckpoints(namespace, stale) {
		previous := f.readRunningCheckpoint(ctx, store, fl, v)
		content, files, err := readCheckpoint(ctx, store, v, fl.files, f.Limits)
		f.mu.Lock()
		if err == nil {
			content = content.Replacing(cmp.Or(fl.content, previous), fl.live)
		}
		if err == nil || errors.Is(err, served.ErrNoOutcomes) {
			fl.loaded = v
			fl.content = content
			fl.files = files
			fl.failedName = ""
		} else {
			klog.FromContext(ctx).Info("Reading the routes of a checkpoint failed, will retry", "checkpoint", klog.KObj(v), "err", err)
			fl.failedName = v.Status.StoredName
			fl.failedAt = time.Now()
		}
		if errors.Is(err, routes.ErrNewerFormat) {
			// No retry will succeed, so the previous content would lack ever more objects. The fleet counts as unread.
			fl.loaded = nil
			fl.content = nil
		}

		f.refreshContent(fl)
		f.mu.Unlock()
	}
}

// readRunningCheckpoint loads the checkpoint that outdated proxies still run, if v is the first checkpoint that this
// process reads. Otherwise, or if that fails, it returns nil. A restart would else forget which changes those proxies lack.
func (f *Feed) readRunningCheckpoint(ctx context.Context, store Store, fl *fleet, v *views.RetainedCheckpoint) *served.Checkpoint {
	f.mu.Lock()
	var running *views.RetainedCheckpoint
	if fl.loaded == nil {
		newestFirst := slices.Clone(fl.observed.Checkpoints)
		slices.Reverse(newestFirst)
		running = fl.live.RunningBefore(v, newestFirst)
	}

	f.mu.Unlock()
	if running == nil {
		return nil
	}

	content, _, err := readCheckpoint(ctx, store, running, nil, f.Limits)
	if err != nil {
		klog.FromContext(ctx).Info("Could not read the routes that outdated proxies serve", "checkpoint", klog.KObj(running), "err", err)
	}
	return content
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
		f.refreshLive(fl)
		if v := fl.checkpointToLoad(); v != nil && !stale && fl.isReadDue(v) {
			due[fl] = v
		}
	}
	return due
}

// isReadDue reports whether a checkpoint differs from the loaded one, and is not waiting for a retry.
func (fl *fleet) isReadDue(v *views.RetainedCheckpoint) bool {
	failedRecently := v.Status.StoredName == fl.failedName && time.Since(fl.failedAt) < recheckInterval
	if failedRecently {
		return false
	}
	isLoaded := fl.loaded != nil && v.Status.StoredName == fl.loaded.Status.StoredName
	return !isLoaded || !reflect.DeepEqual(v.Status.Certificates, fl.loaded.Status.Certificates)
}

// readCheckpoint fetches the files that served.Load needs, and checks them against their verified digests. known
// has the files of the previous call by checksum, which are not fetched again. The returned map is for the next call.
func readCheckpoint(
	ctx context.Context, store Store, v *views.RetainedCheckpoint, known map[string][]byte, limits served.Limits,
) (*served.Checkpoint, map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	files := map[string][]byte{}
	byChecksum := map[string][]byte{}
	var total int64
	for _, file := range v.Status.StoredFiles {
		if !served.Reads(pack.WholePath(file.Path)) || file.Object == nil {
			continue
		}

		size := ptr.Deref(file.Size, 0)
		total += size
		if total > int64(limits.Bytes) {
			return nil, nil, fmt.Errorf("the files exceed %d bytes", limits.Bytes)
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

		pack.AddContent(files, file.Path, text)
		byChecksum[file.Checksum] = text
	}

	content, err := limits.Load(v.Status.Checksum, files, inventory.CertificatesOf(v))
	return content, byChecksum, err
}
