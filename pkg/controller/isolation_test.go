package controller

import (
	"flag"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/pkg/controller/render"
)

// object is a watched one; its text is what a refusal is about.
func object(kind, namespace, name, text string, version int) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: map[string]any{"kind": kind, "spec": map[string]any{"text": text}}}
	o.SetNamespace(namespace)
	o.SetName(name)
	o.SetUID(types.UID(namespace + name))
	o.SetResourceVersion(fmt.Sprint(version))
	return o
}

// cluster is what is watched, by resource.
type cluster map[string][]*unstructured.Unstructured

func (c cluster) snapshot() render.Snapshot {
	s := render.Snapshot{}
	for resource, objects := range c {
		s[resource] = render.Kind{Objects: slices.Clone(objects)}
	}
	return s
}

// texts are what an output would be made of.
func texts(s render.Snapshot) (out []string) {
	for _, c := range s.Diff(nil) {
		text, _, _ := unstructured.NestedString(c.New.Object, "spec", "text")
		out = append(out, c.Key.Name+"="+text)
	}
	slices.Sort(out)
	return out
}

// settleInputs makes attempts until nothing is under suspicion. refused tells why an
// output of such texts has no place. It returns the number of attempts and whether
// only inputs were to blame.
func settleInputs(t *testing.T, s *isolation, newest render.Snapshot, refused func(texts []string) bool) (attempts int, ok bool) {
	t.Helper()
	now := time.Unix(0, 0)
	for attempts = 1; attempts < 10000; attempts++ {
		try := s.next(newest, now)
		if !refused(texts(try.inputs)) {
			s.accept(try, false)
			s.served = true
			if !s.isSearching() {
				return attempts, true
			}
		} else if !s.refuse(try, "refused", nil, now) {
			return attempts, false
		}
	}
	t.Fatal("the search does not end")
	return attempts, false
}

// revisitAll lets the time pass until no rejected input is due any more.
func revisitAll(s *isolation, newest render.Snapshot, refused func(texts []string) bool) {
	now := time.Unix(0, 0)
	for pause := s.revisitPause(now); pause > 0 || s.isSearching(); pause = s.revisitPause(now) {
		now = now.Add(pause)
		if try := s.next(newest, now); refused(texts(try.inputs)) {
			s.refuse(try, "refused", nil, now)
		} else {
			s.accept(try, try.added == nil)
		}
	}
}

func holds(word string) func([]string) bool {
	return func(texts []string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, word) })
	}
}

func rejectedNames(s *isolation) (names []string) {
	for _, h := range s.report() {
		names = append(names, nameOf(h.key))
	}
	return names
}

