package election

import (
	"context"
	"strings"
	"time"

	"github.com/google/uuid"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// DrainTimeout limits Leader.Drain. The controller pod's terminationGracePeriodSeconds must be longer.
const DrainTimeout = 15 * time.Second

// LeaseClient is the subset of the Lease client that this package uses, for one namespace.
type LeaseClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error)
	Create(ctx context.Context, lease *coordinationv1.Lease, opts metav1.CreateOptions) (*coordinationv1.Lease, error)
	Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
}

// TemplateClient lists the templates in the namespace. It is called only when a Lease refers to
// another template, to find out whether that template still exists.
type TemplateClient interface {
	List(ctx context.Context, opts metav1.ListOptions) (*v1alpha1.HAProxyTemplateConfigList, error)
}

// Leader does the work of a term.
type Leader interface {
	// Announce sends the term's epoch to every discovered agent. It returns the floors of the
	// agents that rejected it: epochs of other terms that are equal or higher. It is called before
	// Lead, and again each time a floor makes the term raise its epoch.
	Announce(ctx context.Context, term *Term) (floors []uint64)
	// Lead does the leader's work until ctx is canceled at the end of the term, and returns only
	// after all of it has stopped. It must not keep state for the next term, such as rendered
	// outputs, recovery candidates, receipts, or whether publication is blocked.
	Lead(ctx context.Context, term *Term)
	// Drain finishes in-flight work on graceful shutdown. It is called while Lead is still running
	// and the Lease is still being renewed.
	Drain(ctx context.Context, term *Term)
}

// Settings configures an Election.
type Settings struct {
	Namespace string
	Template  fencing.TemplateRef
	// LeaseName is the name of the leader-election Lease.
	LeaseName string
	// Identity must change every time the process starts. See NewIdentity.
	Identity string
	// Continues is as in fencing.TermIdentity.
	Continues uint64

	LeaseDuration, RenewDeadline, RetryPeriod time.Duration
	// Standalone disables leader election. The process is then fenced only by its claim on the
	// retained-state Lease, which holds the intent.
	Standalone bool

	// HasExpired, if set, reports whether this version of the Lease is already known to have expired, for example because
	// its holder has exited. The election then does not wait for a lease duration. It must not block.
	HasExpired func(*coordinationv1.Lease) bool

	// OnStartFailure, if set, is called with the error that prevents a term from starting. It is
	// called with nil once another process has held the Lease long enough to be a working leader.
	// It must not block.
	OnStartFailure func(cause error)
}

// NewIdentity returns a unique holder identity. The pod name alone is not enough: after a
// container restart, the elector would treat the previous process's Lease as its own and would not
// count a transition.
func NewIdentity(podName string) string {
	return podName + "_" + uuid.NewString()
}

// IsIdentity reports whether holder has the format that NewIdentity produces. A plain pod name,
// which other controllers use as their identity, never does.
func IsIdentity(holder string) bool {
	cut := strings.LastIndexByte(holder, '_')
	return cut > 0 && uuid.Validate(holder[cut+1:]) == nil
}

// SettingsFor returns the leader election settings of a template, with defaults applied.
//
// Another release's CRD may have admitted a duration or a field that this release cannot use. The template is then held as
// TemplateInvalid, but new proxies still start, and a rollback works. Until it is repaired, an unusable timing has its
// default, and an unusable earlierCheckpointsMaxAge deletes no checkpoint.
func SettingsFor(template *v1alpha1.HAProxyTemplateConfig, identity string) Settings {
	given := template.Spec.Controller.LeaderElection
	leaseDuration, renewDeadline, retryPeriod := given.Timings()
	return Settings{
		Namespace:     template.Namespace,
		Template:      fencing.TemplateRef{Name: template.Name, UID: string(template.UID)},
		LeaseName:     template.Name + "-leader",
		Identity:      identity,
		LeaseDuration: leaseDuration,
		RenewDeadline: renewDeadline,
		RetryPeriod:   retryPeriod,
		Standalone:    !ptr.Deref(given.Enabled, true),
	}
}

func (s Settings) retainedLeaseName() string {
	return checkpoint.RetainedStateLeaseName(s.Template.Name)
}
