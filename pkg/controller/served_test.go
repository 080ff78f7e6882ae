package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// unbindable is a tag that passes haproxy -c. It stands for a port that is in use in the pods.
const unbindable = "unbindable"

func (s *tenants) occupyPort(pods ...*proxyPod) {
	for _, p := range pods {
		p.RejectContent(unbindable, "cannot bind socket")
	}
}

// countRejections makes all proxies reject the tag unbindable, and returns how often each has done so.
func (s *tenants) countRejections() func() []int {
	counts := make([]int, len(s.proxies))
	for i, p := range s.proxies {
		p.With(func() {
			p.Rejects = func(o fakeagent.Output) string {
				if !o.Contains(unbindable) {
					return ""
				}
				counts[i]++
				return "cannot bind socket"
			}
		})
	}
	return func() []int {
		pass(0)
		return slices.Clone(counts)
	}
}

func TestPodRejection_ObjectAffectsOnlyItself(t *testing.T) {
	for _, proxies := range effort.Choose([]int{1, 3}, []int{1}) {
		t.Run(fmt.Sprint("proxies=", proxies), func(t *testing.T) {
			inBothModes(t, func(t *testing.T, s *tenants) {
				for len(s.proxies) < proxies {
					s.addProxy()
				}
				rejections := s.countRejections()
				s.restart()
				s.keepUp("shop", "blog")
				s.addApplication("evil")
				s.setTag("evil", unbindable)
				pass(time.Second)
				s.rollOut("shop", maxTenantDelay)
				pass(maxTenantDelay)
				s.expectOnlyHeld("evil/web")

				// A failed reload can pause a pod, so the object is not tried again.
				before := rejections()
				s.addSites("wiki")
				s.expectUp(promptly, "wiki")
				s.passWithChurn(10 * time.Second)
				pass(effort.Choose(20*time.Minute, 2*time.Minute))
				if after := rejections(); !slices.Equal(before, after) {
					t.Errorf("rejections by pod rose from %v to %v, although the object is unchanged", before, after)
				}

				for _, d := range effort.Choose([]disruption{sameLeader, newLeader, crashedLeader}, []disruption{crashedLeader}) {
					d.do(s)
					s.occupyPort(s.addProxy())
					s.expectUp(10*time.Second, "shop")
					s.rollOut("shop", promptly)
					s.expectOnlyHeld("evil/web")
				}
				s.setTag("evil", "fine")
				s.expectUp(maxTenantDelay, "evil")
				pass(time.Second)
				s.expectHeld()
			})
		})
	}
}

func TestPodRejection_EditKeepsRevisionThatPodsRun(t *testing.T) {
	effort.SkipIfShort(t)
	forEach(t, []disruption{sameLeader, newLeader, crashedLeader}, func(_ *testing.T, s *tenants, d disruption) {
		s.addProxy()
		s.occupyPort(s.proxies...)
		s.setTag("blog", "first")
		s.restart()
		s.keepUp("shop", "blog")
		s.setTag("blog", unbindable)
		pass(maxTenantDelay)
		d.do(s)
		s.rollOut("blog", promptly)
		s.expectText(0, "'first'")
		s.expectOnlyHeld("blog/web")
	})
}

func TestPodRejection_SearchSparesOtherChangesAndUsesOnePod(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.addProxy()
		s.addProxy()
		rejections := s.countRejections()
		s.restart()
		s.keepUp("shop", "blog")
		for i := range 8 {
			s.addApplication(fmt.Sprint("t", i))
		}
		pass(time.Second)
		for i := range 8 {
			s.setTag(fmt.Sprint("t", i), map[bool]string{false: "fine", true: unbindable}[i == 2 || i == 5])
		}
		s.passWithChurn(maxTenantDelay)
		s.expectUp(0, "t0", "t1", "t3", "t4", "t6", "t7")
		s.expectHeld("ingresses t2/web", "ingresses t5/web")
		s.rollOut("shop", promptly)
		if counts := slices.Sorted(slices.Values(rejections())); counts[1] > 2 {
			t.Errorf("rejections by pod = %v, want at most two on all pods but one", counts)
		}
	})
}

func TestPodRejection_NewLeaderFindsObject(t *testing.T) {
	effort.SkipIfShort(t)
	forEach(t, []disruption{newLeader, crashedLeader}, func(_ *testing.T, s *tenants, d disruption) {
		s.addProxy()
		s.occupyPort(s.proxies...)
		s.restart()
		s.keepUp("shop", "blog")
		s.leader.end()
		s.addSites("wiki", "evil")
		s.setTag("evil", unbindable)
		d.do(s)
		s.expectUp(maxTenantDelay, "wiki")
		s.rollOut("shop", maxTenantDelay)
		pass(time.Second)
		s.expectOnlyHeld("evil/web")
		s.occupyPort(s.addProxy())
		s.expectUp(10*time.Second, "shop")
	})
}

