package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/controller/render"
)

// dependents finds, among some changed objects, those that depend on a missing one,
// with the one that each depends on. An object depends on what it names, and on
// what names it as its target, as policies do. Kinds are open, so names are found by
// their values: too many objects are held back rather than one that is left without
// its password.
func dependents(
	keys []render.ObjectKey, changes map[render.ObjectKey]render.Change, missing map[render.ObjectKey]*unstructured.Unstructured,
) map[render.ObjectKey]render.ObjectKey {
	words := map[string]bool{"service": true, "secret": true, "configmap": true, "ingressclass": true}
	byName := map[string][]render.ObjectKey{}
	targets := map[[2]string]render.ObjectKey{}
	for key, object := range missing {
		if key.Resource == render.DocumentResource {
			continue // a template says what it does without one
		}
		words[strings.ToLower(object.GetKind())] = true
		byName[key.Name] = append(byName[key.Name], key)
		byName[key.Namespace+"/"+key.Name] = append(byName[key.Namespace+"/"+key.Name], key)
		for _, name := range targetsOf(object) {
			targets[[2]string{key.Namespace, name}] = key
		}
	}
	found := map[render.ObjectKey]render.ObjectKey{}
	for _, key := range keys {
		if on, ok := targets[[2]string{key.Namespace, key.Name}]; ok {
			found[key] = on
			continue
		}
		walkNames(changes[key].New.Object, words, func(word, name string) {
			for _, other := range byName[name] {
				_, known := found[key]
				near := other.Namespace == key.Namespace || other.Namespace == "" || strings.Contains(name, "/")
				if !known && near && other != key && (word == "" || word == strings.ToLower(missing[other].GetKind())) {
					found[key] = other
				}
			}
		})
	}
	return found
}

// targetsOf are the names that a policy applies to.
func targetsOf(object *unstructured.Unstructured) (names []string) {
	single, _, _ := unstructured.NestedMap(object.Object, "spec", "targetRef")
	several, _, _ := unstructured.NestedSlice(object.Object, "spec", "targetRefs")
	for _, target := range append(several, single) {
		fields, _ := target.(map[string]any)
		if name, ok := fields["name"].(string); ok {
			names = append(names, name)
		}
	}
	return names
}

// walkNames calls visit with every text of an object that may be a name, and with
// the kind that the fields around it speak of, if any. Labels
// and targets of policies name nothing that the object depends on.
func walkNames(object map[string]any, words map[string]bool, visit func(word, name string)) {
	var walk func(value any, word string)
	walk = func(value any, word string) {
		switch v := value.(type) {
		case string:
			visit(word, v)
		case []any:
			for _, each := range v {
				walk(each, word)
			}
		case map[string]any:
			if kind, ok := v["kind"].(string); ok && words[strings.ToLower(kind)] {
				word = strings.ToLower(kind)
			}
			for field, each := range v {
				if field != "targetRef" && field != "targetRefs" {
					walk(each, wordIn(field, words, word))
				}
			}
		}
	}
	for field, value := range object {
		if field == "metadata" {
			metadata, _ := value.(map[string]any)
			value = metadata["annotations"]
		}
		if field != "kind" && field != "apiVersion" && field != "status" {
			walk(value, "")
		}
	}
}

// wordIn is the longest kind that a field's name holds, else that of the fields
// around it.
func wordIn(field string, words map[string]bool, around string) string {
	field = strings.ToLower(strings.ReplaceAll(field, "-", ""))
	longest := ""
	for word := range words {
		if len(word) > len(longest) && strings.Contains(field, word) {
			longest = word
		}
	}
	return cmp.Or(longest, around)
}

// leaveOut takes accepted objects for new ones that depend on a deleted object, if
// nothing but deletions can be why an attempt was refused.
func (s *isolation) leaveOut(a attempt, named []render.ObjectKey) bool {
	if !s.proven || len(a.deleted) == 0 {
		return false
	}
	all := map[render.ObjectKey]render.Change{}
	for _, c := range s.accepted.Diff(nil) {
		if a.deleted[c.Key] == nil {
			all[c.Key] = c
		}
	}
	out := map[render.ObjectKey]*unstructured.Unstructured{}
	for key := range dependents(slices.Collect(maps.Keys(all)), all, a.deleted) {
		out[key] = nil
	}
	for _, key := range named {
		if _, accepted := all[key]; accepted {
			out[key] = nil
		}
	}
	if len(out) == 0 {
		return false
	}
	s.accepted = s.accepted.With(out)
	s.suspects = append(s.suspects, slices.Collect(maps.Keys(out)))
	return true
}
