package controller_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// countRejections makes all proxies reject the tag unbindable, and returns how often each has done so.
func countRejections(s *Tenants) func() []int {
	counts := make([]int, len(s.Proxies))
	for i, p := range s.Proxies {
		p.With(func() {
			p.Rejects = func(o fakeagent.Output) string {
				if !o.Contains(Unbindable) {
					return ""
				}
				counts[i]++
				return "cannot bind socket"
			}
		})
	}
	return func() []int {
		Pass(0)
		return slices.Clone(counts)
	}
}

func TestPodRejection_ObjectAffectsOnlyItself(t *testing.T) {
	for _, proxies := range effort.Choose([]int{1, 3}, []int{1}) {
		t.Run(fmt.Sprint("proxies=", proxies), func(t *testing.T) {
			InBothModes(t, func(t *testing.T, s *Tenants) {
				for len(s.Proxies) < proxies {
					s.AddProxy()
				}
				rejections := countRejections(s)
				s.Restart()
				s.KeepUp("shop", "blog")
				s.AddApplication("evil")
				s.SetTag("evil", Unbindable)
				Pass(time.Second)
				s.RollOut("shop", MaxTenantDelay)
				Pass(MaxTenantDelay)
				s.ExpectOnlyHeld("evil/web")

				// A failed reload can pause a pod, so the object is not tried again.
				before := rejections()
				s.AddSites("wiki")
				s.ExpectUp(Promptly, "wiki")
				s.PassWithChurn(10 * time.Second)
				Pass(effort.Choose(20*time.Minute, 2*time.Minute))
				if after := rejections(); !slices.Equal(before, after) {
					t.Errorf("rejections by pod rose from %v to %v, although the object is unchanged", before, after)
				}

				for _, d := range effort.Choose([]Disruption{SameLeader, NewLeader, CrashedLeader}, []Disruption{CrashedLeader}) {
					d.Do(s)
					s.OccupyPort(s.AddProxy())
					s.ExpectUp(10*time.Second, "shop")
					s.RollOut("shop", Promptly)
					s.ExpectOnlyHeld("evil/web")
				}
				s.SetTag("evil", "fine")
				s.ExpectUp(MaxTenantDelay, "evil")
				Pass(time.Second)
				s.ExpectHeld()
			})
		})
	}
}

func TestPodRejection_EditKeepsRevisionThatPodsRun(t *testing.T) {
	effort.SkipIfShort(t)
	ForEach(t, []Disruption{SameLeader, NewLeader, CrashedLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
		s.AddProxy()
		s.OccupyPort(s.Proxies...)
		s.SetTag("blog", "first")
		s.Restart()
		s.KeepUp("shop", "blog")
		s.SetTag("blog", Unbindable)
		Pass(MaxTenantDelay)
		d.Do(s)
		s.RollOut("blog", Promptly)
		s.ExpectText(0, "'first'")
		s.ExpectOnlyHeld("blog/web")
	})
}

func TestPodRejection_SearchSparesOtherChangesAndUsesOnePod(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.AddProxy()
		s.AddProxy()
		rejections := countRejections(s)
		s.Restart()
		s.KeepUp("shop", "blog")
		for i := range 8 {
			s.AddApplication(fmt.Sprint("t", i))
		}
		Pass(time.Second)
		for i := range 8 {
			s.SetTag(fmt.Sprint("t", i), map[bool]string{false: "fine", true: Unbindable}[i == 2 || i == 5])
		}
		s.PassWithChurn(MaxTenantDelay)
		s.ExpectUp(0, "t0", "t1", "t3", "t4", "t6", "t7")
		s.ExpectHeld("ingresses t2/web", "ingresses t5/web")
		s.RollOut("shop", Promptly)
		if counts := slices.Sorted(slices.Values(rejections())); counts[1] > 2 {
			t.Errorf("rejections by pod = %v, want at most two on all pods but one", counts)
		}
	})
}

func TestPodRejection_NewLeaderFindsObject(t *testing.T) {
	effort.SkipIfShort(t)
	ForEach(t, []Disruption{NewLeader, CrashedLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
		s.AddProxy()
		s.OccupyPort(s.Proxies...)
		s.Restart()
		s.KeepUp("shop", "blog")
		s.Leader.End()
		s.AddSites("wiki", "evil")
		s.SetTag("evil", Unbindable)
		d.Do(s)
		s.ExpectUp(MaxTenantDelay, "wiki")
		s.RollOut("shop", MaxTenantDelay)
		Pass(time.Second)
		s.ExpectOnlyHeld("evil/web")
		s.OccupyPort(s.AddProxy())
		s.ExpectUp(10*time.Second, "shop")
	})
}

func TestPodRejection_SuccessorFinishesInterruptedSearch(t *testing.T) {
	effort.SkipIfShort(t)
	for _, after := range []time.Duration{500, 1500, 2500, 3500} {
		t.Run(fmt.Sprint("crash after ", after*time.Millisecond), func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.AddProxy()
				s.OccupyPort(s.Proxies...)
				s.Restart()
				s.KeepUp("shop", "blog")
				for _, p := range s.Proxies {
					p.SetDelay(time.Second)
				}
				s.AddSites("evil", "wiki")
				s.SetTag("evil", Unbindable)
				Pass(after * time.Millisecond)
				s.CrashLeader()
				s.Restart()
				s.ExpectUp(time.Minute, "wiki")
				s.RollOut("blog", MaxTenantDelay)
				Pass(MaxTenantDelay)
				s.ExpectOnlyHeld("evil/web")
			})
		})
	}
}

