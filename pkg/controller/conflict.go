package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-json-experiment/json"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

const (
	// reasonHAPTICInstalled means that ConflictFree is False, because HAPTIC's CRDs or a HAPTIC
	// controller were found.
	reasonHAPTICInstalled = "HAPTICInstalled"
	// conflictInterval is how often the leader looks for a conflict. Each check reads the OpenAPI
	// index, which is small. The controller has no permission to watch CRDs.
	conflictInterval = 15 * time.Second
)

// allowExistingFleet returns nil instead of a *RefusalError if a Holdfast controller wrote the template's intent. In
// that case HAPTIC was installed after Holdfast, and refusing to start would leave a running fleet without a
// controller. The leader reports the conflict instead.
func (c *Controller) allowExistingFleet(ctx context.Context, err error) error {
	refusal, refused := errors.AsType[*RefusalError](err)
	if !refused {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, preflightInterval)
	defer cancel()
	lease, readErr := c.replica.Kubernetes.CoordinationV1().Leases(c.options.Namespace).Get(ctx,
		checkpoint.RetainedStateLeaseName(c.options.Template), metav1.GetOptions{})
	if readErr != nil || !election.IsIdentity(convert.RetainedLease(lease).Intent.Value.Holder) {
		return err
	}

	klog.FromContext(ctx).Info("Starting despite a conflict with HAPTIC, because Holdfast already manages this fleet", "conflict", refusal.Found)
	return nil
}

// conflictMonitor repeats the startup checks for HAPTIC's CRDs and controllers during one term.
type conflictMonitor struct {
	controller *Controller
	reporter   *status.Reporter

	// schemaURL identifies the OpenAPI document that was last checked, and crds is the result of that check.
	schemaURL string
	crds      *RefusalError
	// reported is the message of the last event.
	reported string
}

// run checks and reports until ctx ends.
func (m *conflictMonitor) run(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		if err := m.checkCRDs(ctx); err != nil {
			klog.FromContext(ctx).V(2).Info("Could not verify that the CRDs are Holdfast's", "err", err)
		}

		conflict := m.crds
		pods, _ := m.controller.replica.Pods.Lister.List(labels.Everything()) // listing an informer's cache cannot fail
		if found, ok := errors.AsType[*RefusalError](checkNoHAPTICController(pods)); ok {
			conflict = found
		}

		m.report(ctx, conflict)
	}, conflictInterval)
}

// checkCRDs updates m.crds if the group's OpenAPI document has changed. The document's URL in the
// index contains a hash of its content.
func (m *conflictMonitor) checkCRDs(ctx context.Context) error {
	c := m.controller
	indexCtx, cancel := context.WithTimeout(ctx, preflightInterval)
	defer cancel()
	var index struct {
		Paths map[string]struct {
			URL string `json:"serverRelativeURL"`
		} `json:"paths"`
	}
	raw, err := c.replica.Kubernetes.Discovery().RESTClient().Get().AbsPath("/openapi/v3").SetHeader("Accept",
		"application/json").DoRaw(indexCtx)
	if err == nil {
		err = json.Unmarshal(raw, &index)
	}
	if err != nil {
		return fmt.Errorf("reading the OpenAPI index: %w", err)
	}

	url := index.Paths["apis/"+v1alpha1.SchemeGroupVersion.String()].URL
	if url == m.schemaURL {
		return nil
	}

	served, err := c.discoverResources(ctx)
	if err != nil {
		return err
	}

	err = c.verifyCRDs(ctx, served)
	refusal, refused := errors.AsType[*RefusalError](err)
	if err != nil && !refused {
		return err
	}

	m.schemaURL = url
	m.crds = refusal
	return nil
}

// report sets the condition. conflict may be nil.
func (m *conflictMonitor) report(ctx context.Context, conflict *RefusalError) {
	condition := status.NewCondition(v1alpha1.ConditionConflictFree, true, status.ReasonAsExpected, "")
	if conflict != nil {
		message := "HAPTIC was installed after Holdfast: " + conflict.Found + ". Holdfast keeps managing this fleet, but refuses to start for a new one. " +
			"Remove HAPTIC and apply Holdfast's CRDs again (docs/troubleshooting/controllers.md)."
		condition = status.NewCondition(condition.Type, false, reasonHAPTICInstalled, textutil.Truncate(message, status.MaxMessageBytes))
	}

	m.reporter.Status.Set(condition)
	if conflict != nil && condition.Message != m.reported {
		klog.FromContext(ctx).Error(errors.New(conflict.Found), "HAPTIC was installed after Holdfast")
		m.reporter.Event(corev1.EventTypeWarning, reasonHAPTICInstalled, condition.Message)
	}

	m.reported = condition.Message
}
