package fakeapi

import "strings"

func watchSteps() []Step {
	watch := func(name, query string) Step { return get(name, outputs+"?watch=1&timeoutSeconds=20&"+query) }
	w := outputs + "/watched"
	return []Step{
		post("the watched output is created", outputs, cfgBody(`"name":"watched","labels":{"seen":"yes"}`, someSpec)).saved("w"),
		patch("the watched output's spec changes", w, mergeType, `{"spec":{"content":"one"}}`),
		patch("the watched output's status changes", w+"/status", mergeType, `{"status":{"auxiliaryFiles":{"setID":"s"}}}`),
		patch("the watched output stops matching the selector", w, mergeType, `{"metadata":{"labels":{"seen":"no"}}}`),
		patch("the watched output matches the selector again", w, mergeType, `{"metadata":{"labels":{"seen":"yes"}}}`),
		remove("the watched output is deleted", w, ""),
		watch("a watch resumes from a version in order", "resourceVersion={w.rv}").events(5),
		watch("a watch with a selector sees objects enter and leave it", "resourceVersion={w.rv}&labelSelector=seen%3Dyes").events(5),
		watch("a watch of one name sees its changes only", "resourceVersion={w.rv}&fieldSelector=metadata.name%3Dwatched").events(5),
		watch("a watch without a version starts with the current objects", "fieldSelector=metadata.name%3Da").events(1),
		watch("a watch from version 0 starts with the current objects", "resourceVersion=0&fieldSelector=metadata.name%3Da").events(1),
		watch("a streamed list ends with a bookmark", "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&labelSelector=tier%3Dtwo").events(2),
		watch("an empty streamed list sends only a bookmark", "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&labelSelector=tier%3Dnone").events(1),
		watch("a streamed list requires resourceVersionMatch", "sendInitialEvents=true&allowWatchBookmarks=true"),
		watch("an old version has expired", "resourceVersion=1").events(1),
		watch("a watch with an unknown field selector is rejected", "fieldSelector=spec.path%3Dx"),
		watch("a watch with an invalid resourceVersion is rejected", "resourceVersion=x").statusOnly(),
		get("a streamed list of Leases ends with a bookmark", leases+"?watch=true&timeoutSeconds=20&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true").events(2),
	}
}

func ownerSteps() []Step {
	owned := func(name, owners string) string {
		return cfgBody(`"name":"`+name+`","ownerReferences":[`+owners+`]`, someSpec)
	}
	owner := `{"apiVersion":"haproxy-haptic.org/v1alpha1","kind":"HAProxyCfg","name":"owner","uid":"{owner.uid}","controller":true}`
	other := strings.Replace(strings.Replace(owner, `,"controller":true`, "", 1), "owner", "a", 2)
	other = strings.Replace(other, `"name":"a"`, `"name":"a"`, 1)
	return []Step{
		post("an owner is created", outputs, cfgBody(`"name":"owner"`, someSpec)).saved("owner"),
		post("a dependent is created", outputs, owned("owned", owner)),
		post("a dependent of another kind is created", leases, leaseBody(`"name":"owned","ownerReferences":[`+owner+`]`, "")),
		post("a dependent with two owners is created", outputs, owned("shared", owner+","+other)),
		post("two controllers are rejected", outputs, owned("torn", owner+","+strings.Replace(other, `"uid"`, `"controller":true,"uid"`, 1))),
		post("an owner without a UID is rejected", outputs, owned("loose", `{"apiVersion":"v1","kind":"Pod","name":"p"}`)),
		remove("the owner is deleted", outputs+"/owner", ""),
		get("the dependent is garbage collected", outputs+"/owned").until(404),
		get("the dependent of another kind is garbage collected", leases+"/owned").until(404),
		get("a dependent with a remaining owner is kept", outputs+"/shared").without("ownerReferences", "managedFields", "resourceVersion"),
	}
}
