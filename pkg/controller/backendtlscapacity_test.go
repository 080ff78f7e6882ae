package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// evilPolicySpec returns the spec of a policy that names the given ConfigMaps, and a Service that does not exist.
func evilPolicySpec(configMaps ...string) string {
	var refs []string
	for _, name := range configMaps {
		refs = append(refs, "{group: '', kind: ConfigMap, name: "+name+"}")
	}
	return "spec: {targetRefs: [{group: '', kind: Service, name: none}], validation: {hostname: a.test, caCertificateRefs: [" + strings.Join(refs, ", ") + "]}}"
}

// putEvilPolicies creates or edits policies in the namespace evil. Each names eight ConfigMaps of its own.
func (s *tenants) putEvilPolicies(count, nameBytes int) {
	for policy := range count {
		var configMaps []string
		for at := range 8 {
			prefix := fmt.Sprintf("c%03d-%d", policy, at)
			configMaps = append(configMaps, prefix+strings.Repeat("a", nameBytes-len(prefix)))
		}

		s.putYAML("BackendTLSPolicy", fmt.Sprint("evil/p", policy), evilPolicySpec(configMaps...))
	}
	pass(time.Minute)
}

// A checkpoint lists the name of each CA file. With long names, a namespace must reach its limit before the fleet is full.
func TestBackendTLS_LongNamesCountTowardNamespaceLimit(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.addRouteSites("evil")
		s.restart()

		s.putEvilPolicies(120, 253)
		s.addLargeSite("wiki", 8)
		s.within(time.Minute, "the new routes of another namespace are served", mentions("www.wiki.example@http"))
		s.expectCondition(v1alpha1.ConditionCapacityAvailable, "True")
	})
}

// Only a hash is stored for a ConfigMap, and for the largest objects of a very large namespace. If such an object changes
// while no controller leads, the successor cannot tell how much it has grown, but must still check it.
func TestCapacity_GrowthBetweenLeadersIsChecked(t *testing.T) {
	effort.SkipIfShort(t)
	putLargeCA := func(s *tenants) {
		s.put("ConfigMap", "evil/ca", map[string]any{"data": map[string]any{"ca.crt": strings.Repeat("x", 1000<<10)}})
	}
	padding := func(seed string, bytes int) string {
		return "metadata: {annotations: {haproxy-haptic.org/unknown: " + noise(seed, bytes) + "}}"
	}
	veryLarge := padding("largest", 250<<10)
	putVeryLargeSet := func(s *tenants, listeners int) {
		var all []string
		for at := range listeners {
			all = append(all, fmt.Sprintf("{name: l%d, protocol: HTTP, port: 80, hostname: h%[1]d.evil.test}", at))
		}
		s.putYAML("ListenerSet", "evil/web", "{"+veryLarge+", spec: {parentRef: {namespace: edge, name: public}, listeners: ["+strings.Join(all, ", ")+"]}}")
	}

	tests := []struct {
		name         string
		create, grow func(*tenants)
		held         string
	}{
		{
			name: "ConfigMap",
			create: func(s *tenants) {
				s.putCA("evil/ca", 1)
				s.putYAML("BackendTLSPolicy", "evil/web", evilPolicySpec("ca"))
			},
			grow: putLargeCA,
			held: "holdfast.ca-configmaps evil/ca",
		},
		{
			name: "very large BackendTLSPolicy",
			create: func(s *tenants) {
				s.putYAML("BackendTLSPolicy", "evil/web", "{"+veryLarge+", "+evilPolicySpec("a")+"}")
			},
			grow: func(s *tenants) {
				long := strings.Repeat("a", 250)
				s.putYAML("BackendTLSPolicy", "evil/web", "{"+veryLarge+", "+evilPolicySpec(long+"1", long+"2", long+"3", long+"4", long+"5")+"}")
			},
			held: "holdfast.backendtlspolicies evil/web",
		},
		{
			name:   "very large ListenerSet",
			create: func(s *tenants) { putVeryLargeSet(s, 1) },
			grow:   func(s *tenants) { putVeryLargeSet(s, 64) },
			held:   "holdfast.listenersets evil/web",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *tenants) {
				s.setSettings(gatewaySettings + "limits: {namespaces: {evil: {routes: 8}}}")
				s.addRouteSites("evil")
				for at := range 5 {
					name := fmt.Sprint("evil/padding", at)
					s.putYAML("Service", name, "{"+padding(name, 200<<10)+", spec: {ports: [{port: 80}]}}")
				}
				tc.create(s)
				s.restart()
				pass(time.Minute)
				s.expectHeld()

				s.restart(func() { tc.grow(s) })
				pass(time.Minute)
				s.expectHeld(tc.held)
				s.expectUnblocked("wiki")
			})
		})
	}
}

