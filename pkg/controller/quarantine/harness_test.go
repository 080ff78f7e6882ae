package quarantine

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
)

// harness runs a Machine against a model of the cluster, the renderer and HAProxy.
//
// An object is named "namespace/name" and has a value of space-separated words:
//
//	bad           every template rejects it
//	unusable      the output is valid but ignores it
//	needs=NS/NAME it is rejected without that object
//	host=H        it conflicts with other objects that have the same host
//
// Objects whose name starts with "ep" are EndpointSlices. A template is also a list of words:
//
//	rejects=WORD  it rejects the objects that have that word
//	needs=NS/NAME it fails without that object
type harness struct {
	t       *testing.T
	machine *Machine
	now     time.Time

	objects  map[string]*Object
	version  int
	template string
	strict   bool
	override bool
	// haproxy holds rules in the same word syntax as a template. They apply to every template.
	haproxy string
	// room, if set, is the number of routes that fit. See checkRoom.
	room int
	// hint replaces the object that an error names.
	hint func(culprit Key) []Key

	// served is the last deployed output, and deploys counts outputs.
	served         map[string]string
	servedTemplate string
	record         Record
	deploys        int
	attempts       int
}

func newHarness(t *testing.T, objects ...string) *harness {
	h := &harness{t: t, machine: New(Record{}), now: time.Unix(1e9, 0), objects: map[string]*Object{}, template: "v1"}
	h.set(objects...)
	return h
}

// set creates or updates objects, each given as "namespace/name:value".
func (h *harness) set(objects ...string) {
	for _, spec := range objects {
		id, value, _ := strings.Cut(spec, ":")
		namespace, name, _ := strings.Cut(id, "/")
		h.version++
		o := &Object{Object: map[string]any{"kind": "Route", "value": value}}
		if strings.HasPrefix(name, "ep") {
			o.SetKind("EndpointSlice")
		}
		o.SetNamespace(namespace)
		o.SetName(name)
		o.SetResourceVersion(strconv.Itoa(h.version))
		o.SetUID(types.UID(strconv.Itoa(h.version)))
		o.SetCreationTimestamp(metav1.NewTime(time.Unix(int64(1e9+h.version), 0)))
		if old := h.objects[id]; old != nil {
			o.SetUID(old.GetUID())
			o.SetCreationTimestamp(old.GetCreationTimestamp())
		}
		h.objects[id] = o
	}
}

func (h *harness) restart() { h.machine = New(h.record) }

func (h *harness) inputs() Inputs {
	objects := render.Snapshot{"Route": {}, "EndpointSlice": {}}
	for _, o := range h.objects {
		objects[o.GetKind()] = render.Kind{Objects: append(objects[o.GetKind()].Objects, o)}
	}
	in := Inputs{Newest: Source{Template: h.template, Objects: objects}, Strict: h.strict, Override: h.override, Now: h.now}
	if good := h.machine.Template(); good != "" && good != h.template {
		in.LastKnownGood = &Source{Template: good, Objects: objects}
	}
	return in
}

// step makes one attempt. It returns false if the machine is idle.
func (h *harness) step() bool {
	attempt, ok := h.machine.Next(h.inputs())
	if !ok {
		return false
	}
	h.attempts++
	output, result := h.evaluate(attempt)
	if h.machine.Observe(result) != Deploy {
		return true
	}
	if result.Failure != nil {
		h.t.Fatalf("deployed an invalid output: %s", result.Failure.Message)
	}
	h.served, h.servedTemplate, h.record = output, attempt.Template, h.machine.Record()
	h.deploys++
	for i := range h.record.Quarantined {
		h.record.Quarantined[i].Rejected, h.record.Quarantined[i].Message = nil, "" // not stored
	}
	return true
}

// settle runs the machine until it is idle.
func (h *harness) settle() {
	h.t.Helper()
	for steps := 0; h.step(); steps++ {
		if steps > 5000 {
			h.t.Fatal("the machine never became idle")
		}
	}
}

