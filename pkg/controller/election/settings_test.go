package election

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestSettingsFor(t *testing.T) {
	template := &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "web", UID: "t-uid"}}
	want := settings("pod-1_a")
	if diff := cmp.Diff(want, SettingsFor(template, "pod-1_a")); diff != "" {
		t.Errorf("SettingsFor() without settings (-want +got):\n%s", diff)
	}
	off := false
	template.Spec.Controller.LeaderElection = v1alpha1.LeaderElectionSettings{
		Enabled:       &off,
		LeaseDuration: &metav1.Duration{Duration: time.Minute},
		RenewDeadline: &metav1.Duration{Duration: 15 * time.Second},
		RetryPeriod:   &metav1.Duration{Duration: 5 * time.Second},
	}
	want = Settings{
		Namespace: "ns", Template: fencing.TemplateRef{Name: "web", UID: "t-uid"}, LeaseName: "web-leader", Identity: "pod-1_a",
		LeaseDuration: time.Minute, RenewDeadline: 15 * time.Second, RetryPeriod: 5 * time.Second, Standalone: true,
	}
	if diff := cmp.Diff(want, SettingsFor(template, "pod-1_a")); diff != "" {
		t.Errorf("SettingsFor() with all settings (-want +got):\n%s", diff)
	}
}

func TestNewIdentity_IsUniquePerCall(t *testing.T) {
	if a, b := NewIdentity("pod-1"), NewIdentity("pod-1"); a == b {
		t.Errorf("NewIdentity() returned %q twice", a)
	}
}

// A pod that is killed during its drain leaves the next leader without the latest checkpoint. See
// openkube-hub/KubeUser#77 for the same problem in another controller.
func TestManifest_GracePeriodExceedsDrainTimeout(t *testing.T) {
	// Allow extra time for releasing the Lease and for the kubelet to deliver SIGTERM.
	const rest = 10 * time.Second
	raw, err := os.ReadFile("../../../manifests/base/controller/deployment.yaml")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`terminationGracePeriodSeconds: (\d+)`).FindSubmatch(raw)
	if found == nil {
		t.Fatal("the manifest does not set terminationGracePeriodSeconds")
	}
	given, err := time.ParseDuration(string(found[1]) + "s")
	if err != nil {
		t.Fatal(err)
	}
	if given < DrainTimeout+rest {
		t.Errorf("the termination grace period is %s, want at least the drain timeout %s plus %s", given, DrainTimeout, rest)
	}
}