// When a fleet resumes after a rollback, all policies look new. A tenant has meanwhile enlarged its older policies, and
// they must not displace that of shop, whose backend would respond with 500.
func TestBackendTLS_ResumeAdmitsSmallPoliciesFirst(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.addRouteSites("evil")
		s.putEvilPolicies(40, 6)
		for at := range 40 {
			s.putYAML("BackendTLSPolicy", fmt.Sprint("evil/small", at), evilPolicySpec(fmt.Sprint("c", at)))
		}
		pass(time.Minute)

		s.addLargeSite("first", 90)
		s.addLargeSite("shop", 90)
		ca := s.verifyWeb("shop")
		s.rollBackGateways(func() { s.addRouteSites("undone") })
		s.always("the backend of shop is verified", verifiesWith("shop", ca))

		s.putEvilPolicies(40, 253)
		s.resume()
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.expectPolicyStatus("shop", policyAccepted...)
	})
}

// The policy has never been served, so it must not take the room of an Ingress that provides a certificate. The gate would
// then block the resume.
func TestBackendTLS_HeldPolicyDoesNotBlockResume(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.setSettings(gatewaySettings + "limits: {namespaces: {shop: {routes: 3}}}")
		s.issue("shop/tls", nil)
		s.remove("HTTPRoute", "shop/web")
		s.putYAML("Ingress", "shop/certificate", "spec: {ingressClassName: holdfast, tls: [{hosts: [shop.example], secretName: tls}]}")
		s.putYAML("Ingress", "shop/web", "spec: {ingressClassName: holdfast, rules: ["+rule("shop.example", "/", "web")+"]}")
		pass(time.Minute)
		s.rollBackGateways(func() {
			s.putYAML("BackendTLSPolicy", "shop/late", evilPolicySpec("ca"))
			pass(time.Minute)
			s.expectHeld("holdfast.backendtlspolicies shop/late")
			s.addRouteSites("undone")
		})

		s.resume()
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.within(time.Minute, "another namespace's change is served", reaches("undone"))
	})
}

// A namespace exceeds its limit, because the operator has lowered it. That must not keep it from replacing a large CA bundle.
func TestCapacity_RotationBetweenLeadersNeedsNoRoom(t *testing.T) {
	effort.SkipIfShort(t)
	const copies = 40 // The bundle counts as one route.
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.putCA("shop/ca", copies)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()
		s.setSettings(gatewaySettings + "limits: {namespaces: {shop: {routes: 2}}}")
		s.apply()
		pass(3 * time.Minute)
		s.keepReaching("shop")

		var next string
		s.restart(func() { next = s.putCA("shop/ca", copies) })
		s.within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		s.expectHeld()
	})
}

// A tenant pads its served certificates while the fleet is pinned. Its Ingresses are older than those of the victim.
func TestCapacity_SecretsThatGrewDuringRollbackDoNotBlockResume(t *testing.T) {
	effort.SkipIfShort(t)
	const sites = 80
	runGateways(t, func(t *testing.T, s *tenants) {
		authority := certificates.NewAuthority(t, "ca")
		hostOf := func(site int) string { return fmt.Sprintf("h%d.evil.example", site) }
		putCertificates := func(paddingBytes int) {
			for site := range sites {
				certificate, key := authority.Issue(hostOf(site), nil)
				s.putKeyPair(fmt.Sprint("evil/tls", site), append(certificate, strings.Repeat("\n", paddingBytes)...), key)
			}
		}

		s.setSettings(gatewaySettings + "limits: {namespaces: {evil: {routes: 100}}}")
		s.addApplication("evil")
		putCertificates(0)
		for site := range sites {
			s.putYAML("Ingress", fmt.Sprint("evil/web", site), fmt.Sprintf("spec: {ingressClassName: holdfast, tls: [{hosts: [%s], secretName: tls%d}], rules: [%s]}",
				hostOf(site), site, rule(hostOf(site), "/", "web")))
		}
		pass(time.Minute)
		s.addLargeSite("victim", 40)
		s.rollBackGateways(func() { s.addRouteSites("undone") })

		putCertificates(860 << 10)
		s.resume()
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.expectCondition(v1alpha1.ConditionCapacityAvailable, "True")
		s.within(time.Minute, "another namespace's change is served", reaches("undone"))
	})
}
