package controller

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// misplacedSettings has replacements for the start of extraContext, by the name of the setting that they misplace.
var misplacedSettings = map[string]string{
	"sharedHosts":    `{"ingress":{"sharedHosts":[],`,
	"trustedProxies": `{"trustedProxies":[],"ingress":{`,
}

const startOfSettings = `{"ingress":{`

func replaceInContext(spec *v1alpha1.HAProxyTemplateConfigSpec, from, to string) {
	context := spec.TemplatingSettings.ExtraContext
	context.Raw = bytes.Replace(context.Raw, []byte(from), []byte(to), 1)
}

func TestMisplacedSetting_EditIsHeld(t *testing.T) {
	for name, start := range misplacedSettings {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.restart()
				s.keepUp("shop", "blog")
				replaceInContext(&s.spec, startOfSettings, start)
				s.apply()
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", name)

				s.addSites("wiki")
				s.expectUp(time.Minute, "wiki")
			})
		})
	}
}

func TestMisplacedSetting_StoredTemplateBlocksFleet(t *testing.T) {
	effort.SkipIfShort(t)
	for name, start := range misplacedSettings {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(t *testing.T, s *tenants) {
				// Release v1 accepts the misplaced setting.
				corrected := s.spec.DeepCopy()
				s.library = &leader.Library{Release: "v1", Expand: func(*v1alpha1.HAProxyTemplateConfigSpec, string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
					return corrected, nil
				}}
				replaceInContext(&s.spec, startOfSettings, start)
				s.restart()
				s.keepUp("shop", "blog")
				before := s.intent().PlanID

				s.upgrade("v2", "")
				s.addSites("wiki")
				fresh := s.addProxy()
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", name)
				s.expectCheckpointOnly(fresh)
				if after := s.intent().PlanID; after != before {
					t.Errorf("the output changed from %s to %s, so it may have lost a protection", before, after)
				}

				s.spec = *corrected
				s.apply()
				s.expectUp(2*trialTime, "wiki")
			})
		})
	}
}
