//go:build integration

package acceptance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	gauge            = "haptic_retained_config_active"
	eventActive      = "RetainedConfigActive"
	eventUnavailable = "RetainedConfigUnavailable"
	blockedMetric    = "holdfast_controller_render_blocked"
)

// leader returns the controller pod that holds the leader-election Lease.
func (s *scenario) leader(ctx context.Context) (*corev1.Pod, error) {
	holder, err := owncluster.LeaseHolder(ctx, s.core.CoordinationV1(), s.namespace, templateName+"-leader")
	if err != nil {
		return nil, err
	}
	for _, pod := range s.pods.named(controllerName) {
		if pod.Name == holder.Pod() && pod.Status.PodIP != "" {
			return pod, nil
		}
	}
	return nil, fmt.Errorf("lease holder %q is not a controller pod with an address", holder)
}

// awaitLeader waits for a leader. If previous is not nil, the leader must be a different pod.
func (s *scenario) awaitLeader(previous *corev1.Pod) *corev1.Pod {
	s.t.Helper()
	var found *corev1.Pod
	s.await("a controller is the leader", func(ctx context.Context) error {
		leader, err := s.leader(ctx)
		if err == nil && previous != nil && leader.UID == previous.UID {
			err = fmt.Errorf("%s is still the leader", previous.Name)
		}
		found = leader
		return err
	})
	return found
}

func (s *scenario) standby() *corev1.Pod {
	s.t.Helper()
	leader := s.awaitLeader(nil)
	for _, pod := range s.pods.active(controllerName) {
		if pod.UID != leader.UID {
			return pod
		}
	}
	s.t.Fatal("there is no standby")
	return nil
}

// getFromController sends a GET request to a controller's health and metrics port.
func (s *scenario) getFromController(ctx context.Context, pod *corev1.Pod, path string) (string, error) {
	return get(ctx, http.DefaultClient, "http://"+net.JoinHostPort(pod.Status.PodIP, "8081")+path)
}

// wantSample returns an error unless the controller's metrics contain the given line.
func (s *scenario) wantSample(ctx context.Context, pod *corev1.Pod, line string) error {
	text, err := s.getFromController(ctx, pod, "/metrics")
	if err != nil {
		return err
	}
	for found := range strings.Lines(text) {
		if strings.TrimSpace(found) == line {
			return nil
		}
	}
	name, _, _ := strings.Cut(line, " ")
	name, _, _ = strings.Cut(name, "{")
	return fmt.Errorf("controller %s reports %q, want %q", pod.Name, owncluster.Samples(text, name), line)
}

// renderError returns the render error that /healthz reports, or "" if rendering succeeds.
func (s *scenario) renderError(ctx context.Context, pod *corev1.Pod) (string, error) {
	text, err := s.getFromController(ctx, pod, "/healthz")
	if err != nil {
		return "", err
	}
	var health struct {
		Components map[string]struct{ Error string }
	}
	if err := json.Unmarshal([]byte(text), &health); err != nil {
		return "", err
	}
	return health.Components["reconciliation-coordinator"].Error, nil
}

// restartStandby replaces the standby pod, which discards its cache of HTTP resources.
func (s *scenario) restartStandby() {
	s.t.Helper()
	s.deletePod(s.standby(), nil)
	s.await("two controllers are ready", func(context.Context) error { return s.pods.allReady(controllerName, 2) })
}

// restartControllers replaces all controller pods, so that none has cached state. It calls between
// while no controller is running.
func (s *scenario) restartControllers(between func()) {
	s.t.Helper()
	s.stopAll(controllerDeployment, controllerName)
	between()
	s.scale(controllerDeployment, 2)
}

// awaitEvent waits for a Warning event on the template whose message contains all substrings, and
// returns the message.
func (s *scenario) awaitEvent(reason string, substrings ...string) string {
	s.t.Helper()
	return s.awaitEventOn("involvedObject.uid="+string(s.template.UID), reason, substrings...)
}

func (s *scenario) awaitEventOn(object, reason string, substrings ...string) string {
	s.t.Helper()
	var text string
	s.await("event "+reason, func(ctx context.Context) error {
		list, err := s.core.CoreV1().Events(s.namespace).List(ctx, metav1.ListOptions{
			FieldSelector: "reason=" + reason + "," + object,
		})
		if err != nil {
			return err
		}
		problem := fmt.Errorf("no such event, want one that contains %q", substrings)
		for _, event := range list.Items {
			missing := ""
			for _, piece := range substrings {
				if !strings.Contains(event.Message, piece) {
					missing = piece
				}
			}
			if text = event.Message; missing == "" && event.Type == corev1.EventTypeWarning {
				return nil
			}
			problem = fmt.Errorf("%s event %q does not contain %q", event.Type, event.Message, missing)
		}
		return problem
	})
	return text
}

// klogHeader matches the start of a klog line. The timestamp has no year.
var klogHeader = regexp.MustCompile(`^[IWE](\d{4} \d\d:\d\d:\d\d\.\d{6}) `)

// awaitLog waits until a container logs the message, and returns the time of its first occurrence.
func (s *scenario) awaitLog(pod *corev1.Pod, container, message string) time.Time {
	s.t.Helper()
	var when time.Time
	s.await(container+" of "+pod.Name+" logs "+message, func(ctx context.Context) (err error) {
		when, err = s.findInLog(ctx, pod, container, message)
		return err
	})
	return when
}

func (s *scenario) findInLog(ctx context.Context, pod *corev1.Pod, container, message string) (time.Time, error) {
	log, err := owncluster.Log(ctx, s.core.CoreV1(), pod, corev1.PodLogOptions{Container: container})
	if err != nil {
		return time.Time{}, err
	}
	for line := range strings.Lines(log) {
		header := klogHeader.FindStringSubmatch(line)
		if header != nil && strings.Contains(line, message) {
			return time.ParseInLocation("2006 0102 15:04:05.000000", fmt.Sprintf("%d %s", time.Now().Year(), header[1]), time.Local)
		}
	}
	return time.Time{}, errors.New("the message is not in the log yet")
}

// dumpDiagnostics logs the Warning events and the container logs of a failed test.
func (s *scenario) dumpDiagnostics(ctx context.Context) {
	events, err := s.core.CoreV1().Events(s.namespace).List(ctx, metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.kind=HAProxyTemplateConfig"})
	if err == nil {
		for _, event := range events.Items {
			s.t.Logf("event %s on %s: %s", event.Reason, event.InvolvedObject.Name, event.Message)
		}
	}
	tail := int64(40)
	for _, pod := range append(s.pods.named(controllerName), s.pods.named(proxyName)...) {
		for _, container := range pod.Spec.Containers {
			text, err := owncluster.Log(ctx, s.core.CoreV1(), pod, corev1.PodLogOptions{Container: container.Name, TailLines: &tail})
			s.t.Logf("log of %s/%s (ready %t, error %v):\n%s", pod.Name, container.Name, owncluster.IsReady(pod), err, text)
		}
	}
}