func TestPodRejection_SuccessorFinishesInterruptedSearch(t *testing.T) {
	effort.SkipIfShort(t)
	for _, after := range []time.Duration{500, 1500, 2500, 3500} {
		t.Run(fmt.Sprint("crash after ", after*time.Millisecond), func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.addProxy()
				s.occupyPort(s.proxies...)
				s.restart()
				s.keepUp("shop", "blog")
				for _, p := range s.proxies {
					p.setDelay(time.Second)
				}
				s.addSites("evil", "wiki")
				s.setTag("evil", unbindable)
				pass(after * time.Millisecond)
				s.crashLeader()
				s.restart()
				s.expectUp(time.Minute, "wiki")
				s.rollOut("blog", maxTenantDelay)
				pass(maxTenantDelay)
				s.expectOnlyHeld("evil/web")
			})
		})
	}
}

func TestPodRejection_FaultOfPodBlamesNoObject(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *tenants){
		"another pod loads the output": func(s *tenants) { s.occupyPort(s.pod) },
		"the pods load nothing": func(s *tenants) {
			for _, p := range s.proxies {
				p.With(func() { p.Rejects = fakeagent.RejectAll("cannot fork") })
			}
		},
		"the pods run another HAProxy version": func(s *tenants) {
			for _, p := range s.proxies {
				p.SetVersion("2.8")
			}
			s.occupyPort(s.proxies...)
		},
	}
	for name, breakPods := range tests {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.addProxy()
				s.restart()
				s.keepUp("shop", "blog")
				breakPods(s)
				s.setTag("blog", unbindable)
				pass(5 * time.Minute)
				s.expectNothingHeld()
				for _, p := range s.proxies {
					p.With(func() { p.Rejects = nil })
				}
				s.expectText(6*time.Minute, unbindable)
				s.rollOut("shop", promptly)
			})
		})
	}
}

func TestPodRejection_TemplateBlamesNoObject(t *testing.T) {
	effort.SkipIfShort(t)
	inBothModes(t, func(_ *testing.T, s *tenants) {
		s.addProxy()
		s.occupyPort(s.proxies...)
		s.restart()
		s.keepUp("shop", "blog")
		good := s.spec.HAProxyConfig.Template
		s.setConfig(good + `{{ range resources "ingresses" }}# ` + unbindable + "\n{{ end }}")
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "False")
		s.expectNothingHeld()
		if !s.spec.Recovery.Strict {
			s.rollOut("shop", promptly)
		}
		s.setConfig(good + "# repaired\n")
		s.expectText(maxTenantDelay, "# repaired")
	})
}

func TestUnfinishedCheck_DelaysOnlyTheChangeThatNeedsIt(t *testing.T) {
	effort.SkipIfShort(t)
	forEach(t, []disruption{sameLeader, newLeader, crashedLeader}, func(_ *testing.T, s *tenants, d disruption) {
		s.restart()
		s.keepUp("shop", "blog")
		s.addApplication("slow")
		s.setTag("slow", "slow")
		pass(time.Second)
		s.rollOut("shop", promptly)
		d.do(s)
		pass(2 * time.Minute)
		for range 5 {
			s.rollOut("shop", promptly)
			pass(6*time.Minute + time.Second)
		}
		s.expectCondition(v1alpha1.ConditionInputsAccepted, "False", "slow/web")
		s.setTag("blog", "edited")
		s.expectText(maxTenantDelay, "'edited'")

		// The object was never rejected, so it is deployed without another edit.
		s.hangs.Store(0)
		s.expectUp(6*time.Minute, "slow")
	})
}

func TestUnfinishedCheck_SimultaneousChangeIsDeployed(t *testing.T) {
	effort.SkipIfShort(t)
	inBothModes(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.keepUp("shop", "blog")
		s.setTag("shop", "slow")
		s.setTag("blog", "edited")
		s.passWithChurn(time.Minute)
		s.expectText(0, "'edited'")
		limit := promptly
		if s.spec.Recovery.Strict {
			limit += checkTimeout // listed servers wait for a retry of the slow object
		}
		s.rollOut("shop", limit)
	})
}

func TestUnfinishedCheck_EndpointsStayLiveIfNoCheckFinishes(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.keepUp("shop", "blog")
		s.haproxy.verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "signal: killed"})
		s.setTag("blog", "edited")
		for range 6 {
			pass(5 * time.Minute)
			s.rollOut("shop", promptly)
			s.rollOut("blog", promptly)
		}
		if text := s.conditions(); !strings.Contains(text, "CheckUnfinished") && !strings.Contains(text, "blog/web") {
			s.t.Errorf("the waiting change is not reported%s", text)
		}
		s.haproxy.verdict.Store(nil)
		s.expectText(6*time.Minute, "'edited'")
	})
}

func TestUnfinishedCheck_TemplateIsReportedAndRetried(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.keepUp("shop", "blog")
		s.setConfig(s.spec.HAProxyConfig.Template + "  log-tag 'slow'\n")
		s.passWithChurn(time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "False CheckUnfinished")
		s.rollOut("shop", promptly)
		s.setTag("blog", "edited")
		s.expectText(maxTenantDelay, "'edited'")
		s.expectNothingHeld()
		s.hangs.Store(0)
		s.expectText(6*time.Minute, "'slow'")
	})
}

