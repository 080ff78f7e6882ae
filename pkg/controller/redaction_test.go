package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Viewers can read events and Leases, and the views are computed from the Leases.
func TestRecovery_ReportsQuoteNoSecret(t *testing.T) {
	tests := map[string]func(s *scenario){
		"HAProxy quotes part of a document": func(s *scenario) {
			s.setConfig(configHead + `  faulty {{ http "a" | splitList ":" | last | upper }}` + "\n")
		},
		"a URL path holds a token": func(s *scenario) {
			s.spec.HTTPResources["c"] = v1alpha1.HTTPResource{URL: "http://host/feed/SWORDFISH/x", Critical: true}
			s.apply()
		},
	}
	for name, inject := range tests {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.spec.Recovery.Strict = true
				s.useDocuments(true, "alice:swordfish", "b1")
				s.startSites()
				pass(time.Minute)
				inject(s)
				s.restart()
				fresh := s.addPod()
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionValidated, "False")
				if len(fresh.history()) != 1 {
					t.Errorf("outputs of a new pod = %q, want the checkpoint", fresh.history())
				}
				for _, resource := range []string{"events", "leases", "haproxytemplateconfigs"} {
					// The template's spec has the URL.
					text := strings.ReplaceAll(fmt.Sprint(s.server.Objects(resource)), "url:http://host/feed/SWORDFISH", "")
					if strings.Contains(text, "SWORDFISH") {
						t.Errorf("%s contain the secret: %s", resource, text)
					}
				}
			})
		})
	}
}
