package controller_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// Viewers can read events and Leases, and the views are computed from the Leases.
func TestRecovery_ReportsQuoteNoSecret(t *testing.T) {
	tests := map[string]func(s *Scenario){
		"HAProxy quotes part of a document": func(s *Scenario) {
			s.SetConfig(ConfigHead + `  faulty {{ http "a" | splitList ":" | last | upper }}` + "\n")
		},
		"a URL path holds a token": func(s *Scenario) {
			s.Spec.HTTPResources["c"] = v1alpha1.HTTPResource{URL: "http://host/feed/SWORDFISH/x", Critical: true}
			s.Apply()
		},
	}
	for name, inject := range tests {
		t.Run(name, func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.Spec.Recovery.Strict = true
				s.UseDocuments(true, "alice:swordfish", "b1")
				s.StartSites()
				Pass(time.Minute)
				inject(s)
				s.Restart()
				fresh := s.AddPod()
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False")
				if len(fresh.History()) != 1 {
					t.Errorf("outputs of a new pod = %q, want the checkpoint", fresh.History())
				}
				for _, resource := range []string{"events", "leases", "haproxytemplateconfigs"} {
					// The template's spec has the URL.
					text := strings.ReplaceAll(fmt.Sprint(s.Server.Objects(resource)), "url:http://host/feed/SWORDFISH", "")
					if strings.Contains(text, "SWORDFISH") {
						t.Errorf("%s contain the secret: %s", resource, text)
					}
				}
			})
		})
	}
}