// wait lets time pass, running the machine before and at every retry.
func (h *harness) wait(d time.Duration) {
	h.t.Helper()
	for end := h.now.Add(d); ; {
		h.settle()
		next, ok := h.machine.NextRetry()
		if !ok || next.After(end) {
			h.now = end
			return
		}
		h.now = next
	}
}

func (h *harness) evaluate(attempt Attempt) (map[string]string, Result) {
	output, keys := map[string]string{}, map[string]Key{}
	for resource, kind := range attempt.Objects {
		for _, o := range kind.Objects {
			id := o.GetNamespace() + "/" + o.GetName()
			if _, duplicate := output[id]; duplicate {
				h.t.Fatalf("the attempt contains %s twice", id)
			}
			output[id], keys[id] = o.Object["value"].(string), render.KeyOf(resource, o)
		}
	}
	fail := func(id, why string) (map[string]string, Result) {
		failure := &Failure{Reason: "Invalid", Message: id + " " + why}
		if key, ok := keys[id]; ok {
			if failure.Suspects = []Key{key}; h.hint != nil {
				failure.Suspects = h.hint(key)
			}
		}
		return nil, Result{Failure: failure}
	}
	lacks := func(word string) bool {
		needed, ok := strings.CutPrefix(word, "needs=")
		_, exists := output[needed]
		return ok && !exists
	}
	rules := strings.Fields(attempt.Template + " " + h.haproxy)
	if slices.ContainsFunc(rules, lacks) {
		return fail("template", "lacks an object")
	}
	hosts, result := map[string]string{}, Result{Unusable: map[Key]*Failure{}}
	for _, id := range slices.Sorted(maps.Keys(output)) {
		for word := range strings.FieldsSeq(output[id]) {
			switch {
			case word == "bad" || slices.Contains(rules, "rejects="+word) || lacks(word):
				return fail(id, "fails on "+word)
			case word == "unusable":
				result.Unusable[keys[id]] = &Failure{Reason: "Unusable"}
			case hosts[word] != "":
				return fail(hosts[word], "conflicts with "+id)
			case strings.HasPrefix(word, "host="):
				hosts[word] = id
			}
		}
	}
	for id := range h.served {
		if _, kept := output[id]; attempt.MustKeepRoutes && !kept {
			return fail("output", "would remove "+id)
		}
	}
	if h.room > 0 {
		h.checkRoom(attempt, output, &result)
	}
	return output, result
}

func (h *harness) wantServed(objects ...string) {
	h.t.Helper()
	var got []string
	for id, value := range h.served {
		got = append(got, id+":"+value)
	}
	if diff := cmp.Diff(objects, got, cmpopts.SortSlices(strings.Compare), cmpopts.EquateEmpty()); diff != "" {
		h.t.Errorf("served objects (-want +got):\n%s", diff)
	}
}

func (h *harness) wantQuarantined(ids ...string) {
	h.t.Helper()
	var got []string
	for _, e := range h.machine.Record().Quarantined {
		got = append(got, e.Key.Namespace+"/"+e.Key.Name)
	}
	if diff := cmp.Diff(ids, got, cmpopts.SortSlices(strings.Compare), cmpopts.EquateEmpty()); diff != "" {
		h.t.Errorf("quarantined objects (-want +got):\n%s", diff)
	}
}

func (h *harness) wantBlocked(want bool) {
	h.t.Helper()
	if blocked := h.machine.Status().Blocked; (blocked != nil) != want {
		h.t.Errorf("Blocked = %+v, want blocked: %t", blocked, want)
	}
}

// routes returns n objects with the given value, each in a namespace of its own.
func routes(prefix string, n int, value string) (objects []string) {
	for i := range n {
		objects = append(objects, fmt.Sprintf("%s%03d/route:%s", prefix, i, value))
	}
	return objects
}
