package fakeapi

import (
	"fmt"
	"net/http"
	"strings"
)

// Media types of patches.
const (
	mergeType     = "application/merge-patch+json"
	jsonPatchType = "application/json-patch+json"
	strategicType = "application/strategic-merge-patch+json"
	applyType     = "application/apply-patch+yaml"
)

const (
	hapticGroup = "/apis/haproxy-haptic.org/v1alpha1/namespaces/{ns}/"
	outputs     = hapticGroup + "haproxycfgs"
	mapFiles    = hapticGroup + "haproxymapfiles"
	templates   = hapticGroup + "haproxytemplateconfigs"
	leases      = "/apis/coordination.k8s.io/v1/namespaces/{ns}/leases"
	core        = "/api/v1/namespaces/{ns}/"
)

// Script returns the requests to which the fake must respond like kube-apiserver.
func Script() []Step {
	return concatSteps(
		discoverySteps(), createSteps(), updateSteps(), statusSteps(), patchSteps(), applySteps(), deleteSteps(),
		leaseSteps(), coreSteps(), podSteps(), limitSteps(), listSteps(), watchSteps(), ownerSteps(),
	)
}

func concatSteps(parts ...[]Step) []Step {
	var all []Step
	for _, part := range parts {
		all = append(all, part...)
	}
	return all
}

// cfgBody returns the JSON of a HAProxyCfg with the given metadata fields and additional top-level
// fields.
func cfgBody(metadata, more string) string {
	return fmt.Sprintf(`{"apiVersion":"haproxy-haptic.org/v1alpha1","kind":"HAProxyCfg","metadata":{%s}%s}`, metadata, more)
}

const someSpec = `,"spec":{"path":"/etc/haproxy.cfg","content":"global","checksum":"0011"}`

func get(name, path string) Step { return Step{Name: name, Method: http.MethodGet, Path: path} }

func post(name, path, body string) Step {
	return Step{Name: name, Method: http.MethodPost, Path: path, Body: body}
}

func put(name, path, body string) Step {
	return Step{Name: name, Method: http.MethodPut, Path: path, Body: body}
}

func patch(name, path, mediaType, body string) Step {
	return Step{Name: name, Method: http.MethodPatch, Path: path, Type: mediaType, Body: body}
}

func remove(name, path, body string) Step {
	return Step{Name: name, Method: http.MethodDelete, Path: path, Body: body}
}

func (s Step) saved(name string) Step {
	s.Save = name
	return s
}

func (s Step) without(fields ...string) Step {
	s.Drop = append(s.Drop, fields...)
	return s
}

func (s Step) by(agent string) Step {
	s.Agent = agent
	return s
}

func (s Step) statusOnly() Step {
	s.OnlyStatus = true
	return s
}

func (s Step) events(n int) Step {
	s.Events = n
	return s
}

func (s Step) until(code int) Step {
	s.Until = code
	return s
}

func discoverySteps() []Step {
	return []Step{
		get("the group's resources are discovered", "/apis/haproxy-haptic.org/v1alpha1").without("storageVersionHash", "verbs"),
		// The controller reads only the root of each schema.
		get("the OpenAPI schemas of the CRDs are served", "/openapi/v3/apis/haproxy-haptic.org/v1alpha1").
			without("paths", "info", "description", "properties", "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"),
		get("an unknown group is not found", "/apis/unknown.example/v1"),
		get("an unknown resource of the CRD group is not found", hapticGroup+"haproxynothings"),
		get("an unknown resource of the core group is not found", core+"nothings"),
		get("an unknown subresource is not found", outputs+"/a/scale"),
	}
}

