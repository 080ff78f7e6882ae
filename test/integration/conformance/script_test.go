//go:build integration

package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// step is one check of the script. Its run function sends requests and returns a summary of the
// response that is comparable between servers.
type step struct {
	name string
	run  func(s *session) string
	// writes is set if the step changes objects. Such a step runs alone, and later steps see its
	// changes. The steps between two writing steps run concurrently, because each watch lasts
	// until its timeout.
	writes bool
}

// writeStep returns a step that changes objects.
func writeStep(name string, run func(s *session) string) step {
	return step{name: name, run: run, writes: true}
}

// readStep returns a step that changes nothing.
func readStep(name string, run func(s *session) string) step {
	return step{name: name, run: run}
}

func script() []step {
	return slices.Concat(listSteps(), watchSteps(), streamSteps(), formatSteps(), verbSteps())
}

func listSteps() []step {
	list := func(pairs ...string) func(s *session) string {
		return func(s *session) string { return s.list("?" + query(pairs...)) }
	}
	return []step{
		readStep("empty list", list()),
		writeStep("list is sorted regardless of creation order", func(s *session) string {
			s.put("c", "1")
			s.put("a", "1")
			s.put("b", "2")
			return s.list("")
		}),
		readStep("list by label", list("labelSelector", "value=1")),
		readStep("list by set-based label selector", list("labelSelector", "value in (2,3)")),
		readStep("list by name", list("fieldSelector", "metadata.name=b")),
		readStep("list by namespace field", list("fieldSelector", "metadata.namespace=elsewhere")),
		readStep("list by negated name", list("fieldSelector", "metadata.name!=b")),
		readStep("list by unknown field", list("fieldSelector", "status.unknown=x")),
		readStep("list by malformed label selector", list("labelSelector", "value in (")),
		readStep("list by malformed field selector", list("fieldSelector", "metadata.name")),
		readStep("list in an empty namespace", func(s *session) string {
			return s.describe(s.get(s.root()+"/namespaces/default-"+"none/"+s.resource, ""))
		}),
		readStep("list at version 0", list("resourceVersion", "0")),
		readStep("list exactly at version 0", list("resourceVersion", "0", "resourceVersionMatch", "Exact")),
		readStep("list at the current version", func(s *session) string { return s.list("?" + query("resourceVersion", s.version())) }),
		readStep("list exactly at the current version", func(s *session) string {
			return s.list("?" + query("resourceVersion", s.version(), "resourceVersionMatch", "Exact"))
		}),
		writeStep("list not older than an earlier version", func(s *session) string {
			earlier := s.version()
			s.put("a", "2")
			return s.list("?" + query("resourceVersion", earlier, "resourceVersionMatch", "NotOlderThan"))
		}),
		writeStep("list exactly at an earlier version", func(s *session) string {
			earlier := s.version()
			s.put("a", "1")
			return s.list("?" + query("resourceVersion", earlier, "resourceVersionMatch", "Exact"))
		}),
		readStep("list at version 1, which was never issued", list("resourceVersion", "1")),
		readStep("list exactly at the initial version", func(s *session) string {
			return s.list("?" + query("resourceVersion", s.initialVersion, "resourceVersionMatch", "Exact"))
		}),
		readStep("list at a future version", list("resourceVersion", future)),
		readStep("list at a malformed version", list("resourceVersion", "abc")),
		readStep("list with resourceVersionMatch but no resourceVersion", list("resourceVersionMatch", "NotOlderThan")),
		readStep("list with sendInitialEvents", list("sendInitialEvents", "true")),
		readStep("list with a limit", list("limit", "1")),
		readStep("list with a malformed continue token", list("continue", "abc")),
	}
}

