//go:build integration

package outages

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pullSecret is the name of the Secret that holds the file of -pull-credentials.
const pullSecret = "holdfast-registry"

// createPullSecret stores the registry's credentials in a namespace, if there are any.
func createPullSecret(t *testing.T, namespace string) {
	t.Helper()
	if *credentials == "" {
		return
	}
	config, err := os.ReadFile(*credentials)
	must(t, err)
	applyManifests(t, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": namespace, "name": pullSecret},
		"type": corev1.SecretTypeDockerConfigJson, "data": object{corev1.DockerConfigJsonKey: config},
	}.String())
}

// checkPullNeedsSecret verifies that a kubelet cannot pull the proxies' image without the pull secret.
func (s *scenario) checkPullNeedsSecret() {
	s.t.Helper()
	image := s.awaitReplicas(proxyWorkload)[0].Spec.Containers[0].Image
	pods := s.core.Pods(suiteNamespace)
	created, err := pods.Create(s.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "anonymous-"},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "anonymous", Image: image, ImagePullPolicy: corev1.PullAlways}}},
	}, metav1.CreateOptions{})
	must(s.t, err)
	s.await("the registry refuses a pull without the secret", func(ctx context.Context) error {
		pod, err := pods.Get(ctx, created.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for _, c := range pod.Status.ContainerStatuses {
			if c.State.Waiting != nil && strings.Contains(c.State.Waiting.Reason, "ImagePull") {
				return nil
			}
		}
		return errors.New("the pod reports no failed pull")
	})
	must(s.t, pods.Delete(s.t.Context(), created.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
}