func TestPodRejection_FaultOfPodBlamesNoObject(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *Tenants){
		"another pod loads the output": func(s *Tenants) { s.OccupyPort(s.Pod) },
		"the pods load nothing": func(s *Tenants) {
			for _, p := range s.Proxies {
				p.With(func() { p.Rejects = fakeagent.RejectAll("cannot fork") })
			}
		},
		"the pods run another HAProxy version": func(s *Tenants) {
			for _, p := range s.Proxies {
				p.SetVersion("2.8")
			}
			s.OccupyPort(s.Proxies...)
		},
	}
	for name, breakPods := range tests {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.AddProxy()
				s.Restart()
				s.KeepUp("shop", "blog")
				breakPods(s)
				s.SetTag("blog", Unbindable)
				Pass(5 * time.Minute)
				s.ExpectNothingHeld()
				for _, p := range s.Proxies {
					p.With(func() { p.Rejects = nil })
				}
				s.ExpectText(6*time.Minute, Unbindable)
				s.RollOut("shop", Promptly)
			})
		})
	}
}

func TestPodRejection_TemplateBlamesNoObject(t *testing.T) {
	effort.SkipIfShort(t)
	InBothModes(t, func(_ *testing.T, s *Tenants) {
		s.AddProxy()
		s.OccupyPort(s.Proxies...)
		s.Restart()
		s.KeepUp("shop", "blog")
		good := s.Spec.HAProxyConfig.Template
		s.SetConfig(good + `{{ range resources "ingresses" }}# ` + Unbindable + "\n{{ end }}")
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False")
		s.ExpectNothingHeld()
		if !s.Spec.Recovery.Strict {
			s.RollOut("shop", Promptly)
		}
		s.SetConfig(good + "# repaired\n")
		s.ExpectText(MaxTenantDelay, "# repaired")
	})
}

func TestUnfinishedCheck_DelaysOnlyTheChangeThatNeedsIt(t *testing.T) {
	effort.SkipIfShort(t)
	ForEach(t, []Disruption{SameLeader, NewLeader, CrashedLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
		s.Restart()
		s.KeepUp("shop", "blog")
		s.AddApplication("slow")
		s.SetTag("slow", "slow")
		Pass(time.Second)
		s.RollOut("shop", Promptly)
		d.Do(s)
		Pass(2 * time.Minute)
		for range 5 {
			s.RollOut("shop", Promptly)
			Pass(6*time.Minute + time.Second)
		}
		s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "False", "slow/web")
		s.SetTag("blog", "edited")
		s.ExpectText(MaxTenantDelay, "'edited'")

		// The object was never rejected, so it is deployed without another edit.
		s.Hangs.Store(0)
		s.ExpectUp(6*time.Minute, "slow")
	})
}

func TestUnfinishedCheck_SimultaneousChangeIsDeployed(t *testing.T) {
	effort.SkipIfShort(t)
	InBothModes(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.KeepUp("shop", "blog")
		s.SetTag("shop", "slow")
		s.SetTag("blog", "edited")
		s.PassWithChurn(time.Minute)
		s.ExpectText(0, "'edited'")
		limit := Promptly
		if s.Spec.Recovery.Strict {
			limit += CheckTimeout // listed servers wait for a retry of the slow object
		}
		s.RollOut("shop", limit)
	})
}

func TestUnfinishedCheck_EndpointsStayLiveIfNoCheckFinishes(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.KeepUp("shop", "blog")
		s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "signal: killed"})
		s.SetTag("blog", "edited")
		for range 6 {
			Pass(5 * time.Minute)
			s.RollOut("shop", Promptly)
			s.RollOut("blog", Promptly)
		}
		if text := s.Conditions(); !strings.Contains(text, "CheckUnfinished") && !strings.Contains(text, "blog/web") {
			s.T.Errorf("the waiting change is not reported%s", text)
		}
		s.Haproxy.Verdict.Store(nil)
		s.ExpectText(6*time.Minute, "'edited'")
	})
}

func TestUnfinishedCheck_TemplateIsReportedAndRetried(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.KeepUp("shop", "blog")
		s.SetConfig(s.Spec.HAProxyConfig.Template + "  log-tag 'slow'\n")
		s.PassWithChurn(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False CheckUnfinished")
		s.RollOut("shop", Promptly)
		s.SetTag("blog", "edited")
		s.ExpectText(MaxTenantDelay, "'edited'")
		s.ExpectNothingHeld()
		s.Hangs.Store(0)
		s.ExpectText(6*time.Minute, "'slow'")
	})
}

func TestUnfinishedCheck_DeletionsAreDeployed(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.AddSites("wiki", "bank")
		s.EnableTLS("shop")
		s.EnableTLS("bank")
		s.Restart()
		s.KeepUp("shop", "blog")
		s.SetTag("blog", "slow")
		Pass(time.Second)
		s.Remove("Ingress", "wiki/web")
		s.ExpectDown(2*CheckTimeout+MaxTenantDelay, "wiki") // the slow object is held after two timeouts
		s.Remove("Secret", "bank/tls")
		s.Within(MaxTenantDelay, "the deleted certificate is gone", func(f Files) bool { return f.CertificateOf("bank.example") == "" })
		s.Remove("EndpointSlice", "bank/web")
		s.ExpectDown(Promptly, "bank")
	})
}

