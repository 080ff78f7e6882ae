//go:build integration

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// fillerFile adds a file whose size is set by the "filler" input. It consists of hashes, which
// compress poorly.
const fillerFile = `[{"op": "add", "path": "/spec/files/filler.txt", "value": {"template": ` +
	`"{{- $inputs := first (resources \"inputs\") -}}\n{{ range until (int (index $inputs.data \"filler\" | default \"1\")) }}{{ sha256sum (toString .) }}{{ end }}\n"}}]`

// renderFailure is one way to make rendering fail.
type renderFailure struct {
	kind string
	// inject causes the failure and returns a function that repairs it.
	inject func(s *scenario) (repair func())
	// reason is the expected reason in the template's status. names are substrings of the expected
	// message.
	reason string
	names  []string
	// held is the Kind/name of the faulty object, if rendering is expected to continue with
	// that object's last valid revision.
	held string
}

var renderFailures = []renderFailure{
	{kind: "template syntax", reason: "TemplateInvalid", names: []string{"haproxyConfig: line ", "missing value for if"},
		inject: func(s *scenario) func() {
			return s.editConfig(func(text string) string { return text + "{{ if }}\n" })
		}},
	{kind: "missing key", held: "ConfigMap/inputs", names: []string{"haproxyConfig: line ", "$inputs.data.release", `"release"`},
		inject: func(s *scenario) func() {
			s.setInputs(map[string]any{"release": nil})
			return func() {} // the next release is the repair
		}},
	{kind: "unreachable critical source", reason: "InputUnavailable", names: []string{`critical httpResource "unreachable"`, "connection refused"},
		inject: breakSource},
	{kind: "source too large", reason: "TooLarge", names: []string{`critical httpResource "large"`, "the document is too large", "the limit is 1024"},
		inject: addOversizedSource},
	{kind: "oversize output", held: "ConfigMap/inputs", names: []string{"files/filler.txt", "can be stored"},
		inject: func(s *scenario) func() {
			s.setInput("filler", "60000")
			return func() { s.setInput("filler", "1") }
		}},
	{kind: "failed check", reason: "CheckFailed", names: []string{"no-such-directive"},
		inject: func(s *scenario) func() {
			return s.editConfig(func(text string) string {
				return strings.Replace(text, "    maxconn 500\n", "    maxconn 500\n    no-such-directive\n", 1)
			})
		}},
	{kind: "watched kind forbidden", reason: "InputUnavailable", names: []string{`watched resource "limitranges"`, "forbidden"},
		inject: watchForbidden},
	{kind: "invalid certificate", held: "Secret/web-tls", names: []string{"ssl/web.pem"},
		inject: func(s *scenario) func() {
			return s.replaceCertificate([]byte("this is no certificate\n"))
		}},
}

// TestRenderFailures_ProxiesKeepServing injects each of renderFailures in turn, under load. The
// controllers must report each cause and deploy the next valid input without restarting. A single
// faulty object must not block rendering, and a faulty template blocks it only in strict mode.
//
// See kubernetes/ingress-nginx#3218 and Kong/kubernetes-ingress-controller#4048.
func TestRenderFailures_ProxiesKeepServing(t *testing.T) {
	s := newScenario(t, fillerFile)
	s.setInput("filler", "1") // keeps the ConfigMap non-empty when "release" is removed
	controllers := s.restartCounts(controllerName)
	proxies := s.pods.active(proxyName)
	l := s.startLoad(proxies)
	serving := firstRelease
	for i, failure := range renderFailures {
		next := fmt.Sprintf("v%d", i+2)
		began := time.Now()
		repair := failure.inject(s)
		if failure.held != "" {
			s.awaitHeld(failure)
		} else {
			s.awaitReported(failure)
		}
		recordTiming(t, failure.kind+": broken → reported", time.Since(began))
		l.awaitRequests(s, loadRate)
		for _, pod := range proxies {
			if err := s.wantServing(t.Context(), pod, serving); err != nil {
				t.Errorf("%s: %v", failure.kind, err)
			}
		}
		l.check(t, failure.kind+", broken")

		began = time.Now()
		repair()
		s.setInput("release", next)
		s.awaitRelease(next, 2)
		recordTiming(t, failure.kind+": repaired → the next release is served", time.Since(began))
		s.await(failure.kind+" is no longer reported", func(ctx context.Context) error {
			text, err := s.leaderRenderError(ctx, 0)
			if err == nil && text != "" {
				err = fmt.Errorf("/healthz still reports %q", text)
			}
			return errors.Join(err, s.wantCondition(ctx, v1alpha1.ConditionInputsAccepted, metav1.ConditionTrue, "Accepted"),
				s.wantEarlierRevision(ctx))
		})
		serving = next
		l.check(t, failure.kind+", repaired")
	}
	l.awaitRequests(s, 1)
	l.end()
	l.check(t, "the end")
	if diff := cmp.Diff(controllers, s.restartCounts(controllerName)); diff != "" {
		t.Errorf("controllers were restarted (-before +after):\n%s", diff)
	}
}

