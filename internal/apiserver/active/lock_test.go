package active

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestVersionsForNewTerm_StartAboveAllKnownTimestamps(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	tests := []struct {
		name       string
		now        time.Time
		read, used int64
		want       int64
	}{
		{"no stored timestamp", at(1000), 0, 0, 1000},
		{"the clock is ahead of the stored timestamp", at(3000), 1999, 0, 3000},
		{"the stored timestamp is in the current millisecond", at(1000).Add(999 * time.Microsecond), 1000, 0, 2000},
		{"the clock is behind the stored timestamp", at(1000), 5000, 0, 6000},
		{"the stored timestamp was lost, but the previous term is known", at(1000), 0, 7000, 8000},
		{"the stored timestamp is above the previous term", at(1000), 8000, 7000, 9000},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			l := &lock{highestSeen: tc.read}
			if tc.used > 0 {
				l.versions = viewcache.NewVersions(at(tc.used))
				l.recorded = tc.used
			}
			if got := l.versionsForNewTerm(&coordinationv1.Lease{}, tc.now).Latest().UnixMilli(); got != tc.want {
				t.Errorf("got %d, want %d", got, tc.want)
			}
		})
	}
}

func TestVersionsForNewTerm_StartAboveBurstBeforeCrash(t *testing.T) {
	start := time.Now()
	cache := viewcache.New[views.RetainedCheckpoint](viewcache.Options[views.RetainedCheckpoint]{
		Versions: viewcache.NewVersions(start), Fields: func(*views.RetainedCheckpoint) fields.Set { return fields.Set{} },
	})
	for i := range 5000 {
		cache.Set(&views.RetainedCheckpoint{ObjectMeta: metav1.ObjectMeta{Name: "a", Generation: int64(i)}})
	}
	last := cache.Peek("", "a").ResourceVersion

	successor := &lock{highestSeen: start.UnixMilli()}
	cache.Restart(successor.versionsForNewTerm(&coordinationv1.Lease{}, start.Add(-time.Hour)))

	first := cache.Peek("", "a").ResourceVersion
	if order, err := resourceversion.CompareResourceVersion(last, first); err != nil || order >= 0 {
		t.Errorf("the successor starts at %s, and the earlier term ended at %s", first, last)
	}
}

// The elector logs any other error, although two replicas that start together both find no Lease.
func TestLock_SecondCreateFailsWithAlreadyExists(t *testing.T) {
	cluster := newCluster()
	cluster.lease = nil
	config, _ := configFor(cluster, "10.0.0.1", nil)
	create := func(identity string) error {
		l := &lock{Config: &config, owner: &owner{}, identity: identity, onAcquired: func(*viewcache.Versions) {}}
		return l.Create(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: identity})
	}

	if err := create("first"); err != nil {
		t.Fatal(err)
	}
	if err := create("second"); !apierrors.IsAlreadyExists(err) {
		t.Errorf("got %v, want AlreadyExists", err)
	}
}

func TestStampOf(t *testing.T) {
	for text, want := range map[string]int64{
		"1767225600000": 1767225600000, "": 0, "0": 0, "-5": 0, "1.5": 0, "soon": 0,
		"9223372036854775807": 0, "9007199254741": 0, "99999999999999999999": 0,
	} {
		lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{stampAnnotation: text}}}
		if stamp := stampOf(lease); stamp != want {
			t.Errorf("%q: got %d, want %d", text, stamp, want)
		}
	}
}

func TestDesiredSlice(t *testing.T) {
	slice := func(endpoints ...discoveryv1.Endpoint) *discoveryv1.EndpointSlice {
		return &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, Endpoints: endpoints}
	}
	to := func(address string, ready *bool) discoveryv1.Endpoint {
		return discoveryv1.Endpoint{Addresses: []string{address}, Conditions: discoveryv1.EndpointConditions{Ready: ready}}
	}
	r := &Replica{Config: Config{Settings: Settings{Address: first, Port: 4443}}}
	for name, given := range map[string]*discoveryv1.EndpointSlice{
		"an empty slice is updated":             slice(),
		"another replica's address is replaced": slice(to(second, nil)),
		"own address is kept":                   slice(to(first, nil)),
		"own unready address is updated":        slice(to(first, ptr.To(false))),
		"an additional address is removed":      slice(to(first, nil), to(second, nil)),
	} {
		t.Run(name, func(t *testing.T) {
			before := given.DeepCopy()
			changed := r.desiredSlice(given)
			if diff := cmp.Diff(before, given); diff != "" {
				t.Errorf("the input was modified (-before +after):\n%s", diff)
			}
			if len(changed.Endpoints) != 1 || !r.isTargetOf(changed) || !*changed.Endpoints[0].Conditions.Ready {
				t.Errorf("got %v", changed)
			}
			if diff := cmp.Diff(changed, r.desiredSlice(changed)); diff != "" {
				t.Errorf("the result needs another update (-first +second):\n%s", diff)
			}
		})
	}
}

func TestSettings_Validate(t *testing.T) {
	valid := NewSettings()
	valid.Lease = "lease"
	valid.Service = "slice"
	valid.Namespace = "system"
	valid.Address = first
	tests := []struct {
		name   string
		change func(s *Settings)
		want   string
	}{
		{"valid", func(*Settings) {}, ""},
		{"election disabled", func(s *Settings) { *s = NewSettings() }, ""},
		{"a Service without a Lease", func(s *Settings) { s.Lease = "" }, "--active-service"},
		{"a Lease without a Service", func(s *Settings) { s.Service = "" }, "--active-service"},
		{"no namespace", func(s *Settings) { s.Namespace = "" }, "--active-namespace"},
		{"the unspecified address", func(s *Settings) { s.Address = "0.0.0.0" }, "--active-address"},
		{"the loopback address", func(s *Settings) { s.Address = "127.0.0.1" }, "--active-address"},
		{"a hostname instead of an IP address", func(s *Settings) { s.Address = "pod" }, "--active-address"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			s := valid
			tc.change(&s)
			err := errors.Join(s.Validate()...)
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error that mentions %q", err, tc.want)
			}
		})
	}
}