func TestUnfinishedCheck_DeletionsAreDeployed(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.addSites("wiki", "bank")
		s.enableTLS("shop")
		s.enableTLS("bank")
		s.restart()
		s.keepUp("shop", "blog")
		s.setTag("blog", "slow")
		pass(time.Second)
		s.remove("Ingress", "wiki/web")
		s.expectDown(2*checkTimeout+maxTenantDelay, "wiki") // the slow object is held after two timeouts
		s.remove("Secret", "bank/tls")
		s.within(maxTenantDelay, "the deleted certificate is gone", func(f files) bool { return f.certificateOf("bank.example") == "" })
		s.remove("EndpointSlice", "bank/web")
		s.expectDown(promptly, "bank")
	})
}

// unusableRenewals store content that is unusable for shop.example in its Secret.
var unusableRenewals = map[string]func(s *tenants){
	"malformed": func(s *tenants) { s.putKeyPair("shop/tls", []byte("garbage"), nil) },
	"wrong key": func(s *tenants) {
		authority := certificates.NewAuthority(s.t, "authority")
		certificate, _ := authority.Issue("shop.example", nil)
		_, key := authority.Issue("shop.example", nil)
		s.putKeyPair("shop/tls", certificate, key)
	},
	"other host": func(s *tenants) {
		s.issue("shop/tls", func(c *x509.Certificate) {
			c.Subject.CommonName = "other.example"
			c.DNSNames = []string{"other.example"}
		})
	},
	"expired": func(s *tenants) {
		s.issue("shop/tls", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	},
	"rejected by HAProxy": func(s *tenants) { s.issue("shop/tls", weaken) },
	"not yet valid": func(s *tenants) {
		s.issue("shop/tls", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(12 * time.Hour) })
	},
}

func presents(host, certificate string) func(files) bool {
	return func(f files) bool { return strings.Contains(f.certificateOf(host), certificate) }
}

func TestServedCertificate_SurvivesUnusableRenewal(t *testing.T) {
	effort.SkipIfShort(t)
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.spec.Recovery.Strict = name == "expired" // one kind also covers strict mode
				served := s.enableTLS("shop")
				s.restart()
				s.always("shop.example has its first certificate", presents("shop.example", served))
				renew(s)
				for _, d := range []disruption{sameLeader, newLeader, crashedLeader, lostInputs, recreatedTemplate, lostLeases} {
					d.do(s)
					s.within(0, "the certificate is kept after: "+d.name, presents("shop.example", served))
					s.expectOnlyHeld("shop/tls")
					s.rollOut("shop", promptly)
					pass(2 * throttle)
				}
			})
		})
	}
}

func TestServedCertificate_SurvivesRenewalBetweenLeaders(t *testing.T) {
	effort.SkipIfShort(t)
	for name, renew := range unusableRenewals {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				served := s.enableTLS("shop")
				s.restart()
				s.passWithChurn(3 * time.Second)
				s.crashLeader()
				renew(s)
				s.restart()
				s.rollOut("shop", promptly)
				s.addProxy()
				s.within(promptly, "shop.example has its first certificate", presents("shop.example", served))
				s.expectOnlyHeld("shop/tls")

				renewed := s.issue("shop/tls", nil)
				s.within(10*time.Second, "shop.example has the valid renewal", presents("shop.example", renewed))
				pass(time.Second)
				s.expectHeld()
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
			forEach(t, []disruption{lostInputs, lostLeases}, func(_ *testing.T, s *tenants, d disruption) {
				served := s.enableTLS("shop")
				s.restart()
				unusableRenewals["wrong key"](s)
				pass(time.Minute)
				working := s.spec.HAProxyConfig.Template
				s.spec.HAProxyConfig.Template += mistake
				d.do(s)

				s.spec.HAProxyConfig.Template = working
				recreatedTemplate.do(s)
				s.within(0, "shop.example has its first certificate", presents("shop.example", served))
				s.expectOnlyHeld("shop/tls")

				s.remove("Secret", "shop/tls")
				s.within(promptly, "the deleted certificate is gone", func(f files) bool { return f.certificateOf("shop.example") == "" })
			})
		})
	}
}

func TestServedCertificate_IsKeptPerName(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		served := s.enableTLS("shop", "www.shop.example")
		s.restart()
		s.always("the name that the renewal lacks keeps its certificate", presents("www.shop.example", served))
		renewed := s.issue("shop/tls", nil)
		for _, d := range []disruption{sameLeader, newLeader} {
			d.do(s)
			s.within(0, "the other name has the renewal", presents("shop.example", renewed))
		}
	})
}

