package fakeapi

import (
	"fmt"
	"strings"
)

// podEntryPatch returns an apply patch with one pod entry.
func podEntryPatch(pod, checksum string) string {
	return cfgBody(`"name":"a"`, fmt.Sprintf(`,"status":{"deployedToPods":[{"podName":%q,"checksum":%q}]}`, pod, checksum))
}

func applySteps() []Step {
	status := outputs + "/a/status?fieldManager="
	steps := []Step{
		patch("an apply without a field manager is rejected", outputs+"/a/status", applyType, podEntryPatch("p1", "c1")),
		patch("a pod's entry is applied", status+"pod-1", applyType, podEntryPatch("p1", "c1")).saved("g"),
		patch("an apply that changes nothing keeps the version", status+"pod-1", applyType, podEntryPatch("p1", "c1")),
		patch("a second pod's entry is added", status+"pod-2", applyType, podEntryPatch("p2", "c1")),
		patch("another manager's value conflicts", status+"pod-2", applyType, podEntryPatch("p1", "c2")),
		patch("managers share ownership of an equal value", status+"pod-3", applyType, podEntryPatch("p1", "c1")),
		patch("force takes a value over", status+"pod-2&force=true", applyType, podEntryPatch("p1", "c2")),
		patch("an apply without the entry removes it", status+"pod-2", applyType, cfgBody(`"name":"a"`, "")),
		patch("an apply can be written in YAML", status+"pod-4", applyType,
			"apiVersion: haproxy-haptic.org/v1alpha1\nkind: HAProxyCfg\nmetadata:\n  name: a\nstatus:\n  deployedToPods:\n  - podName: p4\n    checksum: c4\n"),
		patch("malformed YAML is rejected", status+"pod-4", applyType, "a: [").statusOnly(),
		patch("an apply with another apiVersion is rejected", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c"), "v1alpha1", "v1beta7", 1)),
		patch("an apply of another kind is rejected", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c"), "HAProxyCfg", "HAProxyMapFile", 1)).statusOnly(),
		patch("an apply with another name is rejected", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c"), `"a"`, `"other"`, 1)),
		patch("an apply with the matching UID succeeds", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c5"), `"name"`, `"uid":"{a.uid}","name"`, 1)),
		// The status subresource ignores metadata, so the UID is not a precondition.
		patch("a status apply ignores the UID", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c6"), `"name"`, `"uid":"11111111-2222-4333-8444-555555555555","name"`, 1)),
		patch("an apply with a stale version conflicts", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c6"), `"name"`, `"resourceVersion":"{a.rv}","name"`, 1)),
		patch("an apply with managedFields is rejected", status+"pod-4", applyType, strings.Replace(podEntryPatch("p4", "c6"), `"name"`, `"managedFields":[{"manager":"x"}],"name"`, 1)),
		patch("an apply without the key of a list is rejected", status+"pod-4", applyType, cfgBody(`"name":"a"`, `,"status":{"deployedToPods":[{"checksum":"c"}]}`)).statusOnly(),
		patch("an applied entry is validated", status+"pod-4", applyType, cfgBody(`"name":"a"`, `,"status":{"deployedToPods":[{"podName":"p4","consecutiveErrors":-1}]}`)),
		patch("an apply of a missing output's status is not found", outputs+"/absent/status?fieldManager=pod-1", applyType, strings.Replace(podEntryPatch("p1", "c"), `"a"`, `"absent"`, 1)),
		patch("an apply creates a missing object", outputs+"/applied?fieldManager=maker", applyType, cfgBody(`"name":"applied"`, someSpec)),
		patch("an apply with a UID does not create", outputs+"/unmade?fieldManager=maker", applyType, cfgBody(`"name":"unmade","uid":"{a.uid}"`, someSpec)),
		patch("an apply conflicts with a value set by an update", outputs+"/a?fieldManager=maker", applyType, cfgBody(`"name":"a"`, someSpec)),
		patch("an apply of an object with a foreign UID is rejected", outputs+"/applied?fieldManager=maker", applyType, cfgBody(`"name":"applied","uid":"{a.uid}"`, someSpec)),
		patch("an apply keeps the fields of other managers", outputs+"/applied?fieldManager=other", applyType, cfgBody(`"name":"applied","labels":{"by":"other"}`, "")),
		patch("a patch takes ownership of an applied value", outputs+"/applied", mergeType, `{"spec":{"content":"taken"}}`).by("updater"),
	}
	// The server merges the oldest entries first and timestamps are whole seconds, so the manager
	// names must sort in the order of the writes.
	for i := range 12 {
		steps = append(steps, patch(fmt.Sprintf("updater %d of 12 leaves at most ten entries", i+1), outputs+"/applied", mergeType,
			fmt.Sprintf(`{"metadata":{"annotations":{"n%d":"x"}}}`, i)).by(fmt.Sprintf("updater-%02d", i)))
	}
	return append(steps, get("the entries of all appliers are read", outputs+"/a"))
}

func deleteSteps() []Step {
	one := outputs + "/mortal"
	options := func(preconditions string) string {
		return `{"kind":"DeleteOptions","apiVersion":"v1","preconditions":{` + preconditions + `}}`
	}
	held := `"name":"mortal","finalizers":["example.com/hold"]`
	return []Step{
		post("an output with a finalizer is created", outputs, cfgBody(held, someSpec)).saved("m"),
		remove("a deletion with a foreign UID conflicts", one, options(`"uid":"11111111-2222-4333-8444-555555555555"`)),
		remove("a deletion with a stale version conflicts", one, options(`"uid":"{m.uid}","resourceVersion":"{a.rv}"`)),
		remove("a deletion waits for the finalizer", one, options(`"uid":"{m.uid}","resourceVersion":"{m.rv}"`)).saved("n"),
		remove("a second deletion waits too", one, ""),
		put("an object that is being deleted can change", one, cfgBody(held+`,"labels":{"a":"b"},"resourceVersion":"{n.rv}"`, someSpec)).saved("n"),
		put("a finalizer cannot be added during deletion", one, cfgBody(`"name":"mortal","finalizers":["example.com/hold","example.com/late"],"resourceVersion":"{n.rv}"`, someSpec)),
		post("the name of a terminating object is still taken", outputs, cfgBody(`"name":"mortal"`, someSpec)),
		patch("removing the last finalizer deletes the object", one, mergeType, `{"metadata":{"finalizers":null}}`),
		get("a deleted output is not found", one),
		post("a name can be used again", outputs, cfgBody(`"name":"mortal"`, someSpec)).saved("o"),
		remove("a deletion with matching preconditions succeeds", one, options(`"uid":"{o.uid}","resourceVersion":"{o.rv}"`)),
		remove("a missing output cannot be deleted", one, ""),
		remove("malformed delete options are rejected", outputs+"/a", `{"kind":`).statusOnly(),
	}
}