func TestARefusedChangeKeepsTheAcceptedRevisionAndOthersGoOn(t *testing.T) {
	c := cluster{"ingresses": {object("Ingress", "a", "one", "v1", 1), object("Ingress", "b", "two", "v1", 2), object("Ingress", "b", "three", "v1", 3)}}
	s := newIsolation(nil, nil)
	settleInputs(t, s, c.snapshot(), holds("bad"))

	c["ingresses"][0] = object("Ingress", "a", "one", "bad", 10)
	c["ingresses"][1] = object("Ingress", "b", "two", "v2", 11)
	c["ingresses"] = append(c["ingresses"][:2], object("Ingress", "c", "new", "bad too", 12), object("Ingress", "c", "fine", "v1", 13))
	if _, ok := settleInputs(t, s, c.snapshot(), holds("bad")); !ok {
		t.Error("the template was blamed")
	}
	want := []string{"fine=v1", "one=v1", "two=v2"} // and three, which was deleted, is gone
	if diff := cmp.Diff(want, texts(s.accepted)); diff != "" {
		t.Errorf("accepted (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"ingresses a/one", "ingresses c/new"}, rejectedNames(s)); diff != "" {
		t.Errorf("held back (-want +got):\n%s", diff)
	}

	c["ingresses"][0] = object("Ingress", "a", "one", "mended", 20)
	c["ingresses"] = slices.Delete(c["ingresses"], 2, 3)
	if attempts, _ := settleInputs(t, s, c.snapshot(), holds("bad")); attempts != 1 {
		t.Errorf("%d attempts for mended inputs, want 1", attempts)
	}
	if diff := cmp.Diff([]string{"fine=v1", "one=mended", "two=v2"}, texts(s.accepted)); diff != "" || len(s.rejected) > 0 {
		t.Errorf("accepted after the repair (-want +got), %d held back:\n%s", len(s.rejected), diff)
	}
}

func TestAFaultOfTheTemplateIsNoInputs(t *testing.T) {
	c := cluster{"ingresses": {object("Ingress", "a", "one", "v1", 1), object("Ingress", "b", "two", "v1", 2)}}
	always := func([]string) bool { return true }
	s := newIsolation(nil, nil)
	if attempts, ok := settleInputs(t, s, c.snapshot(), always); ok || attempts > 2 {
		t.Errorf("blamed %v after %d attempts", rejectedNames(s), attempts)
	}
	settleInputs(t, s, c.snapshot(), holds("bad"))
	s.retemplate()
	c["ingresses"][0] = object("Ingress", "a", "one", "v2", 9)
	if attempts, ok := settleInputs(t, s, c.snapshot(), always); ok || attempts > 2 || len(s.rejected) > 0 {
		t.Errorf("a broken template blames %v after %d attempts", rejectedNames(s), attempts)
	}
}

// Some templates cannot be rendered without an object of some kind.
func TestAFirstOutputLeavesOutWhatTheRefusalNames(t *testing.T) {
	c := cluster{"ingresses": nil}
	for n := range 9 {
		c["ingresses"] = append(c["ingresses"], object("Ingress", "a", fmt.Sprint("i", n), "v1", n+1))
	}
	c["ingresses"][4] = object("Ingress", "a", "i4", "bad", 5)
	bad := []render.ObjectKey{{Resource: "ingresses", Namespace: "a", Name: "i4"}}
	s, now := newIsolation(nil, nil), time.Unix(0, 0)
	for range 20 {
		try := s.next(c.snapshot(), now)
		switch got := texts(try.inputs); {
		case len(got) == 0:
			t.Fatal("tried without any object")
		case holds("bad")(got):
			s.refuse(try, "refused", bad, now)
		default:
			s.accept(try, false)
		}
	}
	if diff := cmp.Diff([]string{"ingresses a/i4"}, rejectedNames(s)); diff != "" || len(texts(s.accepted)) != 8 {
		t.Errorf("accepted %v, held back (-want +got):\n%s", texts(s.accepted), diff)
	}
}

func TestWhatDependsOnALeftOutInputIsLeftOutWithIt(t *testing.T) {
	protected := object("Ingress", "a", "web", "open without its password", 2)
	protected.SetAnnotations(map[string]string{"example.com/auth-secret": "users"})
	other := object("Ingress", "a", "users", "v1", 3) // has the name, not the need
	policy := object("RateLimit", "b", "slow", "bad", 4)
	policy.Object["spec"].(map[string]any)["targetRef"] = map[string]any{"kind": "Ingress", "name": "busy"}
	c := cluster{
		"secrets":   {object("Secret", "a", "users", "bad", 1)},
		"policies":  {policy},
		"ingresses": {protected, other, object("Ingress", "b", "busy", "v1", 5), object("Ingress", "b", "calm", "v1", 6)},
	}
	s := newIsolation(nil, nil)
	opened := false
	settleInputs(t, s, c.snapshot(), func(texts []string) bool {
		opened = opened || holds("open without")(texts) && !holds("users=bad")(texts)
		return holds("bad")(texts)
	})
	if opened {
		t.Error("an Ingress was tried without its password")
	}
	if diff := cmp.Diff([]string{"calm=v1", "users=v1"}, texts(s.accepted)); diff != "" {
		t.Errorf("accepted (-want +got):\n%s", diff)
	}
	c["secrets"][0] = object("Secret", "a", "users", "good", 10)
	settleInputs(t, s, c.snapshot(), holds("bad"))
	if !holds("open without")(texts(s.accepted)) {
		t.Errorf("left out after its secret was mended: %v", rejectedNames(s))
	}
}

func TestWhatDependedOnADeletedObjectIsLeftOut(t *testing.T) {
	c := cluster{
		"secrets":   {object("Secret", "a", "tls", "there", 1)},
		"ingresses": {object("Ingress", "a", "web", "needs tls", 2), object("Ingress", "b", "other", "v1", 3)},
	}
	c["ingresses"][0].Object["spec"].(map[string]any)["secretName"] = "tls"
	needy := func(texts []string) bool { return holds("needs tls")(texts) && !holds("there")(texts) }
	s := newIsolation(nil, nil)
	settleInputs(t, s, c.snapshot(), needy)
	c["secrets"] = nil
	if _, ok := settleInputs(t, s, c.snapshot(), needy); !ok {
		t.Error("one owner's deletion stops everyone")
	}
	if diff := cmp.Diff([]string{"other=v1"}, texts(s.accepted)); diff != "" {
		t.Errorf("accepted (-want +got):\n%s", diff)
	}
}

func TestARejectedInputIsTriedAgainWhenItsConflictEnds(t *testing.T) {
	both := func(texts []string) bool { return holds("first")(texts) && holds("second")(texts) }
	c := cluster{"ingresses": {object("Ingress", "a", "one", "first", 1)}}
	s := newIsolation(nil, nil)
	settleInputs(t, s, c.snapshot(), both)
	c["ingresses"] = append(c["ingresses"], object("Ingress", "b", "two", "second", 2))
	settleInputs(t, s, c.snapshot(), both)
	if diff := cmp.Diff([]string{"ingresses b/two"}, rejectedNames(s)); diff != "" {
		t.Errorf("held back (-want +got):\n%s", diff)
	}
	c["ingresses"] = c["ingresses"][1:]
	now := time.Unix(0, 0)
	s.accept(s.next(c.snapshot(), now), false)
	pause := s.revisitPause(now)
	if pause <= 0 || pause > 2*firstRevisit {
		t.Fatalf("it is tried again after %s", pause)
	}
	try := s.next(c.snapshot(), now.Add(pause))
	if diff := cmp.Diff([]string{"two=second"}, texts(try.inputs)); diff != "" {
		t.Errorf("tried (-want +got):\n%s", diff)
	}
}

func TestACriticalDocumentIsNeverLeftOut(t *testing.T) {
	list := object(render.KindDocument, "", "list", "bad", 1)
	list.Object["critical"] = true
	c := cluster{render.DocumentResource: {list}, "ingresses": {object("Ingress", "a", "one", "v1", 2)}}
	s := newIsolation(nil, nil)
	if _, ok := settleInputs(t, s, c.snapshot(), holds("bad")); ok {
		t.Errorf("rendered %v without it", texts(s.accepted))
	}
	good := list.DeepCopy()
	good.SetResourceVersion("5")
	good.Object["spec"] = map[string]any{"text": "good"}
	c[render.DocumentResource][0] = good
	settleInputs(t, s, c.snapshot(), holds("bad"))
	list.SetResourceVersion("6")
	c[render.DocumentResource][0] = list
	if _, ok := settleInputs(t, s, c.snapshot(), holds("bad")); !ok || !holds("list=good")(texts(s.accepted)) {
		t.Errorf("its accepted content is not kept: %v", texts(s.accepted))
	}
}

var isolationSeeds = flag.Uint64("isolation.seeds", 300, "random histories of refused inputs to try")

// TestRandomFaultsHarmOnlyTheirOwners: whatever is refused, alone or in pairs, all
// that can be accepted is, and one fault costs no more than the bounded attempts.
func TestRandomFaultsHarmOnlyTheirOwners(t *testing.T) {
	for seed := range *isolationSeeds {
		rng := rand.New(rand.NewPCG(seed, 1))
		s, c := newIsolation(nil, nil), cluster{"ingresses": nil}
		version, most := 0, 30
		if seed%8 == 0 {
			most = 200 // for the bound on attempts; faults meet more often among few
		}
		for range 1 + rng.IntN(most) {
			version++
			c["ingresses"] = append(c["ingresses"], object("Ingress", fmt.Sprint("ns", version%7), fmt.Sprint("i", version), "v", version))
		}
		pair := func(texts []string) bool { return holds("left")(texts) && holds("right")(texts) }
		refused := func(texts []string) bool { return holds("bad")(texts) || pair(texts) }
		settleInputs(t, s, c.snapshot(), refused)
		for range 1 + rng.IntN(4) {
			faults, changes := rng.IntN(4), 1+rng.IntN(len(c["ingresses"]))
			for n := range changes {
				version++
				text := fmt.Sprint("v", version)
				if n < faults {
					text = []string{"bad", "bad", "left", "right"}[rng.IntN(4)]
				}
				at := rng.IntN(len(c["ingresses"]))
				old := c["ingresses"][at]
				c["ingresses"][at] = object("Ingress", old.GetNamespace(), old.GetName(), text, version)
			}
			newest := c.snapshot()
			attempts, ok := settleInputs(t, s, newest, refused)
			if !ok {
				t.Fatalf("seed %d: the template was blamed", seed)
			}
			if bound := (faults + 1) * (2*bits.Len(uint(changes)) + spareChecks); attempts > bound {
				t.Errorf("seed %d: %d attempts for %d faults in %d changes, the bound is %d", seed, attempts, faults, changes, bound)
			}
			revisitAll(s, newest, refused)
			for _, d := range newest.Diff(s.accepted) {
				with := newest.With(nil)
				for _, other := range newest.Diff(s.accepted) {
					if other.Key != d.Key {
						with = with.With(map[render.ObjectKey]*unstructured.Unstructured{other.Key: other.Old})
					}
				}
				if !refused(texts(with)) {
					t.Fatalf("seed %d: %s is held back and would be accepted", seed, nameOf(d.Key))
				}
			}
		}
	}
}

func TestHeldBackInputsAreReadBackFromTheCondition(t *testing.T) {
	held := []*rejection{
		{key: render.ObjectKey{Resource: "ingresses", Namespace: "a", Name: "web.example.org"}, cause: "line 3. Not a word; really"},
		{key: render.ObjectKey{Resource: render.DocumentResource, Name: "list"}}, {key: render.ObjectKey{Resource: "classes", Name: "x"}},
	}
	want := []render.ObjectKey{held[0].key, held[1].key, held[2].key}
	if diff := cmp.Diff(want, heldIn(describeHeld(held))); diff != "" {
		t.Errorf("read back (-want +got):\n%s", diff)
	}
	for len(held) < 1000 {
		held = append(held, held[0])
	}
	if got := describeHeld(held); len(got) > maxNamesBytes+200 || !strings.Contains(got, " more. ") {
		t.Errorf("a message of %d bytes: %.80s", len(got), got)
	}
}