func createSteps() []Step {
	return []Step{
		post("an output is created", outputs, cfgBody(`"name":"a","labels":{"tier":"one"},"annotations":{"x":"1"}`, someSpec)).saved("a"),
		post("an output that exists is not created again", outputs, cfgBody(`"name":"a"`, someSpec)),
		post("a create with a resourceVersion is rejected", outputs, cfgBody(`"name":"versioned","resourceVersion":"7"`, someSpec)),
		post("another kind is rejected", outputs, strings.Replace(cfgBody(`"name":"k"`, someSpec), "HAProxyCfg", "HAProxyMapFile", 1)),
		post("a missing kind is rejected", outputs, `{"apiVersion":"haproxy-haptic.org/v1alpha1","metadata":{"name":"k"}}`),
		post("a missing apiVersion is rejected", outputs, `{"kind":"HAProxyCfg","metadata":{"name":"k"}}`),
		post("another apiVersion is rejected", outputs, strings.Replace(cfgBody(`"name":"k"`, someSpec), "v1alpha1", "v1beta7", 1)),
		post("malformed JSON is rejected", outputs, `{"kind":`).statusOnly(),
		post("a missing name is rejected", outputs, cfgBody(``, someSpec)),
		post("a bad name is rejected", outputs, cfgBody(`"name":"No_Name"`, someSpec)),
		post("a bad label is rejected", outputs, cfgBody(`"name":"k","labels":{"-":"x"}`, someSpec)),
		post("another namespace is rejected", outputs, cfgBody(`"name":"k","namespace":"elsewhere"`, someSpec)),
		post("metadata of the wrong type is rejected", outputs, cfgBody(`"name":"k","labels":7`, someSpec)).statusOnly(),
		post("a name is generated", outputs, cfgBody(`"generateName":"gen-"`, someSpec)).saved("gen"),
		post("a missing required field is rejected", outputs, cfgBody(`"name":"k"`, `,"spec":{"path":"/p"}`)),
		post("a field of the wrong type is rejected", outputs, cfgBody(`"name":"k"`, `,"spec":{"path":7,"content":"c","checksum":"s"}`)),
		post("unknown fields are pruned unless the schema preserves them", outputs,
			cfgBody(`"name":"pruned","unknown":1`, `,"spec":{"path":"/p","content":"c","checksum":"s","kept":{"a":[1,null]}},"unknown":{"a":1}`)).saved("pruned"),
		post("a status is dropped at creation", outputs, cfgBody(`"name":"stateless"`, someSpec+`,"status":{"deployedToPods":[{"podName":"p"}]}`)),
		post("the server sets the system fields", outputs,
			cfgBody(`"name":"system","uid":"mine","generation":9,"creationTimestamp":"2001-01-01T00:00:00Z","deletionTimestamp":"2001-01-01T00:00:00Z"`, someSpec)),
		post("defaults are filled in", templates, `{"apiVersion":"haproxy-haptic.org/v1alpha1","kind":"HAProxyTemplateConfig","metadata":{"name":"t"},
			"spec":{"controller":{"leaderElection":{}},"haproxyConfig":{"template":"x"},"podSelector":{"matchLabels":{"a":"b"}},"watchedResources":{}}}`).saved("t"),
		post("a CEL rule is enforced", mapFiles, `{"apiVersion":"haproxy-haptic.org/v1alpha1","kind":"HAProxyMapFile","metadata":{"name":"m"},
			"spec":{"path":"/m","mapName":"m","checksum":"s"}}`),
		post("a POST to an object's path does not overwrite it", outputs+"/a", cfgBody(`"name":"a"`, someSpec)),
		get("an output is read", outputs+"/a"),
		get("a missing output is not found", outputs+"/absent"),
	}
}

func updateSteps() []Step {
	one := outputs + "/a"
	two := `,"spec":{"path":"/etc/haproxy.cfg","content":"defaults","checksum":"0011"}`
	keep := `"name":"a","labels":{"tier":"one"},"annotations":{"x":"1"},"resourceVersion":`
	return []Step{
		put("an update without a version is rejected", one, cfgBody(`"name":"a"`, two)),
		put("an update with a foreign UID is rejected", one, cfgBody(`"name":"a","uid":"11111111-2222-4333-8444-555555555555","resourceVersion":"{a.rv}"`, two)),
		put("an update that changes nothing keeps the version", one, cfgBody(keep+`"{a.rv}"`, someSpec)),
		put("a change of spec raises the generation", one, cfgBody(keep+`"{a.rv}","uid":"{a.uid}"`, two)).saved("b"),
		put("a stale version conflicts", one, cfgBody(keep+`"{a.rv}"`, someSpec)),
		put("a non-numeric resourceVersion is rejected", one, cfgBody(keep+`"x1"`, someSpec)).statusOnly(),
		put("a change of metadata keeps the generation", one, cfgBody(`"name":"a","labels":{"tier":"two"},"resourceVersion":"{b.rv}"`, two)).saved("c").by("labeller"),
		put("an update cannot set generation or creationTimestamp", one, cfgBody(`"name":"a","labels":{"tier":"two"},"resourceVersion":"{c.rv}","generation":9,"creationTimestamp":"2001-01-01T00:00:00Z"`, two)).saved("c"),
		put("an update cannot set deletionTimestamp", one, cfgBody(`"name":"a","labels":{"tier":"two"},"resourceVersion":"{c.rv}","deletionTimestamp":"2001-01-01T00:00:00Z"`, two)),
		put("an update of the main resource ignores the status", one, cfgBody(`"name":"a","labels":{"tier":"two"},"resourceVersion":"{c.rv}"`, two+`,"status":{"deployedToPods":[{"podName":"p"}]}`)),
		put("another name is rejected", one, cfgBody(`"name":"other","resourceVersion":"{c.rv}"`, two)),
		put("an update without a name is rejected", one, cfgBody(`"resourceVersion":"{c.rv}"`, two)),
		put("another namespace is rejected in an update", one, cfgBody(`"name":"a","namespace":"elsewhere","resourceVersion":"{c.rv}"`, two)),
		put("an invalid update is rejected", one, cfgBody(`"name":"a","resourceVersion":"{c.rv}"`, `,"spec":{"path":"","content":"c","checksum":"s"}`)),
		put("a missing output cannot be updated", outputs+"/absent", cfgBody(`"name":"absent","resourceVersion":"{c.rv}"`, two)),
		put("a missing output cannot be updated without a version", outputs+"/absent", cfgBody(`"name":"absent"`, two)),
		put("an overlong field manager is rejected", one+"?fieldManager="+strings.Repeat("m", 129), cfgBody(`"name":"a","resourceVersion":"{c.rv}"`, two)),
	}
}

