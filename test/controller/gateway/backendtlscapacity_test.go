package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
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
func putEvilPolicies(s *Tenants, count, nameBytes int) {
	for policy := range count {
		var configMaps []string
		for at := range 8 {
			prefix := fmt.Sprintf("c%03d-%d", policy, at)
			configMaps = append(configMaps, prefix+strings.Repeat("a", nameBytes-len(prefix)))
		}

		s.PutYAML("BackendTLSPolicy", fmt.Sprint("evil/p", policy), evilPolicySpec(configMaps...))
	}
	Pass(time.Minute)
}

// A checkpoint lists the name of each CA file. With long names, a namespace must reach its limit before the fleet is full.
func TestBackendTLS_LongNamesCountTowardNamespaceLimit(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.AddRouteSites("evil")
		s.Restart()

		putEvilPolicies(s, 120, 253)
		s.AddLargeSite("wiki", 8)
		s.Within(time.Minute, "the new routes of another namespace are served", mentions("www.wiki.example@http"))
		s.ExpectCondition(v1alpha1.ConditionCapacityAvailable, "True")
	})
}

// Only a hash is stored for a ConfigMap, and for the largest objects of a very large namespace. If such an object changes
// while no controller leads, the successor cannot tell how much it has grown, but must still check it.
func TestCapacity_GrowthBetweenLeadersIsChecked(t *testing.T) {
	effort.SkipIfShort(t)
	putLargeCA := func(s *Tenants) {
		s.Put("ConfigMap", "evil/ca", map[string]any{"data": map[string]any{"ca.crt": strings.Repeat("x", 1000<<10)}})
	}
	padding := func(seed string, bytes int) string {
		return "metadata: {annotations: {haproxy-haptic.org/unknown: " + Noise(seed, bytes) + "}}"
	}
	veryLarge := padding("largest", 250<<10)
	putVeryLargeSet := func(s *Tenants, listeners int) {
		var all []string
		for at := range listeners {
			all = append(all, fmt.Sprintf("{name: l%d, protocol: HTTP, port: 80, hostname: h%[1]d.evil.test}", at))
		}
		s.PutYAML("ListenerSet", "evil/web", "{"+veryLarge+", spec: {parentRef: {namespace: edge, name: public}, listeners: ["+strings.Join(all, ", ")+"]}}")
	}

	tests := []struct {
		name         string
		create, grow func(*Tenants)
		held         string
	}{
		{
			name: "ConfigMap",
			create: func(s *Tenants) {
				s.PutCA("evil/ca", 1)
				s.PutYAML("BackendTLSPolicy", "evil/web", evilPolicySpec("ca"))
			},
			grow: putLargeCA,
			held: "holdfast.ca-configmaps evil/ca",
		},
		{
			name: "very large BackendTLSPolicy",
			create: func(s *Tenants) {
				s.PutYAML("BackendTLSPolicy", "evil/web", "{"+veryLarge+", "+evilPolicySpec("a")+"}")
			},
			grow: func(s *Tenants) {
				long := strings.Repeat("a", 250)
				s.PutYAML("BackendTLSPolicy", "evil/web", "{"+veryLarge+", "+evilPolicySpec(long+"1", long+"2", long+"3", long+"4", long+"5")+"}")
			},
			held: "holdfast.backendtlspolicies evil/web",
		},
		{
			name:   "very large ListenerSet",
			create: func(s *Tenants) { putVeryLargeSet(s, 1) },
			grow:   func(s *Tenants) { putVeryLargeSet(s, 64) },
			held:   "holdfast.listenersets evil/web",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *Tenants) {
				s.SetSettings(GatewaySettings + "limits: {namespaces: {evil: {routes: 8}}}")
				s.AddRouteSites("evil")
				for at := range 5 {
					name := fmt.Sprint("evil/padding", at)
					s.PutYAML("Service", name, "{"+padding(name, 200<<10)+", spec: {ports: [{port: 80}]}}")
				}
				tc.create(s)
				s.Restart()
				Pass(time.Minute)
				s.ExpectHeld()

				s.Restart(func() { tc.grow(s) })
				Pass(time.Minute)
				s.ExpectHeld(tc.held)
				s.ExpectUnblocked("wiki")
			})
		})
	}
}

