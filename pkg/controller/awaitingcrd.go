package controller

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// crdPollInterval must be well below headStart.
const crdPollInterval = time.Second

// awaitingCRD is a client for the template's informer, whose lists wait while the CRD is deleted. The informer's own backoff
// grows to a minute, so a replica that remembers nothing could see the restored template first, and win the election.
type awaitingCRD struct {
	hapticv1alpha1.HAProxyTemplateConfigInterface
}

func (c awaitingCRD) List(ctx context.Context, options metav1.ListOptions) (*v1alpha1.HAProxyTemplateConfigList, error) {
	for {
		list, err := c.HAProxyTemplateConfigInterface.List(ctx, options)
		if !apierrors.IsNotFound(err) || backoff.Sleep(ctx, crdPollInterval) != nil {
			return list, err
		}
	}
}
