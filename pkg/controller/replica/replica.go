// Package replica holds what all terms of one controller process share: its identity, clients, caches and metrics.
// Every kind of term reaches the proxy pods through Replica.NewFleet.
package replica

import (
	"cmp"
	"context"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/internal/endpoints/sender"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// Checker validates outputs with HAProxy. A check.Checker implements it.
type Checker interface {
	Check(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Validation, error)
}

// Replica is the part of a controller process that outlives its terms. Its fields are set before the first election.
type Replica struct {
	// Identity is the holder in this process's Leases. PodName is empty outside a pod.
	Identity, PodName string
	Namespace         string

	Agents         fleet.Agents
	Checker        Checker
	Kubernetes     kubernetes.Interface
	Haptic         versioned.Interface
	TemplateClient hapticv1alpha1.HAProxyTemplateConfigInterface

	Templates *TemplateWatch
	Pods      *fleet.Discovery
	Exits     *election.Exits
	Sender    *sender.Sender

	Events          *status.EventWriter
	Health          *health.Health
	Metrics         *status.Metrics
	ElectionMetrics *election.Metrics
	PublishMetrics  *publish.Metrics
	RecoveryMetrics *recovery.Metrics
}

// Announce sends a term's epoch to every discovered agent. For each agent that rejects it, floors has the highest epoch
// that the agent has seen.
func (r *Replica) Announce(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig, term *election.Term) (floors []uint64) {
	pods, _ := r.Pods.Pods()
	owner := checkpoint.TemplateRef{Namespace: template.Namespace, Name: template.Name, UID: string(template.UID)}
	return fleet.Announce(ctx, r.Agents, term, owner, pods)
}

// NewPublishClients returns the clients with which one term reads and writes checkpoints.
func (r *Replica) NewPublishClients(template *v1alpha1.HAProxyTemplateConfig) publish.Clients {
	clients := publish.NewClients(r.Haptic, r.Kubernetes, template.Namespace)
	clients.Mode = func() fleetmode.Mode { return cmp.Or(r.Templates.Current(), template).Spec.Mode() }
	clients.Pinned = func(pointer checkpoint.Pointer) bool {
		// Without the intent's checksum, a pin to the current checkpoint matches nothing. That is harmless, because
		// a promotion keeps the intent's checkpoint anyway.
		_, err := selection.ResolvePin(r.Templates.Current().Pin(), []checkpoint.Pointer{pointer}, "")
		return err == nil
	}
	return clients
}

// NewFleet returns the Fleet and the Recovery of a term. promoted may be nil if the term publishes no checkpoints.
// The Fleet is read-only unless term is an *election.Term.
func (r *Replica) NewFleet(
	template *v1alpha1.HAProxyTemplateConfig, term recovery.Term, sink recovery.Sink, clients publish.Clients, promoted <-chan struct{},
) (*fleet.Fleet, *recovery.Recovery) {
	settings := publish.SettingsFor(template)
	secrets := inputstore.New(r.Kubernetes.CoreV1().Secrets(template.Namespace), template, nil) // only writes need a term
	dataplane := template.Spec.Dataplane
	_, leads := term.(*election.Term)
	driftInterval := ptr.Deref(dataplane.DriftPreventionInterval, metav1.Duration{}).Duration
	f := fleet.New(fleet.Settings{
		Template:          settings.Template,
		MinReloadInterval: ptr.Deref(dataplane.MinDeploymentInterval, metav1.Duration{}).Duration,
		DriftInterval:     driftInterval,
		Timeout:           ptr.Deref(dataplane.DeploymentTimeout, metav1.Duration{}).Duration,
		ReadOnly:          !leads,
	}, fleet.Dependencies{Agents: r.Agents, Term: term, Sink: sink, Pods: r.Pods.Pods})
	return f, recovery.New(f, recovery.Config{
		Template: settings.Template, DriftInterval: driftInterval, PublishInterval: settings.Interval,
		Term: term, Haptic: r.Haptic, Core: r.Kubernetes, Sink: sink, Pods: r.Pods.Pods, Selector: r.Pods.Selector,
		Check: r.Checker.Check, Promoted: promoted, Keys: secrets.ReadKeys,
		Cache: &clients, Mode: clients.Mode,
	}, r.RecoveryMetrics)
}

// GetIngress returns an Ingress, or nil if it does not exist. The controller may list Ingresses, but not get them.
func (r *Replica) GetIngress(ctx context.Context, name cache.ObjectName) (*networkingv1.Ingress, error) {
	byName := fields.OneTermEqualSelector(metav1.ObjectNameField, name.Name)
	list, err := r.Kubernetes.NetworkingV1().Ingresses(name.Namespace).List(ctx, metav1.ListOptions{FieldSelector: byName.String()})
	if err != nil || len(list.Items) == 0 {
		return nil, err
	}
	return &list.Items[0], nil
}

// PatchIngressStatus applies a JSON merge patch to the status of an Ingress.
func (r *Replica) PatchIngressStatus(ctx context.Context, name cache.ObjectName, patch []byte) error {
	_, err := r.Kubernetes.NetworkingV1().Ingresses(name.Namespace).Patch(ctx, name.Name, types.MergePatchType, patch,
		metav1.PatchOptions{}, "status")
	return err
}