// When a fleet resumes from a checkpoint without stored inputs, all policies look new. A tenant has meanwhile enlarged its older policies, and
// they must not displace that of shop, whose backend would respond with 500.
func TestBackendTLS_ResumeAdmitsSmallPoliciesFirst(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.AddRouteSites("evil")
		putEvilPolicies(s, 40, 6)
		for at := range 40 {
			s.PutYAML("BackendTLSPolicy", fmt.Sprint("evil/small", at), evilPolicySpec(fmt.Sprint("c", at)))
		}
		Pass(time.Minute)

		s.AddLargeSite("first", 90)
		s.AddLargeSite("shop", 90)
		ca := s.VerifyWeb("shop")
		s.RollBackGateways(func() { s.AddRouteSites("undone") })
		s.Always("the backend of shop is verified", verifiesWith("shop", ca))

		putEvilPolicies(s, 40, 253)
		s.Restart(s.ForgetCheckpointInputs)
		s.Resume()
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.ExpectPolicyStatus("shop", policyAccepted...)
	})
}

// The policy has never been served, so it must not take the room of an Ingress that provides a certificate. The removal check would
// then block the resume.
func TestBackendTLS_HeldPolicyDoesNotBlockResume(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.SetSettings(GatewaySettings + "limits: {namespaces: {shop: {routes: 3}}}")
		s.Issue("shop/tls", nil)
		s.Remove("HTTPRoute", "shop/web")
		s.PutYAML("Ingress", "shop/certificate", "spec: {ingressClassName: holdfast, tls: [{hosts: [shop.example], secretName: tls}]}")
		s.PutYAML("Ingress", "shop/web", "spec: {ingressClassName: holdfast, rules: ["+Rule("shop.example", "/", "web")+"]}")
		Pass(time.Minute)
		s.RollBackGateways(func() {
			s.PutYAML("BackendTLSPolicy", "shop/late", evilPolicySpec("ca"))
			Pass(time.Minute)
			s.ExpectHeld("holdfast.backendtlspolicies shop/late")
			s.AddRouteSites("undone")
		})

		s.Resume()
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.Within(time.Minute, "another namespace's change is served", Reaches("undone"))
	})
}

// A namespace exceeds its limit, because the operator has lowered it. That must not keep it from replacing a large CA bundle.
func TestCapacity_RotationBetweenLeadersNeedsNoRoom(t *testing.T) {
	effort.SkipIfShort(t)
	const copies = 40 // The bundle counts as one route.
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.PutCA("shop/ca", copies)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()
		s.SetSettings(GatewaySettings + "limits: {namespaces: {shop: {routes: 2}}}")
		s.Apply()
		Pass(3 * time.Minute)
		s.KeepReaching("shop")

		var next string
		s.Restart(func() { next = s.PutCA("shop/ca", copies) })
		s.Within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		s.ExpectHeld()
	})
}

// A tenant pads its served certificates while the fleet is pinned. Its Ingresses are older than those of the victim.
func TestCapacity_SecretsThatGrewDuringRollbackDoNotBlockResume(t *testing.T) {
	effort.SkipIfShort(t)
	const sites = 80
	RunGateways(t, func(t *testing.T, s *Tenants) {
		authority := certificates.NewAuthority(t, "ca")
		hostOf := func(site int) string { return fmt.Sprintf("h%d.evil.example", site) }
		putCertificates := func(paddingBytes int) {
			for site := range sites {
				certificate, key := authority.Issue(hostOf(site), nil)
				s.PutKeyPair(fmt.Sprint("evil/tls", site), append(certificate, strings.Repeat("\n", paddingBytes)...), key)
			}
		}

		s.SetSettings(GatewaySettings + "limits: {namespaces: {evil: {routes: 100}}}")
		s.AddApplication("evil")
		putCertificates(0)
		for site := range sites {
			s.PutYAML("Ingress", fmt.Sprint("evil/web", site), fmt.Sprintf("spec: {ingressClassName: holdfast, tls: [{hosts: [%s], secretName: tls%d}], rules: [%s]}",
				hostOf(site), site, Rule(hostOf(site), "/", "web")))
		}
		Pass(time.Minute)
		s.AddLargeSite("victim", 40)
		s.RollBackGateways(func() { s.AddRouteSites("undone") })

		putCertificates(860 << 10)
		s.Resume()
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.ExpectCondition(v1alpha1.ConditionCapacityAvailable, "True")
		s.Within(time.Minute, "another namespace's change is served", Reaches("undone"))
	})
}
