package controller_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestConflict_LaterHAPTICIsReportedAndFleetRecovers(t *testing.T) {
	for _, found := range []string{"prune unknown fields", "is a HAPTIC controller"} {
		t.Run(found, func(t *testing.T) {
			Install(t, func(t *testing.T, in *Installation) {
				var foreignCRDs atomic.Bool
				in.EditOpenAPI = func(document map[string]any) {
					if foreignCRDs.Load() {
						controller.AsHAPTIC(document)
					}
				}
				expectCondition := func(when string, present bool) {
					t.Helper()
					if got := strings.Join(in.Condition(v1alpha1.ConditionConflictFree), " "); strings.Contains(got, found) != present {
						t.Errorf("%s: condition = %q, want present = %t", when, got, present)
					}
				}
				in.AddPod()
				in.Set(Version(1))
				first := in.Start("c1")
				Pass(20 * time.Second)
				expectCondition("before HAPTIC", false)

				pods := in.Core.CoreV1().Pods(Namespace)
				pod := &corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{Name: "haptic", Labels: map[string]string{controller.LabelName: controller.HapticName}},
					Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "haptic"}}},
				}
				if foreignCRDs.Store(strings.HasPrefix(found, "prune")); !foreignCRDs.Load() {
					pod.Labels[controller.LabelComponent] = "controller"
				}
				_, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
				in.Must(err)
				Pass(2 * controller.ConflictInterval)
				expectCondition("after HAPTIC was installed", true)
				if got := in.Warnings(controller.ReasonHAPTICInstalled); len(got) != 1 {
					t.Errorf("events %q, want one", got)
				}

				first.End()
				in.Set(Broken())
				fresh := in.AddPod()
				in.Start("c2")
				Pass(30 * time.Second)
				if got := fresh.Loaded(); len(got) != 1 || !strings.HasPrefix(got[0], "recovered ") {
					t.Errorf("the new pod loaded %q, want the checkpoint", got)
				}
				expectCondition("with the next leader", true)

				foreignCRDs.Store(false)
				in.Must(pods.Delete(t.Context(), pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
				Pass(controller.ConflictInterval + 10*time.Millisecond) // the next check, and the delay of its status write
				expectCondition("after HAPTIC was removed", false)
			})
		})
	}
}

func TestConflict_RefusesFleetThatHAPTICTookOver(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		in.Set(Version(1))
		first := in.Start("c1")
		Pass(20 * time.Second)
		first.End()
		intent := in.Intent()
		intent.Holder = "haptic-controller-7d9f"
		in.Update(convert.WithIntent(in.Lease(RetainedName), intent))
		in.EditOpenAPI = controller.AsHAPTIC
		_ = in.Refusal(in.Start("c2"))
	})
}