func statusSteps() []Step {
	path := outputs + "/a/status"
	status := `,"status":{"auxiliaryFiles":{"mapFiles":[{"kind":"HAProxyMapFile","name":"m"}]},"unknown":1}`
	return []Step{
		put("a status update changes only the status", path,
			cfgBody(`"name":"a","labels":{"tier":"three"},"resourceVersion":"{c.rv}"`, `,"spec":{"path":"/other","content":"x","checksum":"y"}`+status)).saved("d").by("publisher"),
		put("a stale status conflicts", path, cfgBody(`"name":"a","resourceVersion":"{c.rv}"`, someSpec+status)),
		put("a status without a version is rejected", path, cfgBody(`"name":"a"`, someSpec+status)),
		put("an invalid status is rejected", path, cfgBody(`"name":"a","resourceVersion":"{d.rv}"`, someSpec+`,"status":{"conditions":[{"type":"Ready"}]}`)),
		put("a duplicate list key is rejected", path, cfgBody(`"name":"a","resourceVersion":"{d.rv}"`, someSpec+`,"status":{"deployedToPods":[{"podName":"p","checksum":"a"},{"podName":"p","checksum":"b"}]}`)).statusOnly(),
		put("a missing output's status is not found", outputs+"/absent/status", cfgBody(`"name":"absent","resourceVersion":"{d.rv}"`, someSpec+status)),
		get("a status is read", path),
	}
}

func patchSteps() []Step {
	one := outputs + "/a"
	return []Step{
		patch("a merge patch changes the spec", one, mergeType, `{"spec":{"content":"patched"}}`).saved("e"),
		patch("a merge patch that changes nothing keeps the version", one, mergeType, `{"spec":{"content":"patched"}}`),
		patch("a merge patch with a stale version conflicts", one, mergeType, `{"metadata":{"resourceVersion":"{a.rv}"},"spec":{"content":"stale"}}`),
		patch("a merge patch with the current version succeeds", one, mergeType, `{"metadata":{"resourceVersion":"{e.rv}","annotations":{"x":null,"y":"2"}}}`).saved("f"),
		patch("a merge patch cannot change the UID", one, mergeType, `{"metadata":{"uid":"11111111-2222-4333-8444-555555555555"}}`),
		patch("a merge patch cannot rename", one, mergeType, `{"metadata":{"name":"other"}}`),
		patch("a merge patch of the status ignores the spec", one+"/status", mergeType, `{"spec":{"content":"no"},"status":{"auxiliaryFiles":{"setID":"s1"}}}`),
		patch("a malformed merge patch is rejected", one, mergeType, `{"spec":`).statusOnly(),
		patch("a merge patch is validated", one, mergeType, `{"spec":{"path":null}}`),
		patch("a JSON patch changes a field", one, jsonPatchType, `[{"op":"test","path":"/spec/content","value":"patched"},{"op":"replace","path":"/spec/content","value":"json"}]`),
		patch("a JSON patch whose test fails changes nothing", one, jsonPatchType, `[{"op":"test","path":"/spec/content","value":"patched"},{"op":"remove","path":"/spec/content"}]`),
		patch("a strategic merge patch of a custom resource is unsupported", one, strategicType, `{"spec":{"content":"no"}}`),
		patch("an unknown patch type is unsupported", one, "application/unknown", `{}`),
		patch("a missing output cannot be patched", outputs+"/absent", mergeType, `{"spec":{"content":"no"}}`),
		patch("force is rejected for a merge patch", one+"?force=true", mergeType, `{"spec":{"content":"no"}}`),
	}
}
