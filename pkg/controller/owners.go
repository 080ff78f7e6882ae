package controller

import (
	"context"
	"encoding/json"
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
)

const (
	// problemGrace is how long a problem must last before it is an event: an Ingress is
	// often created before its Service.
	problemGrace = 3 * time.Second
	// problemAgain is when a problem that lasts is an event once more: an API server
	// forgets events after an hour.
	problemAgain = 50 * time.Minute
	// problemPause is the time between two events, of which thousands may be due at once.
	problemPause = 100 * time.Millisecond
	// addressRetry is the time until addresses are written again after a failure.
	addressRetry = 30 * time.Second
	// addressConfirmed is how long one check of the Leases allows addresses to be written.
	// Each write has the version of its Ingress as well.
	addressConfirmed = time.Second
	// eventHostServed is the end of ReasonHostTaken without a change of the Ingress.
	eventHostServed = "HostServed"
)

// owners lets the owners of Ingresses know what is wrong with them, by events, and where
// clients reach them, by status.loadBalancer. It serves one term, in the background.
type owners struct {
	template *v1alpha1.HAProxyTemplateConfig
	events   eventRecorder
	// check says whether the term may still write.
	check func(ctx context.Context) error
	// patch changes the status of an Ingress.
	patch func(ctx context.Context, namespace, name string, patch []byte) error

	// newest is a report that Run has not taken yet.
	newest  chan ingress.Report
	notices map[cause]*notice
	// warned is when each namespace had its last event.
	warned map[string]time.Time
	// written are the versions of Ingresses, by UID, to which a write was answered. A
	// newer one comes by the watch, unless the Ingress is held back.
	written map[types.UID]string
}

// cause is a problem of one object, and not of the next one with its name.
type cause struct {
	uid types.UID
	ingress.Problem
}

// notice is what its owner knows of a problem.
type notice struct {
	about runtime.Object
	since time.Time
	sent  time.Time // zero before the first event
}

func (c *Controller) patchIngress(ctx context.Context, namespace, name string, patch []byte) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_, err := c.kubernetes.NetworkingV1().Ingresses(namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// report never waits. Only the loop calls it.
func (o *owners) report(r ingress.Report) {
	select {
	case <-o.newest:
	default:
	}
	o.newest <- r
}

// Run works on the newest report until ctx ends.
func (o *owners) Run(ctx context.Context) {
	var current ingress.Report
	var next, retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case current = <-o.newest:
			o.compare(current)
		case <-next:
		case <-retry:
			retry = nil
		}
		next = o.warn()
		if retry != nil {
			continue
		}
		if err := o.publish(ctx, current); err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Could not write the addresses of Ingresses")
			retry = time.After(addressRetry)
		}
	}
}

// compare forgets the problems that are no more, so that there is another event when
// they come back.
func (o *owners) compare(r ingress.Report) {
	served := make(map[ingress.Object]*networkingv1.Ingress, len(r.Served))
	for _, i := range r.Served {
		served[ingress.Object{Kind: "Ingress", Namespace: i.Namespace, Name: i.Name}] = i
	}
	notices, taken := make(map[cause]*notice, len(r.Problems)), map[cause]bool{}
	for _, p := range r.Problems {
		// What is no Ingress was named by the template.
		key, made := cause{o.template.UID, p}, &notice{about: o.template, since: time.Now()}
		if i := served[p.Object]; i != nil {
			key.uid, made.about = i.UID, i
		}
		if known := o.notices[key]; known != nil {
			made = known
		}
		notices[key] = made
		taken[cause{key.uid, ingress.Problem{Host: p.Host}}] = true
	}
	for key, before := range o.notices {
		i, isIngress := before.about.(*networkingv1.Ingress)
		if now := served[key.Object]; key.Host != "" && !before.sent.IsZero() && isIngress && now != nil && now.UID == i.UID && reflect.DeepEqual(now.Spec, i.Spec) &&
			!taken[cause{key.uid, ingress.Problem{Host: key.Host}}] {
			o.events.Event(now, corev1.EventTypeNormal, eventHostServed, "host "+key.Host+" is served for this Ingress now: no other namespace has it any more")
		}
	}
	o.notices = notices
}

// warn sends one event at most, and asks to be called again while others wait.
// Namespaces take turns, so that none waits for the thousands of another one.
func (o *owners) warn() <-chan time.Time {
	var next *notice
	var why cause
	waiting := false
	for c, n := range o.notices {
		if !n.sent.IsZero() && time.Since(n.sent) < problemAgain {
			continue
		}
		waiting = true
		if time.Since(n.since) >= problemGrace && (next == nil || o.warned[c.Namespace].Before(o.warned[why.Namespace])) {
			next, why = n, c
		}
	}
	if next != nil {
		next.sent, o.warned[why.Namespace] = time.Now(), time.Now()
		o.events.Event(next.about, corev1.EventTypeWarning, string(why.Reason), why.Message)
	}
	switch {
	case waiting:
		return time.After(problemPause)
	case len(o.notices) > 0:
		return time.After(time.Minute)
	}
	return nil
}

// publish writes the addresses to the Ingresses that have others. As long as none are
// known they keep theirs: DNS records may be made from them.
func (o *owners) publish(ctx context.Context, r ingress.Report) error {
	if len(r.Addresses) == 0 {
		return nil
	}
	written := make(map[types.UID]string, len(o.written))
	defer func() { o.written = written }()
	var confirmed time.Time
	for _, i := range r.Served {
		if o.written[i.UID] == i.ResourceVersion {
			written[i.UID] = i.ResourceVersion
			continue
		}
		if reflect.DeepEqual(i.Status.LoadBalancer.Ingress, r.Addresses) {
			continue
		}
		if time.Since(confirmed) > addressConfirmed {
			if err := o.check(ctx); err != nil {
				return err
			}
			confirmed = time.Now()
		}
		if err := o.patch(ctx, i.Namespace, i.Name, addressPatch(i, r.Addresses)); err != nil && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			return err
		}
		written[i.UID] = i.ResourceVersion
	}
	return nil
}

// addressPatch has a version that no other object has, even under the same name.
func addressPatch(i *networkingv1.Ingress, addresses []networkingv1.IngressLoadBalancerIngress) []byte {
	raw, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": i.ResourceVersion},
		"status":   map[string]any{"loadBalancer": map[string]any{"ingress": addresses}},
	})
	if err != nil {
		panic(err) // strings always encode
	}
	return raw
}