func TestServedCertificate_IsReplacedWhenRenewalBecomesValid(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		served := s.enableTLS("shop")
		s.restart()
		renewed := s.issue("shop/tls", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(5 * time.Minute) })
		pass(4 * time.Minute)
		s.within(0, "shop.example has its first certificate", presents("shop.example", served))
		s.within(10*time.Minute, "shop.example has the renewal", presents("shop.example", renewed))
	})
}

func TestServedCertificate_CanBeRevoked(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *tenants){
		"the Secret is deleted": func(s *tenants) { s.remove("Secret", "shop/tls") },
		"the Secret is recreated": func(s *tenants) {
			s.remove("Secret", "shop/tls")
			unusableRenewals["malformed"](s)
		},
		"the Ingress no longer names it": func(s *tenants) { s.setTag("shop", "") },
	}
	for name, revoke := range tests {
		for _, betweenLeaders := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/betweenLeaders=", betweenLeaders), func(t *testing.T) {
				runTenants(t, func(t *testing.T, s *tenants) {
					served := s.enableTLS("shop")
					s.restart()
					unusableRenewals["other host"](s)
					pass(time.Minute)
					if betweenLeaders {
						s.restart(func() { revoke(s) })
					} else {
						revoke(s)
						pass(promptly)
					}
					if s.pod.serves(served) {
						t.Errorf("the pod still has the certificate%s", s.conditions())
					}
				})
			})
		}
	}
}

// Neither the controller's memory nor a checkpoint has the certificate in this case.
func TestServedCertificate_LossIsReportedAndBlocksNobody(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.enableTLS("shop")
		other := s.enableTLS("blog")
		s.restart()
		s.keepUp("shop", "blog")
		s.always("blog.example has its certificate", presents("blog.example", other))
		unusableRenewals["wrong key"](s)
		pass(time.Minute)
		recreatedBetweenLeaders.do(s)
		s.rollOut("blog", promptly)
		s.addSites("wiki")
		s.expectUp(promptly, "wiki")
		s.expectWarning(string(model.ReasonCertificateInvalid), "tls")
	})
}

// largeBackendErrors are mistakes in a template that show only for a backend with more than two servers.
var largeBackendErrors = map[string]string{
	"HAProxy rejects it": "  timeout sever 5s",
	"the render fails":   `{{ fail "too many" }}`,
}

// listServers makes the template list the endpoints of each site, instead of naming its Service.
func (s *tenants) listServers() {
	s.spec.WatchedResources["endpoints"] = v1alpha1.WatchedResource{APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"*"}}
	s.spec.HAProxyConfig.Template = strings.Replace(s.spec.HAProxyConfig.Template, "{{ backend (ingress).Backends }}", `
{{- range (ingress).Backends }}{{ $servers := list }}
{{- with resource "endpoints" .Service.Namespace .Service.Name }}{{ range .endpoints }}
{{- $servers = append $servers (dict "name" (first .addresses) "address" (first .addresses) "port" 8080) }}
{{- end }}{{ end }}
{{ backend (dict "name" .Name "servers" $servers) }}
{{- end }}`, 1)
}

// addLargeBackendError changes s.spec, and returns the line of the template that has the mistake.
func (s *tenants) addLargeBackendError(mistake string) (line string) {
	s.spec.HAProxyConfig.Template += "\n{{ range resources `endpoints` }}{{ if gt (len .endpoints) 2 }}\n"
	line = fmt.Sprint("line ", strings.Count(s.spec.HAProxyConfig.Template, "\n")+1)
	s.spec.HAProxyConfig.Template += mistake + "\n{{ end }}{{ end }}"
	return line
}

func TestTemplateError_ForLargeBackendsRemovesNoServer(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range largeBackendErrors {
		t.Run(name, func(t *testing.T) {
			all := []disruption{sameLeader, newLeader, lostLeases, lostInputs, recreatedTemplate, recreatedBetweenLeaders}
			forEach(t, all, func(_ *testing.T, s *tenants, d disruption) {
				s.listServers()
				s.addSites("large")
				addresses := []string{s.newAddress("large"), s.newAddress("large"), s.newAddress("large")}
				s.setAddresses("large", addresses...)
				s.restart()
				s.keepUp("shop", "blog", "large")
				s.always("the large backend has all servers", func(f files) bool {
					return !slices.ContainsFunc(addresses, func(a string) bool { return !f.hasServer(a + ":") })
				})
				good := s.spec.HAProxyConfig.Template
				line := s.addLargeBackendError(mistake)
				d.do(s)
				s.passWithChurn(5 * time.Second)
				pass(5 * time.Minute)
				s.expectCondition(v1alpha1.ConditionValidated, "False", line)
				s.expectNothingHeld()
				s.setConfig(good)
				s.rollOut("shop", 10*time.Second)
			})
		})
	}
}

