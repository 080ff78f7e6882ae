package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// A warning on the template survives a flood of events about tenants and about the template
// itself, during an API server outage of one minute.
func TestEventWriter_AlarmSurvivesFlood(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.set(version(1))
		template := in.template()
		in.server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error { return apierrors.NewServiceUnavailable("no leader") }})
		w := status.NewEventWriter(kubernetes.NewForConfigOrDie(in.server.Config("c1")).CoreV1())
		go w.Run(t.Context())
		for n := range status.MaxWaitingEvents + 100 {
			name := fmt.Sprint("tenant-", n)
			w.Event(&corev1.ObjectReference{Kind: "Ingress", Namespace: namespace, Name: name, UID: types.UID(name)}, corev1.EventTypeWarning, "HostTaken", name)
			w.Event(template, corev1.EventTypeWarning, "RenderFailed", name)
		}
		w.Event(template, corev1.EventTypeWarning, selection.EventActive, "alarm")
		pass(time.Minute)
		in.server.Hooks(fakeapi.Hooks{})
		pass(time.Minute)
		if got := in.warnings(selection.EventActive); len(got) != 1 {
			t.Errorf("events %q, want one", got)
		}
	})
}

// The warning about active recovery is stored exactly once, despite a flood of render failures and
// every kind of API error.
func TestEventWriter_StoresWarningOnceDespiteAPIErrors(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		in.addPod()
		in.set(version(1))
		first := in.start("c1")
		pass(2 * throttle)
		first.end()
		fail := func(n int) {
			spec := broken()
			spec.HAProxyConfig.Template = fmt.Sprintf(`{{ fail "broken for reason %d: %s" }}`, n, strings.Repeat("ä€", 400))
			in.set(spec)
			pass(2 * time.Second)
		}
		fail(0)
		in.start("c2")
		for n := range 2 * status.EventBurst {
			fail(n)
		}
		resource := schema.GroupResource{Resource: "events"}
		answers := []error{
			apierrors.NewInternalError(context.DeadlineExceeded), apierrors.NewServiceUnavailable("no leader"),
			apierrors.NewTooManyRequests("later", 0), apierrors.NewServerTimeout(resource, "create", 0), context.DeadlineExceeded,
		}
		alarms := func(c fakeapi.Call) bool {
			return c.Resource == "events" && strings.Contains(string(c.Object), selection.EventActive)
		}
		lost := false
		in.server.Hooks(fakeapi.Hooks{
			Before: func(_ context.Context, c fakeapi.Call) error {
				if !alarms(c) || len(answers) == 0 {
					return nil
				}
				defer func() { answers = answers[1:] }()
				return answers[0]
			},
			After: func(_ context.Context, c fakeapi.Call, _ int) error {
				if !alarms(c) || lost {
					return nil
				}
				lost = true
				return context.DeadlineExceeded
			},
		})
		in.addPod()
		for n := range 5 {
			fail(n)
		}
		pass(5 * time.Minute)
		notes := in.warnings(selection.EventActive)
		if len(notes) != 1 || !lost || !strings.HasPrefix(notes[0], "Checkpoint with checksum "+in.intent().Checksum+" ") ||
			len(notes[0]) > fleet.MaxNoteBytes || !utf8.ValidString(notes[0]) {
			t.Errorf("events %s: %q, want one of at most %d bytes that begins with the checksum", selection.EventActive, notes, fleet.MaxNoteBytes)
		}
		noise := in.warnings("RenderFailed")
		if len(noise) < status.EventBurst || len(noise) > status.EventBurst+10 || !slices.ContainsFunc(noise, func(n string) bool { return strings.Contains(n, "reason 4:") }) {
			t.Errorf("%d events about renders, want the first %d, one a minute since, and the last failure", len(noise), status.EventBurst)
		}
	})
}

func TestEvents_HeldChangeNamesNoOtherNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		// The template fails at the second of two equal sites.
		s.spec.HAProxyConfig.Template += `{{ $last := "" }}{{ range resources "sites" }}{{ if eq .data.v $last }}{{ fail "twice" }}{{ end }}{{ $last = .data.v }}{{ end }}`
		s.setSite("z2/hidden", "same")
		s.restart()
		s.setSite("z1/new", "same")
		pass(10 * time.Second)
		s.expectHeld("sites z1/new")

		namesOther := map[string]bool{}
		for _, stored := range s.server.Objects("events") {
			if event := decode[corev1.Event](t, stored); event.Reason == status.EventChangeHeld {
				namesOther[event.InvolvedObject.Kind] = strings.Contains(event.Message, "z2/hidden")
			}
		}
		if diff := cmp.Diff(map[string]bool{"ConfigMap": false, "HAProxyTemplateConfig": true}, namesOther); diff != "" {
			t.Errorf("events that name the other namespace (-want +got):\n%s", diff)
		}
	})
}