// unusableRenewals store content that is unusable for shop.example in its Secret.
var unusableRenewals = map[string]func(s *Tenants){
	"malformed": func(s *Tenants) { s.PutKeyPair("shop/tls", []byte("garbage"), nil) },
	"wrong key": func(s *Tenants) {
		authority := certificates.NewAuthority(s.T, "authority")
		certificate, _ := authority.Issue("shop.example", nil)
		_, key := authority.Issue("shop.example", nil)
		s.PutKeyPair("shop/tls", certificate, key)
	},
	"other host": func(s *Tenants) {
		s.Issue("shop/tls", func(c *x509.Certificate) {
			c.Subject.CommonName = "other.example"
			c.DNSNames = []string{"other.example"}
		})
	},
	"expired": func(s *Tenants) {
		s.Issue("shop/tls", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	},
	"rejected by HAProxy": func(s *Tenants) { s.Issue("shop/tls", weaken) },
	"not yet valid": func(s *Tenants) {
		s.Issue("shop/tls", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(12 * time.Hour) })
	},
}

func TestServedCertificate_SurvivesUnusableRenewal(t *testing.T) {
	effort.SkipIfShort(t)
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Spec.Recovery.Strict = name == "expired" // one kind also covers strict mode
				served := s.EnableTLS("shop")
				s.Restart()
				s.Always("shop.example has its first certificate", Presents("shop.example", served))
				renew(s)
				for _, d := range []Disruption{SameLeader, NewLeader, CrashedLeader, LostInputs, RecreatedTemplate, LostLeases} {
					d.Do(s)
					s.Within(0, "the certificate is kept after: "+d.Name, Presents("shop.example", served))
					s.ExpectOnlyHeld("shop/tls")
					s.RollOut("shop", Promptly)
					Pass(2 * Throttle)
				}
			})
		})
	}
}

func TestServedCertificate_SurvivesRenewalBetweenLeaders(t *testing.T) {
	effort.SkipIfShort(t)
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				served := s.EnableTLS("shop")
				s.Restart()
				s.PassWithChurn(3 * time.Second)
				s.CrashLeader()
				renew(s)
				s.Restart()
				s.RollOut("shop", Promptly)
				s.AddProxy()
				s.Within(Promptly, "shop.example has its first certificate", Presents("shop.example", served))
				s.ExpectOnlyHeld("shop/tls")

				renewed := s.Issue("shop/tls", nil)
				s.Within(10*time.Second, "shop.example has the valid renewal", Presents("shop.example", renewed))
				Pass(time.Second)
				s.ExpectHeld()
			})
		})
	}
}

// An operator may recreate the template to repair a leader that has never been able to deploy.
func TestServedCertificate_SurvivesRecreationBeforeFirstDeployment(t *testing.T) {
	effort.SkipIfShort(t)
	mistakes := map[string]string{"syntax error": "{{ if }}", "render fails": `{{ fail "broken" }}`}
	for name, mistake := range mistakes {
		t.Run(name, func(t *testing.T) {
			ForEach(t, []Disruption{LostInputs, LostLeases}, func(_ *testing.T, s *Tenants, d Disruption) {
				served := s.EnableTLS("shop")
				s.Restart()
				unusableRenewals["wrong key"](s)
				Pass(time.Minute)
				working := s.Spec.HAProxyConfig.Template
				s.Spec.HAProxyConfig.Template += mistake
				d.Do(s)

				s.Spec.HAProxyConfig.Template = working
				RecreatedTemplate.Do(s)
				s.Within(0, "shop.example has its first certificate", Presents("shop.example", served))
				s.ExpectOnlyHeld("shop/tls")

				s.Remove("Secret", "shop/tls")
				s.Within(Promptly, "the deleted certificate is gone", func(f Files) bool { return f.CertificateOf("shop.example") == "" })
			})
		})
	}
}

func TestServedCertificate_IsKeptPerName(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		served := s.EnableTLS("shop", "www.shop.example")
		s.Restart()
		s.Always("the name that the renewal lacks keeps its certificate", Presents("www.shop.example", served))
		renewed := s.Issue("shop/tls", nil)
		for _, d := range []Disruption{SameLeader, NewLeader} {
			d.Do(s)
			s.Within(0, "the other name has the renewal", Presents("shop.example", renewed))
		}
	})
}

func TestServedCertificate_IsReplacedWhenRenewalBecomesValid(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		served := s.EnableTLS("shop")
		s.Restart()
		renewed := s.Issue("shop/tls", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(5 * time.Minute) })
		Pass(4 * time.Minute)
		s.Within(0, "shop.example has its first certificate", Presents("shop.example", served))
		s.Within(10*time.Minute, "shop.example has the renewal", Presents("shop.example", renewed))
	})
}