func TestTemplateError_ForNewEndpointsKeepsListedServers(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range largeBackendErrors {
		t.Run(name, func(t *testing.T) {
			forEach(t, []disruption{sameLeader, newLeader, crashedLeader}, func(_ *testing.T, s *tenants, d disruption) {
				s.listServers()
				good := s.spec.HAProxyConfig.Template
				line := s.addLargeBackendError(mistake)
				gone := s.newAddress("blog")
				kept := s.newAddress("blog")
				s.setAddresses("blog", gone, kept)
				s.restart()
				s.keepUp("shop")

				added := []string{s.newAddress("blog"), s.newAddress("blog"), s.newAddress("blog")}
				s.setAddresses("blog", kept, added[0], added[1])
				pass(10 * time.Second)
				d.do(s)
				s.within(0, "the accepted addresses are served", func(f files) bool { return f.hasServer(gone+":") && f.hasServer(kept+":") })
				s.expectCondition(v1alpha1.ConditionValidated, "False", line)
				s.rollOut("shop", promptly)

				s.setAddresses("blog", added...)
				s.rollOut("shop", promptly)

				s.setConfig(good)
				s.within(10*time.Second, "the new addresses are served", func(f files) bool { return f.hasServer(added[2] + ":") })
				pass(time.Second)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func (s *tenants) setClass(from, to string) {
	s.t.Helper()
	settings := &s.spec.TemplatingSettings.ExtraContext.Raw
	if !bytes.Contains(*settings, []byte(`"class":"`+from+`"`)) {
		s.t.Fatalf("the template's class is not %s", from)
	}
	*settings = bytes.Replace(*settings, []byte(`"class":"`+from+`"`), []byte(`"class":"`+to+`"`), 1)
}

// watchOnly makes the template watch a resource only in some namespaces.
func (s *tenants) watchOnly(resource string, namespaces ...string) {
	watched := s.spec.WatchedResources[resource]
	watched.Namespaces = namespaces
	s.spec.WatchedResources[resource] = watched
}

func TestRemovalLimit_RefusesTemplateThatEmptiesFleet(t *testing.T) {
	effort.SkipIfShort(t)
	mistakes := map[string]func(s *tenants){
		"routes":  func(s *tenants) { s.setClass("holdfast", "holdfst") },
		"servers": func(s *tenants) { s.watchOnly("services", "edge") },
		"TLS names": func(s *tenants) {
			s.spec.Files["certificates.txt"] = v1alpha1.Template{Template: "{{ index (ingress).Certificates 0 }}\n"}
			config := &s.spec.HAProxyConfig.Template
			*config = strings.Replace(*config, "certificates (ingress).Certificates", "certificates (slice (ingress).Certificates 0 1)", 1)
		},
	}
	for name, mistake := range mistakes {
		t.Run(name, func(t *testing.T) {
			all := []disruption{sameLeader, newLeader, crashedLeader, lostLeases, recreatedTemplate, recreatedBetweenLeaders}
			forEach(t, all, func(_ *testing.T, s *tenants, d disruption) {
				s.issue("edge/default", nil) // keeps the HTTPS port open, so that all probes pass
				served := s.enableTLS("shop")
				s.enableTLS("blog")
				s.restart()
				s.keepUp("shop", "blog")
				s.always("shop.example has its certificate", presents("shop.example", served))
				good := s.spec.DeepCopy()
				mistake(s)
				d.do(s)
				s.passWithChurn(5 * time.Second)
				s.refusal("WouldRemoveRoutes")
				s.expectNothingHeld()
				if strings.HasSuffix(d.name, " leader") { // the others lose the proven template
					s.rollOut("shop", promptly)
					s.addSites("wiki")
					s.expectUp(promptly, "wiki")
				}
				s.restart()
				s.refusal("WouldRemoveRoutes")

				s.spec = *good
				s.apply()
				s.rollOut("shop", 10*time.Second)
				pass(time.Second)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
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
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.remove("Ingress", "shop/web")
				s.remove("Ingress", "blog/web")
				var sites []string
				for i := range tc.sites {
					sites = append(sites, fmt.Sprint("t", i))
				}
				s.addSites(sites...)
				s.spec.Recovery.Strict = tc.strict
				s.restart()
				s.keepUp(sites[tc.removed:]...)
				s.spec.Rollout.MaxRemovedPercent = tc.percent
				s.watchOnly("ingresses", append([]string{"edge"}, sites[tc.removed:]...)...)
				sameLeader.do(s)
				if tc.refused {
					s.expectUp(0, sites...)
					s.refusal("WouldRemoveRoutes")
					s.spec.Rollout.MaxRemovedPercent = new(int32(100))
					sameLeader.do(s)
				}
				s.expectDown(0, sites[:tc.removed]...)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestRemovalLimit_DoesNotChargeDeletionsToTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	forEach(t, []disruption{sameLeader, newLeader}, func(_ *testing.T, s *tenants, d disruption) {
		s.addSites("t0", "t1", "t2")
		s.restart()
		s.keepUp("shop", "blog")
		if d.name == newLeader.name {
			s.leader.end()
		}
		for _, site := range []string{"t0", "t1", "t2"} {
			s.remove("Ingress", site+"/web")
		}
		s.spec.HAProxyConfig.Template += "# edited\n"
		d.do(s)
		s.expectText(0, "# edited")
		s.expectDown(0, "t0", "t1", "t2")
	})
}

func TestRemovalLimit_AllowsRenamingBackendsAndKeys(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		use := func(prefix string) {
			s.spec.Maps = map[string]v1alpha1.Template{"hosts.map": {Template: `{{ range resources "sites" }}` + prefix + `.{{ .metadata.namespace }} ` + prefix + "_{{ .metadata.namespace }}\n{{ end }}"}}
			s.spec.HAProxyConfig.Template = configHead + `{{ range resources "sites" }}{{ backend (dict "name" (print "` + prefix +
				`_" .metadata.namespace) "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80))) }}` + "\n{{ end }}"
		}
		use("old")
		s.startSites()
		use("new")
		s.apply()
		pass(10 * time.Second)
		s.expectServed("new.a new_a", "new.b new_b")
	})
}

func (s *tenants) addClassPublic() {
	s.setClass("holdfast", "public")
	settings := &s.spec.TemplatingSettings.ExtraContext.Raw
	*settings = bytes.Replace(*settings, []byte(`"class":`), []byte(`"additionalClasses":["holdfast"],"class":`), 1)
}

func TestClasses_RenameInTwoSyncsHasNoGap(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.keepUp("shop", "blog")
		s.addClassPublic()
		sameLeader.do(s)
		s.putYAML("Ingress", "shop/web", `spec: {ingressClassName: public, rules: [`+rule("shop.example", "/", "web")+`]}`)
		pass(time.Minute)
		s.expectUp(0, "shop", "blog")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

// The earlier revision must not stay in use, because it lacks the allow list.
func TestClasses_MovedIngressDoesNotWaitForHeldTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.keepUp("blog")
		s.addClassPublic()
		s.spec.HAProxyConfig.Template += `{{ fail "broken" }}`
		sameLeader.do(s)
		s.putYAML("Ingress", "shop/web", `{metadata: {annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8}},
			spec: {ingressClassName: public, rules: [`+rule("shop.example", "/", "web")+`]}}`)
		s.within(promptly, "the shop has left the fleet", func(f files) bool { return !f.routes("shop.example/", "shop") })
	})
}

func TestOverride_PermitsOnlyTheRefusalThatItNames(t *testing.T) {
	effort.SkipIfShort(t)
	forEach(t, []disruption{sameLeader, newLeader}, func(t *testing.T, s *tenants, d disruption) {
		s.restart()
		s.setClass("holdfast", "holdfst")
		sameLeader.do(s)
		first := s.refusal("WouldRemoveRoutes")
		s.passWithChurn(5 * time.Second)
		d.do(s)
		if again := s.refusal("WouldRemoveRoutes"); again != first {
			t.Errorf("the override changed from %s to %s, although the loss is the same", first, again)
		}

		// The operator has not seen that wiki would be lost too.
		s.addSites("wiki")
		pass(10 * time.Second)
		for _, value := range []string{first, "true", "2"} {
			s.override(value)
			d.do(s)
			s.expectUp(0, "shop", "blog", "wiki")
		}
		s.override(s.refusal("WouldRemoveRoutes"))
		d.do(s)
		s.expectDown(0, "shop", "blog", "wiki")
		s.expectCondition(v1alpha1.ConditionValidated, "True")

		// The same mistake in a later generation is another refusal.
		s.setClass("holdfst", "holdfast")
		d.do(s)
		s.keepUp("shop", "blog", "wiki")
		s.setClass("holdfast", "holdfst")
		d.do(s)
		s.refusal("WouldRemoveRoutes")
	})
}

// needSharedSecret makes the template fail for every Ingress unless the Secret platform/auth exists.
func (s *tenants) needSharedSecret() {
	s.spec.WatchedResources["shared"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"platform"}}
	s.spec.HAProxyConfig.Template += `{{ range resources "ingresses" }}{{ if not (resource "shared" "platform" "auth") }}{{ fail "no shared Secret" }}{{ end }}{{ end }}`
	s.putYAML("Secret", "platform/auth", `type: Opaque`)
}

func TestOverride_HasNoEffectOnLaterFailures(t *testing.T) {
	effort.SkipIfShort(t)
	uses := map[string]func(s *tenants){
		"after a refused removal": func(s *tenants) {
			s.watchOnly("ingresses", "shop", "blog")
			sameLeader.do(s)
			s.override(s.refusal("WouldRemoveRoutes"))
			s.expectDown(maxTenantDelay, "t0", "t1")
		},
		"after a failed canary": func(s *tenants) {
			s.setConfig(s.spec.HAProxyConfig.Template + "\n" + harmfulLine)
			pass(time.Minute)
			s.override(s.refusal("CanaryFailed"))
			s.expectText(maxTenantDelay, harmfulLine)
			if record := s.intent().Canary; record != nil {
				s.t.Errorf("the intent still has the canary %+v", record)
			}
		},
	}
	failures := map[string]func(s *tenants){
		"a new HAProxy rejects all backends": func(s *tenants) { s.restart(func() { s.upgraded.Store(true) }) },
		"a shared object is deleted":         func(s *tenants) { s.remove("Secret", "platform/auth") },
	}
	for use, override := range uses {
		for failure, fail := range failures {
			t.Run(use+"/"+failure, func(t *testing.T) {
				runTenants(t, func(_ *testing.T, s *tenants) {
					s.addProxy()
					s.addSites("t0", "t1")
					s.needSharedSecret()
					s.restart()
					s.keepUp("shop", "blog")
					override(s)
					pass(5 * time.Minute)
					fail(s)
					pass(time.Minute)
					s.expectCondition(v1alpha1.ConditionValidated, "False")
					s.restart()
					s.expectCondition(v1alpha1.ConditionValidated, "False")
				})
			})
		}
	}
}

func TestOverride_ExpiresWithItsRefusal(t *testing.T) {
	effort.SkipIfShort(t)
	repair := func(s *tenants) { s.putYAML("Secret", "platform/auth", `type: Opaque`) }
	overrideLate := func(s *tenants, value string) {
		repair(s)
		pass(10 * time.Second)
		s.override(value)
	}
	for name, tc := range map[string]struct {
		heldEdit string
		react    func(s *tenants, value string)
	}{
		"set after the repair":   {react: overrideLate},
		"beside a held template": {heldEdit: "{{ if }}", react: overrideLate},
		"seen with the repair": {react: func(s *tenants, value string) {
			s.restart(func() {
				s.override(value)
				repair(s)
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.needSharedSecret()
				s.restart()
				s.setConfig(s.spec.HAProxyConfig.Template + tc.heldEdit)
				s.remove("Secret", "platform/auth")
				pass(10 * time.Second)
				tc.react(s, s.template().Status.Override)
				pass(10 * time.Second)

				s.restart(func() { s.remove("Secret", "platform/auth") })
				s.expectUp(0, "shop", "blog")
				s.override(s.template().Status.Override)
				s.expectDown(maxTenantDelay, "shop", "blog")
			})
		})
	}
}

// shareHost adds a host to tenants.sharedHosts of the expanded template.
func (s *tenants) shareHost(host string) {
	s.t.Helper()
	context := s.spec.TemplatingSettings.ExtraContext
	var settings map[string]any
	s.must(json.Unmarshal(context.Raw, &settings))
	s.must(unstructured.SetNestedStringSlice(settings, []string{host}, "ingress", "tenants", "sharedHosts"))

	var err error
	context.Raw, err = json.Marshal(settings)
	s.must(err)
}

// On a shared host, an Ingress has no effect on a path that another namespace has. It becomes active when that one is deleted.
func TestDormantObject_LosesNoRouteWhenItBecomesActive(t *testing.T) {
	effort.SkipIfShort(t)
	const host = "*.tenant.example"
	// Each function returns the further fields of the Ingress, and the Service of its dormant rule.
	tests := map[string]func(s *tenants) (fields, service string){
		"too large": func(s *tenants) (string, string) {
			s.sizeLimit = 52 << 10
			s.spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
			var hosts []string
			for i := range 1000 {
				hosts = append(hosts, noise(fmt.Sprint(i), 60)+".tenant.example")
			}
			return "tls: [{hosts: [" + strings.Join(hosts, ",") + "]}],", "web"
		},
		"invalid": func(s *tenants) (string, string) {
			s.spec.HAProxyConfig.Template += `{{ range (ingress).Backends }}{{ if contains "broken" .Name }}  timeout sever 5s` + "\n{{ end }}{{ end }}"
			return "", "broken"
		},
		"rejected by pods": func(s *tenants) (string, string) {
			s.occupyPort(s.pod)
			return "", unbindable
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			forEach(t, []disruption{sameLeader, newLeader}, func(_ *testing.T, s *tenants, d disruption) {
				fields, service := prepare(s)
				s.shareHost(host)
				s.addSites("wiki", "owner", "staging")
				s.putYAML("Ingress", "owner/holder", `spec: {ingressClassName: holdfast, rules: [`+rule(host, "/", "web")+`]}`)
				s.restart()
				s.putYAML("Service", "staging/"+service, `spec: {ports: [{name: http, port: 80}]}`)
				s.putYAML("Ingress", "staging/web", `spec: {ingressClassName: holdfast, `+fields+` rules: [`+
					rule("staging.example", "/", "web")+","+rule(host, "/", service)+`]}`)
				pass(time.Minute)
				s.keepUp("shop", "staging")
				s.within(0, "the owner has the host", func(f files) bool { return f.routes(host+"/", "owner") })

				if d.name == newLeader.name {
					s.restart(func() { s.remove("Ingress", "owner/holder") })
				} else {
					s.remove("Ingress", "owner/holder")
				}
				if service != "web" {
					// The deletion fails because of an object that another namespace serves, so the leader is blocked.
					pass(maxTenantDelay)
					s.expectCondition(v1alpha1.ConditionValidated, "False", "the deletion of ingresses owner/holder has not taken effect")
					s.rollOut("shop", promptly)
					s.setTag("staging", "")
				}
				s.within(maxTenantDelay, "the deleted route is gone", func(f files) bool { return !f.routes(host+"/", "owner") })
				s.rollOut("shop", maxTenantDelay)
				s.remove("Ingress", "wiki/web")
				s.expectDown(maxTenantDelay, "wiki")
				s.setTag("blog", "edited")
				s.expectText(maxTenantDelay, "'edited'")

				s.restart()
				s.rollOut("staging", promptly)
				s.addSites("new")
				s.expectUp(maxTenantDelay, "new")
				if service == "web" {
					s.expectOnlyHeld("staging/web") // capacity is counted while it is dormant
				}
			})
		})
	}
}

// canariesByPod returns how many canaries each proxy has received.
func (s *tenants) canariesByPod() (counts []int) {
	for _, p := range s.proxies {
		p.With(func() { counts = append(counts, p.canaries) })
	}
	return counts
}

// awaitCanary advances time until the next canary arrives, and returns its pod.
func (s *tenants) awaitCanary() (pod *proxyPod) {
	s.t.Helper()
	before := s.canariesByPod()
	err := polling.Pace{Delay: 100 * time.Millisecond, Synctest: true}.Until(s.t.Context(), "waiting for a canary", 6*time.Minute, func(context.Context) error {
		for i, count := range s.canariesByPod() {
			if pod == nil && count > before[i] {
				pod = s.proxies[i]
			}
		}
		return polling.Expect(pod != nil, "no pod received one")
	})
	if err != nil {
		s.t.Fatalf("%v%s", err, s.conditions())
	}
	return pod
}

// startSlowProxies starts a fleet whose applies take a second, so that a test can interrupt them.
func (s *tenants) startSlowProxies(count int) {
	for len(s.proxies) < count {
		s.addProxy()
	}
	for _, p := range s.proxies {
		p.setDelay(time.Second)
	}
	s.restart()
	s.keepUp("shop", "blog")
}

func TestLostCanary_IsRepeatedOnAnotherPod(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]func(s *tenants){
		"the pod is deleted": func(s *tenants) { s.deleteProxy(s.awaitCanary()) },
		"four pods are deleted": func(s *tenants) {
			for range 4 {
				s.deleteProxy(s.awaitCanary())
			}
		},
		"the agent restarts": func(s *tenants) {
			p := s.awaitCanary()
			p.Kill()
			pass(15 * time.Second)
			p.Revive()
		},
		"the pod is deleted and the leader crashes": func(s *tenants) {
			s.deleteProxy(s.awaitCanary())
			s.crashLeader()
			s.restart()
		},
	}
	for name, interrupt := range tests {
		for _, line := range []string{"  maxconn 10 # harmless\n", harmfulLine} {
			t.Run(fmt.Sprint(name, "/harmful=", line == harmfulLine), func(t *testing.T) {
				runTenants(t, func(_ *testing.T, s *tenants) {
					s.startSlowProxies(5)
					s.always("the template does no harm", func(f files) bool { return !bytes.Contains(f[plan.ConfigPath], []byte(harmfulLine)) })
					s.setConfig(s.spec.HAProxyConfig.Template + line)
					interrupt(s)
					s.passWithChurn(5 * time.Second)
					pass(2 * time.Minute)
					if line == harmfulLine {
						s.refusal("CanaryFailed")
					} else {
						s.expectText(0, line)
						s.expectCondition(v1alpha1.ConditionValidated, "True")
					}
					s.rollOut("shop", promptly)
				})
			})
		}
	}
}

func TestLostCanary_IsRepeatedOnReplacementOfOnlyPod(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.startSlowProxies(1)
		s.setConfig(s.spec.HAProxyConfig.Template + "# edited\n")
		s.deleteProxy(s.awaitCanary())
		pass(time.Minute)
		s.addProxy()
		s.expectText(time.Minute, "# edited")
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
			forEach(t, []disruption{sameLeader, newLeader}, func(t *testing.T, s *tenants, d disruption) {
				s.pod.With(func() {
					s.pod.FailsProbes = func(o fakeagent.Output) bool { return !tc.repaired || !o.Contains("# edited") }
				})
				s.restart()
				s.spec.Rollout.Probes = tc.edit(s.spec.Rollout.Probes)
				s.spec.HAProxyConfig.Template += "# edited\n"
				d.do(s)
				if deployed := s.pod.serves("# edited"); deployed == tc.refused {
					t.Errorf("the template is deployed: %t, want %t%s", deployed, !tc.refused, s.conditions())
				}
				if tc.refused {
					s.refusal("CanaryFailed")
				}
			})
		})
	}
}

func movedProbe(probes []v1alpha1.RolloutProbe) []v1alpha1.RolloutProbe {
	probes[0].Port++
	return probes
}
