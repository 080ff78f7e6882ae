package ingress

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

func TestDecide_IncrementalEqualsFullComputation(t *testing.T) {
	text := func(r *Result) string {
		raw, err := json.MarshalIndent(r, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		prefixes, _ := r.Map("string-prefix") // the name is valid
		return string(raw) + prefixes
	}
	base := inputOf(t, "1 a/first; 1 b/first")
	continued := 0
	base.Secrets = []*Secret{secretOf(t, "a/s", 2027, "x.example", "*.x.example"), secretOf(t, "b/s", 2027, "*.x.example")}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		x := Decider{Options: Options{
			Class: "holdfast", SharedHosts: []string{"b.x.example"}, HostOwners: map[string]string{"c.x.example": "b"}, HostlessNamespaces: []string{"a"},
		}}
		in := base
		earlier := &Result{}
		earlierText := text(&Result{})
		for step := range 20 {
			in = randomChange(t, *in, base.Secrets, random, step)
			before := x.last
			got := x.Decide(in)
			if x.last == before {
				continued++
			}
			if diff := cmp.Diff(text(decide(t, in, x.Options)), text(got)); diff != "" {
				t.Fatalf("seed %d, step %d (-full +incremental):\n%s", seed, step, diff)
			}
			if text(earlier) != earlierText {
				t.Fatalf("seed %d, step %d modified the previous result", seed, step)
			}
			earlier = got
			earlierText = text(got)
		}
	}
	if continued < 500 {
		t.Errorf("%d of 2000 decisions were incremental, want at least 500", continued)
	}
}

// randomChange returns a copy of the input with one random change. It may choose among two Secrets.
func randomChange(t *testing.T, in Input, secrets []*Secret, random *rand.Rand, step int) *Input {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	host := func() string {
		return oneOf("", "x.example", "*.x.example", "a.x.example", "b.x.example", "c.x.example", "no_host")
	}
	namespace := oneOf("a", "b")
	created := parseIngress(t, fmt.Sprintf("%d %s/i%d %s%s/%s %s", 4+step-random.IntN(3), namespace, step,
		oneOf("", "=", "~"), host(), oneOf("", "api"), oneOf("", "default", "tls:s", "tls:s:"+host())))
	if random.IntN(3) == 0 {
		created.Annotations = annotationsOf(oneOf("auth-url=x", "allowlist-source-range=10.0.0.0/8", "affinity=cookie"))
		created.Spec.Rules = append(created.Spec.Rules, parseIngress(t, "1 a/a ~"+host()+"/(a|b)").Spec.Rules...)
	}
	if random.IntN(2) == 0 || len(in.Ingresses) == 0 {
		in.Ingresses = append(slices.Clone(in.Ingresses), created)
		return &in
	}
	in.Ingresses = slices.Clone(in.Ingresses)
	at := random.IntN(len(in.Ingresses))
	one := in.Ingresses[at].DeepCopy()
	in.Ingresses[at] = one
	one.ResourceVersion = fmt.Sprint(step)
	switch random.IntN(11) {
	case 0:
		one.Spec = created.Spec
	case 1:
		one.Annotations = map[string]string{"kubernetes.io/ingress.class": oneOf("holdfast", "other")}
	case 2:
		in.Ingresses = slices.Delete(in.Ingresses, at, at+1)
	case 3:
		in.Omitted = append(slices.Clone(in.Omitted), created)
	case 4:
		in.Services = in.Services[min(1, len(in.Services)):]
	case 5:
		in.Secrets = secrets[random.IntN(2) : 1+random.IntN(2)]
	case 8, 9:
		rejected := one.DeepCopy()
		rejected.Spec.Rules = append(rejected.Spec.Rules[:random.IntN(len(one.Spec.Rules)+1)], networkingv1.IngressRule{Host: host()})
		in.RejectedIngresses = []*networkingv1.Ingress{rejected}
	}
	return &in
}

func TestDecide_RenewalIsIncremental(t *testing.T) {
	in := inputOf(t, "1 a/first x.example/ tls:s")
	x := Decider{Options: Options{Class: "holdfast"}}
	in.Secrets = []*Secret{secretOf(t, "a/s", 2027, "x.example")}
	x.Decide(in)
	renewed := *in
	before := x.last
	renewed.Secrets = []*Secret{secretOf(t, "a/s", 2028, "x.example")}
	if got := x.Decide(&renewed).Certificates; len(got) != 1 || got[0].KeyPair != renewed.Secrets[0].pair {
		t.Errorf("certificates = %v, want the renewed one", got)
	}
	if x.last != before {
		t.Error("a renewal recomputed all routes")
	}
}

func TestDecide_TimeMattersOnlyAtTheEndsOfValidityPeriods(t *testing.T) {
	in := inputOf(t, "1 a/first x.example/ tls:s")
	in.Secrets = []*Secret{secretOf(t, "a/s", 2027, "x.example")}
	pair := in.Secrets[0].pair
	decider := Decider{Options: Options{Class: "holdfast"}}
	previous := decider.Decide(in)
	valid := len(previous.Problems)
	for _, step := range []struct {
		now      time.Time
		reused   bool
		problems int
	}{
		{now: pair.notAfter, reused: true, problems: valid},
		{now: pair.notAfter.Add(time.Second), problems: valid + 1},
		{now: pair.notAfter.Add(time.Hour), reused: true, problems: valid + 1},
		{now: pair.notAfter.Add(-time.Hour), problems: valid},
	} {
		later := *in
		later.Now = step.now
		result := decider.Decide(&later)
		if reused := sliceutil.Shared(previous.Hosts, result.Hosts); reused != step.reused || len(result.Problems) != step.problems {
			t.Errorf("at %s: reused = %t, problems = %v; want %t and %d problems", step.now, reused, result.Problems, step.reused, step.problems)
		}
		previous = result
	}
}
