package controller_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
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
	for name, start := range effort.Cases(misplacedSettings) {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Restart()
				s.KeepUp("shop", "blog")
				replaceInContext(&s.Spec, startOfSettings, start)
				s.Apply()
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False TemplateInvalid", name)

				s.AddSites("wiki")
				s.ExpectUp(time.Minute, "wiki")
			})
		})
	}
}

func TestMisplacedSetting_StoredTemplateBlocksFleet(t *testing.T) {
	effort.SkipIfShort(t)
	for name, start := range misplacedSettings {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				// Release v1 accepts the misplaced setting.
				corrected := s.Spec.DeepCopy()
				s.Library = &leader.Library{Release: "v1", Expand: func(*v1alpha1.HAProxyTemplateConfigSpec, string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
					return corrected, nil
				}}
				replaceInContext(&s.Spec, startOfSettings, start)
				s.Restart()
				s.KeepUp("shop", "blog")
				before := s.Intent().PlanID

				s.Upgrade("v2", "")
				s.AddSites("wiki")
				fresh := s.AddProxy()
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionStalled, "True TemplateInvalid", name)
				s.ExpectCheckpointOnly(fresh)
				if after := s.Intent().PlanID; after != before {
					t.Errorf("the output changed from %s to %s, so it may have lost a protection", before, after)
				}

				s.Spec = *corrected
				s.Apply()
				s.ExpectUp(2*TrialTime, "wiki")
			})
		})
	}
}