// awaitReported waits until an event, the template's condition and the leader's /healthz all
// report a faulty template and name the cause. In strict mode, rendering must be blocked.
// Otherwise the leader must report that it uses the last known good template.
func (s *scenario) awaitReported(failure renderFailure) {
	s.t.Helper()
	blocked := 0
	if s.template.Spec.Recovery.Strict {
		blocked = 1
	}
	text := s.awaitEvent(failure.reason, failure.names...)
	s.t.Logf("%s: event %s: %s", failure.kind, failure.reason, text)
	s.await(failure.kind+" is reported", func(ctx context.Context) error {
		health, err := s.leaderRenderError(ctx, blocked)
		if err != nil {
			return err
		}
		for _, name := range failure.names {
			if !strings.Contains(health, name) {
				return fmt.Errorf("/healthz reports %q, want it to contain %q", health, name)
			}
		}
		if blocked == 0 {
			err = s.wantEarlierRevision(ctx, "template")
		}
		return errors.Join(err, s.wantCondition(ctx, v1alpha1.ConditionValidated, metav1.ConditionFalse, failure.reason, failure.names...))
	})
}

// awaitHeld waits until an event on the faulty object and the template's condition report that
// the object is held. Rendering must not be blocked.
func (s *scenario) awaitHeld(failure renderFailure) {
	s.t.Helper()
	kind, name, _ := strings.Cut(failure.held, "/")
	text := s.awaitEventOn("involvedObject.kind="+kind+",involvedObject.name="+name, "ChangeHeld", failure.names...)
	s.t.Logf("%s: event ChangeHeld on %s: %s", failure.kind, failure.held, text)
	s.await(failure.kind+" is reported", func(ctx context.Context) error {
		health, err := s.leaderRenderError(ctx, 0)
		if err == nil && health != "" {
			err = fmt.Errorf("/healthz reports %q, want no render error", health)
		}
		substrings := append([]string{s.namespace + "/" + name}, failure.names...)
		return errors.Join(err, s.wantCondition(ctx, v1alpha1.ConditionValidated, metav1.ConditionTrue, "Accepted"),
			s.wantCondition(ctx, v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, "ChangesHeld", substrings...))
	})
}

// wantCondition returns an error unless the template's condition has the given status and reason,
// and a message that contains all substrings.
func (s *scenario) wantCondition(ctx context.Context, kind string, status metav1.ConditionStatus, reason string, substrings ...string) error {
	template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(s.namespace).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	return owncluster.CheckReason(template.Status.Conditions, kind, status, reason, substrings...)
}

// leaderRenderError returns the render error in the leader's /healthz. It returns an error unless
// the render_blocked gauge has the given value.
func (s *scenario) leaderRenderError(ctx context.Context, gauge int) (string, error) {
	leader, err := s.leader(ctx)
	if err != nil {
		return "", err
	}
	if err := s.wantSample(ctx, leader, fmt.Sprintf("%s %d", blockedMetric, gauge)); err != nil {
		return "", err
	}
	return s.renderError(ctx, leader)
}

// restartCounts returns the restart count of each container of the named pods, keyed by pod UID
// and container name.
func (s *scenario) restartCounts(name string) map[string]int32 {
	found := map[string]int32{}
	for _, pod := range s.pods.active(name) {
		for _, container := range pod.Status.ContainerStatuses {
			found[string(pod.UID)+"/"+container.Name] = container.RestartCount
		}
	}
	return found
}
