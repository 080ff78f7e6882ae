package check

import (
	"cmp"
	"context"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// webhookTimeout exceeds the gate's timeoutSeconds, so that kube-apiserver can report a webhook that hangs.
	webhookTimeout = 15 * time.Second
	// deniedIngress has a class that does not exist, so a working gate denies it.
	deniedIngress = `{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"generateName": "holdfast-check-"},
		"spec": {"ingressClassName": "holdfast-check.invalid", "defaultBackend": {"service": {"name": "none", "port": {"number": 80}}}}}`
)

// Webhook returns a line that says whether kube-apiserver reaches the webhook for Ingresses. It returns "" if the
// aggregated API is unavailable or has no ServedRoutes, as in audit mode.
func Webhook(ctx context.Context, c *source.Cluster) string {
	discoveryCtx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	if _, err := c.Discover(discoveryCtx, views.SchemeGroupVersion.WithResource(source.RouteViews)); err != nil {
		return ""
	}

	const subject = "the webhook for Ingresses "
	namespace := cmp.Or(c.Namespace, metav1.NamespaceDefault)
	create := source.Permission{Verb: "create", Group: networkingv1.GroupName, Resource: "ingresses", Namespace: namespace}
	if permitted, _ := c.IsPermitted(ctx, create); !permitted {
		return subject + "was not tested, because you cannot create Ingresses in namespace " + namespace
	}

	dryRunCtx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	err := c.DryRunIngress(dryRunCtx, namespace, views.GateFieldManager, []byte(deniedIngress))
	switch {
	case err == nil:
		return subject + "is not installed, so the gate for CI passes everything (the chart value apiserver.webhook.enabled)"
	case !strings.Contains(err.Error(), views.GateWebhook): // kube-apiserver names a webhook only in the message
		return subject + "was not tested, because the dry run failed for another reason: " + display.Printable(err.Error())
	case apierrors.IsInternalError(err):
		return subject + "does not answer, so teams get no warnings, and the gate for CI fails: " + display.Printable(err.Error()) +
			"; fix: run the API server of the chart's release, or set the chart value apiserver.webhook.enabled to false"
	}
	return subject + "answers"
}