func watchSteps() []step {
	return []step{
		writeStep("watch from a list's version", func(s *session) string {
			version := s.version()
			s.put("a", "3")
			s.delete("b")
			s.put("d", "1")
			s.put("a", "1")
			return s.watch(query("resourceVersion", version), "")
		}),
		writeStep("watch from an event's version", func(s *session) string {
			version := s.version()
			s.put("d", "2")
			s.put("d", "1")
			first := s.get(s.path()+"?watch=true&timeoutSeconds=3&resourceVersion="+version, "").body
			var e struct{ Object object }
			if err := json.Unmarshal([]byte(strings.Split(string(first), "\n")[0]), &e); err != nil {
				s.Error(err)
			}
			return s.watch(query("resourceVersion", e.Object.Metadata.ResourceVersion), "")
		}),
		// Do not watch from version 1: whether the Lease history reaches back that far depends on
		// how kube-apiserver started.
		readStep("watch from the initial version", func(s *session) string { return s.watch(query("resourceVersion", s.initialVersion), "") }),
		readStep("watch from a future version", func(s *session) string { return s.watch(query("resourceVersion", future), "") }),
		readStep("watch from a malformed version", func(s *session) string { return s.watch(query("resourceVersion", "abc"), "") }),
		readStep("legacy watch without a version", func(s *session) string { return s.watch("", "") }),
		readStep("legacy watch from version 0", func(s *session) string { return s.watch(query("resourceVersion", "0"), "") }),
		readStep("watch by name without a version", func(s *session) string { return s.watch(query("fieldSelector", "metadata.name=a"), "") }),
		readStep("deprecated /watch path for a collection", func(s *session) string {
			path := strings.Replace(s.path(), s.root(), s.root()+"/watch", 1)
			return s.events(s.get(path+"?timeoutSeconds=3", "").body)
		}),
		readStep("deprecated /watch path for one object", func(s *session) string {
			path := strings.Replace(s.path(), s.root(), s.root()+"/watch", 1)
			return s.events(s.get(path+"/a?timeoutSeconds=3", "").body)
		}),
		writeStep("watch objects that start and stop matching the selector", func(s *session) string {
			version := s.version()
			s.put("a", "2")
			s.put("c", "1") // unchanged, so no event
			s.put("e", "2")
			s.put("e", "1")
			s.delete("e")
			s.put("a", "1")
			return s.watch(query("resourceVersion", version, "labelSelector", "value=1"), "")
		}),
		readStep("watch by unknown field", func(s *session) string { return s.watch(query("fieldSelector", "status.unknown=x"), "") }),
	}
}

func streamSteps() []step {
	stream := func(more ...string) func(s *session) string {
		return func(s *session) string { return s.watch(streaming(more...), "") }
	}
	return []step{
		readStep("streaming list", stream()),
		readStep("empty streaming list", stream("labelSelector", "value=none")),
		readStep("streaming list by name", stream("fieldSelector", "metadata.name=a")),
		readStep("streaming list not older than the current version", func(s *session) string {
			return s.watch(streaming("resourceVersion", s.version()), "")
		}),
		readStep("streaming list as Table", func(s *session) string { return s.watch(streaming(), asTable) }),
		readStep("streaming list as metadata", func(s *session) string { return s.watch(streaming(), asMetadata) }),
		readStep("sendInitialEvents without bookmarks", func(s *session) string {
			return s.watch(query("sendInitialEvents", "true", "resourceVersionMatch", "NotOlderThan"), "")
		}),
		readStep("sendInitialEvents without resourceVersionMatch", func(s *session) string { return s.watch(query("sendInitialEvents", "true"), "") }),
		readStep("sendInitialEvents=false", func(s *session) string {
			return s.watch(query("sendInitialEvents", "false", "resourceVersionMatch", "NotOlderThan"), "")
		}),
		readStep("watch with resourceVersionMatch but no sendInitialEvents", func(s *session) string { return s.watch(query("resourceVersionMatch", "NotOlderThan"), "") }),
		readStep("streaming list at a future version", stream("resourceVersion", future)),
		readStep("streaming list at a malformed version", stream("resourceVersion", "abc")),
	}
}