func TestServedCertificate_CanBeRevoked(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *Tenants){
		"the Secret is deleted": func(s *Tenants) { s.Remove("Secret", "shop/tls") },
		"the Secret is recreated": func(s *Tenants) {
			s.Remove("Secret", "shop/tls")
			unusableRenewals["malformed"](s)
		},
		"the Ingress no longer names it": func(s *Tenants) { s.SetTag("shop", "") },
	}
	for name, revoke := range tests {
		for _, betweenLeaders := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/betweenLeaders=", betweenLeaders), func(t *testing.T) {
				RunTenants(t, func(t *testing.T, s *Tenants) {
					served := s.EnableTLS("shop")
					s.Restart()
					unusableRenewals["other host"](s)
					Pass(time.Minute)
					if betweenLeaders {
						s.Restart(func() { revoke(s) })
					} else {
						revoke(s)
						Pass(Promptly)
					}
					if s.Pod.Serves(served) {
						t.Errorf("the pod still has the certificate%s", s.Conditions())
					}
				})
			})
		}
	}
}

// Neither the controller's memory nor a checkpoint has the certificate in this case.
func TestServedCertificate_LossIsReportedAndBlocksNobody(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.EnableTLS("shop")
		other := s.EnableTLS("blog")
		s.Restart()
		s.KeepUp("shop", "blog")
		s.Always("blog.example has its certificate", Presents("blog.example", other))
		unusableRenewals["wrong key"](s)
		Pass(time.Minute)
		RecreatedBetweenLeaders.Do(s)
		s.RollOut("blog", Promptly)
		s.AddSites("wiki")
		s.ExpectUp(Promptly, "wiki")
		s.ExpectWarning(string(model.ReasonCertificateInvalid), "tls")
	})
}

// largeBackendErrors are mistakes in a template that show only for a backend with more than two servers.
var largeBackendErrors = map[string]string{
	"HAProxy rejects it": "  timeout sever 5s",
	"the render fails":   `{{ fail "too many" }}`,
}

// listServers makes the template list the endpoints of each site, instead of naming its Service.
func listServers(s *Tenants) {
	s.Spec.WatchedResources["endpoints"] = v1alpha1.WatchedResource{APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"*"}}
	s.Spec.HAProxyConfig.Template = strings.Replace(s.Spec.HAProxyConfig.Template, "{{ backend (ingress).Backends }}", `
{{- range (ingress).Backends }}{{ $servers := list }}
{{- with resource "endpoints" .Service.Namespace .Service.Name }}{{ range .endpoints }}
{{- $servers = append $servers (dict "name" (first .addresses) "address" (first .addresses) "port" 8080) }}
{{- end }}{{ end }}
{{ backend (dict "name" .Name "servers" $servers) }}
{{- end }}`, 1)
}

// addLargeBackendError changes s.Spec, and returns the line of the template that has the mistake.
func addLargeBackendError(s *Tenants, mistake string) (line string) {
	s.Spec.HAProxyConfig.Template += "\n{{ range resources `endpoints` }}{{ if gt (len .endpoints) 2 }}\n"
	line = fmt.Sprint("line ", strings.Count(s.Spec.HAProxyConfig.Template, "\n")+1)
	s.Spec.HAProxyConfig.Template += mistake + "\n{{ end }}{{ end }}"
	return line
}

func TestTemplateError_ForLargeBackendsRemovesNoServer(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range largeBackendErrors {
		t.Run(name, func(t *testing.T) {
			all := []Disruption{SameLeader, NewLeader, LostLeases, LostInputs, RecreatedTemplate, RecreatedBetweenLeaders}
			ForEach(t, all, func(_ *testing.T, s *Tenants, d Disruption) {
				listServers(s)
				s.AddSites("large")
				addresses := []string{s.NewAddress("large"), s.NewAddress("large"), s.NewAddress("large")}
				s.SetAddresses("large", addresses...)
				s.Restart()
				s.KeepUp("shop", "blog", "large")
				s.Always("the large backend has all servers", func(f Files) bool {
					return !slices.ContainsFunc(addresses, func(a string) bool { return !f.HasServer(a + ":") })
				})
				good := s.Spec.HAProxyConfig.Template
				line := addLargeBackendError(s, mistake)
				d.Do(s)
				s.PassWithChurn(5 * time.Second)
				Pass(5 * time.Minute)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False", line)
				s.ExpectNothingHeld()
				s.SetConfig(good)
				s.RollOut("shop", 10*time.Second)
			})
		})
	}
}

