package controller_test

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
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// A warning on the template survives a flood of events about tenants and about the template
// itself, during an API server outage of one minute.
func TestEventWriter_AlarmSurvivesFlood(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		in.Set(Version(1))
		template := in.Template()
		in.Server.Hooks(fakeapi.Hooks{Before: func(context.Context, fakeapi.Call) error { return apierrors.NewServiceUnavailable("no leader") }})
		w := status.NewEventWriter(kubernetes.NewForConfigOrDie(in.Server.Config("c1")).CoreV1())
		go w.Run(t.Context())
		for n := range status.MaxWaitingEvents + 100 {
			name := fmt.Sprint("tenant-", n)
			w.Event(&corev1.ObjectReference{Kind: "Ingress", Namespace: Namespace, Name: name, UID: types.UID(name)}, corev1.EventTypeWarning, "HostTaken", name)
			w.Event(template, corev1.EventTypeWarning, "RenderFailed", name)
		}
		w.Event(template, corev1.EventTypeWarning, selection.EventActive, "alarm")
		Pass(time.Minute)
		in.Server.Hooks(fakeapi.Hooks{})
		Pass(time.Minute)
		if got := in.Warnings(selection.EventActive); len(got) != 1 {
			t.Errorf("events %q, want one", got)
		}
	})
}

// The warning about active recovery is stored exactly once, despite a flood of render failures and
// every kind of API error.
func TestEventWriter_StoresWarningOnceDespiteAPIErrors(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		in.AddPod()
		in.Set(Version(1))
		first := in.Start("c1")
		Pass(2 * Throttle)
		first.End()
		fail := func(n int) {
			spec := Broken()
			spec.HAProxyConfig.Template = fmt.Sprintf(`{{ fail "broken for reason %d: %s" }}`, n, strings.Repeat("ä€", 400))
			in.Set(spec)
			Pass(2 * time.Second)
		}
		fail(0)
		in.Start("c2")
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
		in.Server.Hooks(fakeapi.Hooks{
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
		in.AddPod()
		for n := range 5 {
			fail(n)
		}
		Pass(5 * time.Minute)
		notes := in.Warnings(selection.EventActive)
		if len(notes) != 1 || !lost || !strings.HasPrefix(notes[0], "Checkpoint with checksum "+in.Intent().Checksum+" ") ||
			len(notes[0]) > fleet.MaxNoteBytes || !utf8.ValidString(notes[0]) {
			t.Errorf("events %s: %q, want one of at most %d bytes that begins with the checksum", selection.EventActive, notes, fleet.MaxNoteBytes)
		}
		noise := in.Warnings("RenderFailed")
		if len(noise) < status.EventBurst || len(noise) > status.EventBurst+10 || !slices.ContainsFunc(noise, func(n string) bool { return strings.Contains(n, "reason 4:") }) {
			t.Errorf("%d events about renders, want the first %d, one a minute since, and the last failure", len(noise), status.EventBurst)
		}
	})
}

func TestEvents_HeldChangeNamesNoOtherNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		// The template fails at the second of two equal sites.
		s.Spec.HAProxyConfig.Template += `{{ $last := "" }}{{ range resources "sites" }}{{ if eq .data.v $last }}{{ fail "twice" }}{{ end }}{{ $last = .data.v }}{{ end }}`
		s.SetSite("z2/hidden", "same")
		s.Restart()
		s.SetSite("z1/new", "same")
		Pass(10 * time.Second)
		s.ExpectHeld("sites z1/new")

		namesOther := map[string]bool{}
		for _, stored := range s.Server.Objects("events") {
			if event := Decode[corev1.Event](t, stored); event.Reason == status.EventChangeHeld {
				namesOther[event.InvolvedObject.Kind] = strings.Contains(event.Message, "z2/hidden")
			}
		}
		if diff := cmp.Diff(map[string]bool{"ConfigMap": false, "HAProxyTemplateConfig": true}, namesOther); diff != "" {
			t.Errorf("events that name the other namespace (-want +got):\n%s", diff)
		}
	})
}
