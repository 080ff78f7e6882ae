package typedinformer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// laggingClient is a kube-apiserver without streaming lists, whose cache still has a deleted pod.
type laggingClient struct{}

func (laggingClient) List(_ context.Context, options metav1.ListOptions) (*corev1.PodList, error) {
	name := "current"
	if options.ResourceVersion == "0" {
		name = "deleted"
	}
	return &corev1.PodList{Items: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: name}}}}, nil
}

func (laggingClient) Watch(_ context.Context, options metav1.ListOptions) (watch.Interface, error) {
	if options.SendInitialEvents != nil {
		return nil, errors.New("sendInitialEvents is forbidden")
	}
	return watch.NewFake(), nil
}

func TestNew_FirstListBypassesLaggingCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		informer := New(laggingClient{}, &corev1.Pod{}, "")

		go informer.RunWithContext(t.Context())
		synctest.Wait()

		if diff := cmp.Diff([]string{"current"}, informer.GetStore().ListKeys()); diff != "" {
			t.Errorf("cached pods (-want +got):\n%s", diff)
		}
	})
}