func TestTemplateError_ForNewEndpointsKeepsListedServers(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range largeBackendErrors {
		t.Run(name, func(t *testing.T) {
			ForEach(t, []Disruption{SameLeader, NewLeader, CrashedLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
				listServers(s)
				good := s.Spec.HAProxyConfig.Template
				line := addLargeBackendError(s, mistake)
				gone := s.NewAddress("blog")
				kept := s.NewAddress("blog")
				s.SetAddresses("blog", gone, kept)
				s.Restart()
				s.KeepUp("shop")

				added := []string{s.NewAddress("blog"), s.NewAddress("blog"), s.NewAddress("blog")}
				s.SetAddresses("blog", kept, added[0], added[1])
				Pass(10 * time.Second)
				d.Do(s)
				s.Within(0, "the accepted addresses are served", func(f Files) bool { return f.HasServer(gone+":") && f.HasServer(kept+":") })
				s.ExpectCondition(v1alpha1.ConditionValidated, "False", line)
				s.RollOut("shop", Promptly)

				s.SetAddresses("blog", added...)
				s.RollOut("shop", Promptly)

				s.SetConfig(good)
				s.Within(10*time.Second, "the new addresses are served", func(f Files) bool { return f.HasServer(added[2] + ":") })
				Pass(time.Second)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

// watchOnly makes the template watch a resource only in some namespaces.
func watchOnly(s *Tenants, resource string, namespaces ...string) {
	watched := s.Spec.WatchedResources[resource]
	watched.Namespaces = namespaces
	s.Spec.WatchedResources[resource] = watched
}

func TestRemovalLimit_RefusesTemplateThatEmptiesFleet(t *testing.T) {
	effort.SkipIfShort(t)
	mistakes := map[string]func(s *Tenants){
		"routes":  func(s *Tenants) { s.SetClass("holdfast", "holdfst") },
		"servers": func(s *Tenants) { watchOnly(s, "services", "edge") },
		"TLS names": func(s *Tenants) {
			s.Spec.Files["certificates.txt"] = v1alpha1.Template{Template: "{{ index (ingress).Certificates 0 }}\n"}
			config := &s.Spec.HAProxyConfig.Template
			*config = strings.Replace(*config, "certificates (ingress).Certificates", "certificates (slice (ingress).Certificates 0 1)", 1)
		},
	}
	for name, mistake := range mistakes {
		t.Run(name, func(t *testing.T) {
			all := []Disruption{SameLeader, NewLeader, CrashedLeader, LostLeases, RecreatedTemplate, RecreatedBetweenLeaders}
			ForEach(t, all, func(_ *testing.T, s *Tenants, d Disruption) {
				s.Issue("edge/default", nil) // keeps the HTTPS port open, so that all probes pass
				served := s.EnableTLS("shop")
				s.EnableTLS("blog")
				s.Restart()
				s.KeepUp("shop", "blog")
				s.Always("shop.example has its certificate", Presents("shop.example", served))
				good := s.Spec.DeepCopy()
				mistake(s)
				d.Do(s)
				s.PassWithChurn(5 * time.Second)
				s.Refusal("WouldRemoveRoutes")
				s.ExpectNothingHeld()
				if strings.HasSuffix(d.Name, " leader") { // the others lose the last known good template
					s.RollOut("shop", Promptly)
					s.AddSites("wiki")
					s.ExpectUp(Promptly, "wiki")
				}
				s.Restart()
				s.Refusal("WouldRemoveRoutes")

				s.Spec = *good
				s.Apply()
				s.RollOut("shop", 10*time.Second)
				Pass(time.Second)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestRemovalLimit_FollowsMaxRemovedPercent(t *testing.T) {
	effort.SkipIfShort(t)
	tests := []struct {
		name           string
		percent        *int32
		strict         bool
		sites, removed int
		refused        bool
	}{
		{name: "default allows 30 percent", sites: 10, removed: 3},
		{name: "default refuses 40 percent", sites: 10, removed: 4, refused: true},
		{name: "one of two is allowed", sites: 2, removed: 1},
		{name: "the last one is refused", sites: 1, removed: 1, refused: true},
		{name: "zero allows one", percent: new(int32(0)), sites: 10, removed: 1},
		{name: "zero refuses two", percent: new(int32(0)), sites: 10, removed: 2, refused: true},
		{name: "50 allows half", percent: new(int32(50)), sites: 10, removed: 5},
		{name: "50 refuses more", percent: new(int32(50)), sites: 10, removed: 6, refused: true},
		{name: "100 allows all", percent: new(int32(100)), sites: 10, removed: 10},
		{name: "strict mode has no limit", strict: true, sites: 10, removed: 10},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Remove("Ingress", "shop/web")
				s.Remove("Ingress", "blog/web")
				var sites []string
				for i := range tc.sites {
					sites = append(sites, fmt.Sprint("t", i))
				}
				s.AddSites(sites...)
				s.Spec.Recovery.Strict = tc.strict
				s.Restart()
				s.KeepUp(sites[tc.removed:]...)
				s.Spec.Rollout.MaxRemovedPercent = tc.percent
				watchOnly(s, "ingresses", append([]string{"edge"}, sites[tc.removed:]...)...)
				SameLeader.Do(s)
				if tc.refused {
					s.ExpectUp(0, sites...)
					s.Refusal("WouldRemoveRoutes")
					s.Spec.Rollout.MaxRemovedPercent = new(int32(100))
					SameLeader.Do(s)
				}
				s.ExpectDown(0, sites[:tc.removed]...)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestRemovalLimit_DoesNotChargeDeletionsToTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	ForEach(t, []Disruption{SameLeader, NewLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
		s.AddSites("t0", "t1", "t2")
		s.Restart()
		s.KeepUp("shop", "blog")
		if d.Name == NewLeader.Name {
			s.Leader.End()
		}
		for _, site := range []string{"t0", "t1", "t2"} {
			s.Remove("Ingress", site+"/web")
		}
		s.Spec.HAProxyConfig.Template += "# edited\n"
		d.Do(s)
		s.ExpectText(0, "# edited")
		s.ExpectDown(0, "t0", "t1", "t2")
	})
}

func TestRemovalLimit_AllowsRenamingBackendsAndKeys(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		use := func(prefix string) {
			s.Spec.Maps = map[string]v1alpha1.Template{"hosts.map": {Template: `{{ range resources "sites" }}` + prefix + `.{{ .metadata.namespace }} ` + prefix + "_{{ .metadata.namespace }}\n{{ end }}"}}
			s.Spec.HAProxyConfig.Template = ConfigHead + `{{ range resources "sites" }}{{ backend (dict "name" (print "` + prefix +
				`_" .metadata.namespace) "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80))) }}` + "\n{{ end }}"
		}
		use("old")
		s.StartSites()
		use("new")
		s.Apply()
		Pass(10 * time.Second)
		s.ExpectServed("new.a new_a", "new.b new_b")
	})
}

func addClassPublic(s *Tenants) {
	s.SetClass("holdfast", "public")
	settings := &s.Spec.TemplatingSettings.ExtraContext.Raw
	*settings = bytes.Replace(*settings, []byte(`"class":`), []byte(`"additionalClasses":["holdfast"],"class":`), 1)
}

func TestClasses_RenameInTwoSyncsHasNoGap(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.KeepUp("shop", "blog")
		addClassPublic(s)
		SameLeader.Do(s)
		s.PutYAML("Ingress", "shop/web", `spec: {ingressClassName: public, rules: [`+Rule("shop.example", "/", "web")+`]}`)
		Pass(time.Minute)
		s.ExpectUp(0, "shop", "blog")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

// The earlier revision must not stay in use, because it lacks the allow list.
func TestClasses_MovedIngressDoesNotWaitForHeldTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.KeepUp("blog")
		addClassPublic(s)
		s.Spec.HAProxyConfig.Template += `{{ fail "broken" }}`
		SameLeader.Do(s)
		s.PutYAML("Ingress", "shop/web", `{metadata: {annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8}},
			spec: {ingressClassName: public, rules: [`+Rule("shop.example", "/", "web")+`]}}`)
		s.Within(Promptly, "the shop has left the fleet", func(f Files) bool { return !f.Routes("shop.example/", "shop") })
	})
}

func TestOverride_PermitsOnlyTheRefusalThatItNames(t *testing.T) {
	effort.SkipIfShort(t)
	ForEach(t, []Disruption{SameLeader, NewLeader}, func(t *testing.T, s *Tenants, d Disruption) {
		s.Restart()
		s.SetClass("holdfast", "holdfst")
		SameLeader.Do(s)
		first := s.Refusal("WouldRemoveRoutes")
		s.PassWithChurn(5 * time.Second)
		d.Do(s)
		if again := s.Refusal("WouldRemoveRoutes"); again != first {
			t.Errorf("the override changed from %s to %s, although the loss is the same", first, again)
		}

		// The operator has not seen that wiki would be lost too.
		s.AddSites("wiki")
		Pass(10 * time.Second)
		for _, value := range []string{first, "true", "2"} {
			s.Override(value)
			d.Do(s)
			s.ExpectUp(0, "shop", "blog", "wiki")
		}
		s.Override(s.Refusal("WouldRemoveRoutes"))
		d.Do(s)
		s.ExpectDown(0, "shop", "blog", "wiki")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")

		// The same mistake in a later generation is another refusal.
		s.SetClass("holdfst", "holdfast")
		d.Do(s)
		s.KeepUp("shop", "blog", "wiki")
		s.SetClass("holdfast", "holdfst")
		d.Do(s)
		s.Refusal("WouldRemoveRoutes")
	})
}

// needSharedSecret makes the template fail for every Ingress unless the Secret platform/auth exists.
func needSharedSecret(s *Tenants) {
	s.Spec.WatchedResources["shared"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"platform"}}
	s.Spec.HAProxyConfig.Template += `{{ range resources "ingresses" }}{{ if not (resource "shared" "platform" "auth") }}{{ fail "no shared Secret" }}{{ end }}{{ end }}`
	s.PutYAML("Secret", "platform/auth", `type: Opaque`)
}

func TestOverride_HasNoEffectOnLaterFailures(t *testing.T) {
	effort.SkipIfShort(t)
	uses := map[string]func(s *Tenants){
		"after a refused removal": func(s *Tenants) {
			watchOnly(s, "ingresses", "shop", "blog")
			SameLeader.Do(s)
			s.Override(s.Refusal("WouldRemoveRoutes"))
			s.ExpectDown(MaxTenantDelay, "t0", "t1")
		},
		"after a failed canary": func(s *Tenants) {
			s.SetConfig(s.Spec.HAProxyConfig.Template + "\n" + HarmfulLine)
			Pass(time.Minute)
			s.Override(s.Refusal("CanaryFailed"))
			s.ExpectText(MaxTenantDelay, HarmfulLine)
			if record := s.Intent().Canary; record != nil {
				s.T.Errorf("the intent still has the canary %+v", record)
			}
		},
	}
	failures := map[string]func(s *Tenants){
		"a new HAProxy rejects all backends": func(s *Tenants) { s.Restart(func() { s.Upgraded.Store(true) }) },
		"a shared object is deleted":         func(s *Tenants) { s.Remove("Secret", "platform/auth") },
	}
	for use, override := range uses {
		for failure, fail := range failures {
			t.Run(use+"/"+failure, func(t *testing.T) {
				RunTenants(t, func(_ *testing.T, s *Tenants) {
					s.AddProxy()
					s.AddSites("t0", "t1")
					needSharedSecret(s)
					s.Restart()
					s.KeepUp("shop", "blog")
					override(s)
					Pass(5 * time.Minute)
					fail(s)
					Pass(time.Minute)
					s.ExpectCondition(v1alpha1.ConditionValidated, "False")
					s.Restart()
					s.ExpectCondition(v1alpha1.ConditionValidated, "False")
				})
			})
		}
	}
}

func TestOverride_ExpiresWithItsRefusal(t *testing.T) {
	effort.SkipIfShort(t)
	repair := func(s *Tenants) { s.PutYAML("Secret", "platform/auth", `type: Opaque`) }
	overrideLate := func(s *Tenants, value string) {
		repair(s)
		Pass(10 * time.Second)
		s.Override(value)
	}
	for name, tc := range map[string]struct {
		heldEdit string
		react    func(s *Tenants, value string)
	}{
		"set after the repair":   {react: overrideLate},
		"beside a held template": {heldEdit: "{{ if }}", react: overrideLate},
		"seen with the repair": {react: func(s *Tenants, value string) {
			s.Restart(func() {
				s.Override(value)
				repair(s)
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				needSharedSecret(s)
				s.Restart()
				s.SetConfig(s.Spec.HAProxyConfig.Template + tc.heldEdit)
				s.Remove("Secret", "platform/auth")
				Pass(10 * time.Second)
				tc.react(s, s.Template().Status.Override)
				Pass(10 * time.Second)

				s.Restart(func() { s.Remove("Secret", "platform/auth") })
				s.ExpectUp(0, "shop", "blog")
				s.Override(s.Template().Status.Override)
				s.ExpectDown(MaxTenantDelay, "shop", "blog")
			})
		})
	}
}

// shareHost adds a host to tenants.sharedHosts of the expanded template.
func shareHost(s *Tenants, host string) {
	s.T.Helper()
	context := s.Spec.TemplatingSettings.ExtraContext
	var settings map[string]any
	s.Must(json.Unmarshal(context.Raw, &settings))
	s.Must(unstructured.SetNestedStringSlice(settings, []string{host}, "ingress", "tenants", "sharedHosts"))

	var err error
	context.Raw, err = json.Marshal(settings)
	s.Must(err)
}

// On a shared host, an Ingress has no effect on a path that another namespace has. It becomes active when that one is deleted.
func TestDormantObject_LosesNoRouteWhenItBecomesActive(t *testing.T) {
	effort.SkipIfShort(t)
	const host = "*.tenant.example"
	// Each function returns the further fields of the Ingress, and the Service of its dormant rule.
	tests := map[string]func(s *Tenants) (fields, service string){
		"too large": func(s *Tenants) (string, string) {
			s.SizeLimit = 55 << 10
			s.Spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
			var hosts []string
			for i := range 1000 {
				hosts = append(hosts, Noise(fmt.Sprint(i), 60)+".tenant.example")
			}
			return "tls: [{hosts: [" + strings.Join(hosts, ",") + "]}],", "web"
		},
		"invalid": func(s *Tenants) (string, string) {
			s.Spec.HAProxyConfig.Template += `{{ range (ingress).Backends }}{{ if contains "broken" .Name }}  timeout sever 5s` + "\n{{ end }}{{ end }}"
			return "", "broken"
		},
		"rejected by pods": func(s *Tenants) (string, string) {
			s.OccupyPort(s.Pod)
			return "", Unbindable
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			ForEach(t, []Disruption{SameLeader, NewLeader}, func(_ *testing.T, s *Tenants, d Disruption) {
				fields, service := prepare(s)
				shareHost(s, host)
				s.AddSites("wiki", "owner", "staging")
				s.PutYAML("Ingress", "owner/holder", `spec: {ingressClassName: holdfast, rules: [`+Rule(host, "/", "web")+`]}`)
				s.Restart()
				s.PutYAML("Service", "staging/"+service, `spec: {ports: [{name: http, port: 80}]}`)
				s.PutYAML("Ingress", "staging/web", `spec: {ingressClassName: holdfast, `+fields+` rules: [`+
					Rule("staging.example", "/", "web")+","+Rule(host, "/", service)+`]}`)
				Pass(time.Minute)
				s.KeepUp("shop", "staging")
				s.Within(0, "the owner has the host", func(f Files) bool { return f.Routes(host+"/", "owner") })

				if d.Name == NewLeader.Name {
					s.Restart(func() { s.Remove("Ingress", "owner/holder") })
				} else {
					s.Remove("Ingress", "owner/holder")
				}
				if service != "web" {
					// The deletion fails because of an object that another namespace serves, so the leader is blocked.
					Pass(MaxTenantDelay)
					s.ExpectCondition(v1alpha1.ConditionValidated, "False", "the deletion of ingresses owner/holder has not taken effect")
					s.RollOut("shop", Promptly)
					s.SetTag("staging", "")
				}
				s.Within(MaxTenantDelay, "the deleted route is gone", func(f Files) bool { return !f.Routes(host+"/", "owner") })
				s.RollOut("shop", MaxTenantDelay)
				s.Remove("Ingress", "wiki/web")
				s.ExpectDown(MaxTenantDelay, "wiki")
				s.SetTag("blog", "edited")
				s.ExpectText(MaxTenantDelay, "'edited'")

				s.Restart()
				s.RollOut("staging", Promptly)
				s.AddSites("new")
				s.ExpectUp(MaxTenantDelay, "new")
				if service == "web" {
					s.ExpectOnlyHeld("staging/web") // capacity is counted while it is dormant
				}
			})
		})
	}
}

// canariesByPod returns how many canaries each proxy has received.
func canariesByPod(s *Tenants) (counts []int) {
	for _, p := range s.Proxies {
		p.With(func() { counts = append(counts, p.Canaries) })
	}
	return counts
}

// awaitCanary advances time until the next canary arrives, and returns its pod.
func awaitCanary(s *Tenants) (pod *ProxyPod) {
	s.T.Helper()
	before := canariesByPod(s)
	err := polling.Pace{Delay: 100 * time.Millisecond, Synctest: true}.Until(s.T.Context(), "waiting for a canary", 6*time.Minute, func(context.Context) error {
		for i, count := range canariesByPod(s) {
			if pod == nil && count > before[i] {
				pod = s.Proxies[i]
			}
		}
		return polling.Expect(pod != nil, "no pod received one")
	})
	if err != nil {
		s.T.Fatalf("%v%s", err, s.Conditions())
	}
	return pod
}

// startSlowProxies starts a fleet whose applies take a second, so that a test can interrupt them.
func startSlowProxies(s *Tenants, count int) {
	for len(s.Proxies) < count {
		s.AddProxy()
	}
	for _, p := range s.Proxies {
		p.SetDelay(time.Second)
	}
	s.Restart()
	s.KeepUp("shop", "blog")
}

func TestLostCanary_IsRepeatedOnAnotherPod(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *Tenants){
		"the pod is deleted": func(s *Tenants) { s.DeleteProxy(awaitCanary(s)) },
		"four pods are deleted": func(s *Tenants) {
			for range 4 {
				s.DeleteProxy(awaitCanary(s))
			}
		},
		"the agent restarts": func(s *Tenants) {
			p := awaitCanary(s)
			p.Kill()
			Pass(15 * time.Second)
			p.Revive()
		},
		"the pod is deleted and the leader crashes": func(s *Tenants) {
			s.DeleteProxy(awaitCanary(s))
			s.CrashLeader()
			s.Restart()
		},
	}
	for name, interrupt := range tests {
		for _, line := range []string{"  maxconn 10 # harmless\n", HarmfulLine} {
			t.Run(fmt.Sprint(name, "/harmful=", line == HarmfulLine), func(t *testing.T) {
				RunTenants(t, func(_ *testing.T, s *Tenants) {
					startSlowProxies(s, 5)
					s.Always("the template does no harm", func(f Files) bool {
						return !bytes.Contains(f[plan.ConfigPath], []byte(HarmfulLine))
					})
					s.SetConfig(s.Spec.HAProxyConfig.Template + line)
					interrupt(s)
					s.PassWithChurn(5 * time.Second)
					Pass(2 * time.Minute)
					if line == HarmfulLine {
						s.Refusal("CanaryFailed")
					} else {
						s.ExpectText(0, line)
						s.ExpectCondition(v1alpha1.ConditionValidated, "True")
					}
					s.RollOut("shop", Promptly)
				})
			})
		}
	}
}

func TestLostCanary_IsRepeatedOnReplacementOfOnlyPod(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		startSlowProxies(s, 1)
		s.SetConfig(s.Spec.HAProxyConfig.Template + "# edited\n")
		s.DeleteProxy(awaitCanary(s))
		Pass(time.Minute)
		s.AddProxy()
		s.ExpectText(time.Minute, "# edited")
	})
}

func TestCanary_ChangedProbeMustPassEvenIfItFailedBefore(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]struct {
		edit     func(probes []v1alpha1.RolloutProbe) []v1alpha1.RolloutProbe
		repaired bool
		refused  bool
	}{
		"unchanged": {edit: func(probes []v1alpha1.RolloutProbe) []v1alpha1.RolloutProbe { return probes }},
		"edited":    {edit: movedProbe, refused: true},
		"added": {refused: true, edit: func(probes []v1alpha1.RolloutProbe) []v1alpha1.RolloutProbe {
			return append(probes, v1alpha1.RolloutProbe{Name: "new", Protocol: v1alpha1.ProbeProtocolTCP, Port: 9000})
		}},
		"edited, and passes afterwards": {edit: movedProbe, repaired: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ForEach(t, []Disruption{SameLeader, NewLeader}, func(t *testing.T, s *Tenants, d Disruption) {
				s.Pod.With(func() {
					s.Pod.FailsProbes = func(o fakeagent.Output) bool { return !tc.repaired || !o.Contains("# edited") }
				})
				s.Restart()
				s.Spec.Rollout.Probes = tc.edit(s.Spec.Rollout.Probes)
				s.Spec.HAProxyConfig.Template += "# edited\n"
				d.Do(s)
				if deployed := s.Pod.Serves("# edited"); deployed == tc.refused {
					t.Errorf("the template is deployed: %t, want %t%s", deployed, !tc.refused, s.Conditions())
				}
				if tc.refused {
					s.Refusal("CanaryFailed")
				}
			})
		})
	}
}

func movedProbe(probes []v1alpha1.RolloutProbe) []v1alpha1.RolloutProbe {
	probes[0].Port++
	return probes
}