func formatSteps() []step {
	as := func(path, accept string) func(s *session) string {
		return func(s *session) string { return s.describe(s.get(s.path()+path, accept)) }
	}
	steps := []step{
		readStep("list as Table", as("", asTable)),
		readStep("Table with includeObject=None", as("?includeObject=None", asTable)),
		readStep("Table with includeObject=Object", as("?includeObject=Object", asTable)),
		readStep("empty Table", as("?labelSelector=value%3Dnone", asTable)),
		readStep("get as Table", as("/a", asTable)),
		readStep("Table v1beta1", as("", strings.Replace(asTable, "v=v1", "v=v1beta1", 1))),
		readStep("Table of an unknown version", as("", strings.Replace(asTable, "v=v1", "v=v9", 1))),
		readStep("get as metadata", as("/a", asMetadata)),
		readStep("list as metadata", as("", asMetadataList)),
		readStep("get as metadata list", as("/a", asMetadataList)),
	}
	for _, accept := range []string{
		"", "*/*", "application/json", "application/yaml", protobuf, protobuf + ",application/json", "application/json;q=0.5,application/yaml",
		protobuf + ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json",
		// The Accept header of client-go's metadata client.
		protobuf + ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io," + asMetadataList + ",application/json", asTable + ",application/json", "nonsense", "text/html",
	} {
		for _, path := range []string{"", "/a", "?watch=true&timeoutSeconds=1"} {
			steps = append(steps, readStep(fmt.Sprintf("GET ITEMS%s with Accept %q", path, accept), func(s *session) string {
				a := s.get(s.path()+path, accept)
				return fmt.Sprintf("%d %s", a.code, strings.Split(a.contentType, ";")[0])
			}))
		}
	}
	return steps
}

func verbSteps() []step {
	send := func(method, path, body string) func(s *session) string {
		return func(s *session) string {
			a, err := s.do(s.ctx, method, s.path()+path, "", []byte(body))
			if err != nil {
				s.Error(err)
			}
			return s.describe(a)
		}
	}
	return []step{
		readStep("get", send(http.MethodGet, "/a", "")),
		readStep("get at version 0", send(http.MethodGet, "/a?resourceVersion=0", "")),
		readStep("get at a future version", send(http.MethodGet, "/a?resourceVersion="+future, "")),
		readStep("get at a malformed version", send(http.MethodGet, "/a?resourceVersion=abc", "")),
		readStep("get ignores the watch parameter", send(http.MethodGet, "/a?watch=1", "")),
		readStep("get of a missing object, with error details", func(s *session) string {
			a := s.get(s.path()+"/none", "")
			var l responseBody
			if err := json.Unmarshal(a.body, &l); err != nil {
				s.Error(err)
			}
			return s.normalize(fmt.Sprintf("%d %s %v", a.code, l.Reason, l.Details))
		}),
		readStep("get of an unknown subresource", send(http.MethodGet, "/a/none", "")),
		readStep("create", send(http.MethodPost, "", "{}")),
		readStep("replace", send(http.MethodPut, "/none", "{}")),
		readStep("patch", send(http.MethodPatch, "/none", "{}")),
		readStep("delete", send(http.MethodDelete, "/none", "")),
		readStep("deletecollection that matches nothing", send(http.MethodDelete, "?labelSelector=value%3Dnone", "")),
		readStep("verbs in discovery", func(s *session) string {
			var found struct {
				Resources []struct {
					Name, Kind string
					Namespaced bool
					Verbs      []string
				}
			}
			if err := json.Unmarshal(s.get(s.root(), "").body, &found); err != nil {
				s.Error(err)
			}
			for _, r := range found.Resources {
				if r.Name == s.resource {
					return s.normalize(fmt.Sprintf("%s namespaced:%v %v", r.Kind, r.Namespaced, r.Verbs))
				}
			}
			return "not in discovery"
		}),
	}
}
