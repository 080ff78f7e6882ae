package controller

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestConflict_LaterHAPTICIsReportedAndFleetRecovers(t *testing.T) {
	for _, found := range []string{"prune unknown fields", "is a HAPTIC controller"} {
		t.Run(found, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				var foreignCRDs atomic.Bool
				in.editOpenAPI = func(document map[string]any) {
					if foreignCRDs.Load() {
						asHAPTIC(document)
					}
				}
				expectCondition := func(when string, present bool) {
					t.Helper()
					if got := strings.Join(in.condition(v1alpha1.ConditionConflictFree), " "); strings.Contains(got, found) != present {
						t.Errorf("%s: condition = %q, want present = %t", when, got, present)
					}
				}
				in.addPod()
				in.set(version(1))
				first := in.start("c1")
				pass(20 * time.Second)
				expectCondition("before HAPTIC", false)

				pods := in.core.CoreV1().Pods(namespace)
				pod := &corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{Name: "haptic", Labels: map[string]string{labelName: hapticName}},
					Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "haptic"}}},
				}
				if foreignCRDs.Store(strings.HasPrefix(found, "prune")); !foreignCRDs.Load() {
					pod.Labels[labelComponent] = "controller"
				}
				_, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
				in.must(err)
				pass(2 * conflictInterval)
				expectCondition("after HAPTIC was installed", true)
				if got := in.warnings(reasonHAPTICInstalled); len(got) != 1 {
					t.Errorf("events %q, want one", got)
				}

				first.end()
				in.set(broken())
				fresh := in.addPod()
				in.start("c2")
				pass(30 * time.Second)
				if got := fresh.loaded(); len(got) != 1 || !strings.HasPrefix(got[0], "recovered ") {
					t.Errorf("the new pod loaded %q, want the checkpoint", got)
				}
				expectCondition("with the next leader", true)

				foreignCRDs.Store(false)
				in.must(pods.Delete(t.Context(), pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
				pass(conflictInterval + 10*time.Millisecond) // the next check, and the delay of its status write
				expectCondition("after HAPTIC was removed", false)
			})
		})
	}
}

func TestConflict_RefusesFleetThatHAPTICTookOver(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		in.set(version(1))
		first := in.start("c1")
		pass(20 * time.Second)
		first.end()
		intent := in.intent()
		intent.Holder = "haptic-controller-7d9f"
		in.update(convert.WithIntent(in.lease(retainedName), intent))
		in.editOpenAPI = asHAPTIC
		_ = in.refusal(in.start("c2"))
	})
}
