package fakeapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

func (r *runner) result(step Step, code int, responseBody []byte) Result {
	result := Result{Step: step.Name, Code: code}
	var body any
	if err := json.Unmarshal(responseBody, &body); err != nil {
		result.Text = string(responseBody)
		return result
	}
	if tree, ok := body.(map[string]any); ok {
		result.Reason, _ = tree["reason"].(string)
		r.save(step.Save, tree)
	}
	r.assignAliases(body)
	if !step.OnlyStatus {
		result.Body = r.normalize(body, "", step.Drop)
	}
	return result
}

func (r *runner) save(name string, tree map[string]any) {
	metadata, _ := tree["metadata"].(map[string]any)
	// An error response has no UID, and there is nothing to save.
	if name == "" || metadata["uid"] == nil {
		return
	}
	r.saved[name+".uid"], _ = metadata["uid"].(string)
	r.saved[name+".rv"], _ = metadata["resourceVersion"].(string)
	r.saved[name], _ = metadata["name"].(string)
}

// assignAliases assigns a sequential alias, such as "uid-1", to each new UID and object
// resourceVersion in a response.
func (r *runner) assignAliases(value any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			r.assignAliases(item)
		}
	case map[string]any:
		for _, key := range sortedKeys(v) {
			text, _ := v[key].(string)
			if key == "uid" && text != "" {
				assignAlias(r.uids, text, "uid")
			}
			if _, object := v["uid"].(string); object && key == "resourceVersion" {
				assignAlias(r.versions, text, "rv")
			}
			r.assignAliases(v[key])
		}
	}
}

func assignAlias(aliases map[string]string, value, word string) {
	if _, ok := aliases[value]; !ok {
		aliases[value] = fmt.Sprintf("%s-%d", word, len(aliases)+1)
	}
}

func sortedKeys(m map[string]any) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// timeFields are the fields that hold timestamps from the server's clock.
var timeFields = []string{"creationTimestamp", "deletionTimestamp", "time"}

// normalize replaces the values that differ between runs, and removes the fields in drop.
func (r *runner) normalize(value any, key string, drop []string) any {
	switch v := value.(type) {
	case []any:
		list := make([]any, 0, len(v))
		for _, item := range v {
			list = append(list, r.normalize(item, key, drop))
		}
		return list
	case map[string]any:
		tree := map[string]any{}
		for k, item := range v {
			if !slices.Contains(drop, k) {
				tree[r.normalizeText(k)] = r.normalize(item, k, drop)
			}
		}
		sortUnordered(tree)
		return tree
	case string:
		switch {
		case slices.Contains(timeFields, key) && v != "":
			return "a time"
		case key == "resourceVersion" && v != "":
			if known, ok := r.versions[v]; ok {
				return known
			}
			return "a version"
		}
		return r.normalizeText(v)
	}
	return value
}

// sortUnordered sorts two lists whose order is not deterministic: managedFields, which the server
// sorts by timestamps in whole seconds, and the resources in discovery.
func sortUnordered(tree map[string]any) {
	for _, field := range []string{"managedFields", "resources"} {
		items, _ := tree[field].([]any)
		slices.SortFunc(items, func(a, b any) int { return bytes.Compare(mustEncode(a), mustEncode(b)) })
	}
}

var (
	uidText     = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
	versionText = regexp.MustCompile(`\b\d+\b`)
	generated   = regexp.MustCompile(`\bgen-[a-z0-9]{5}\b`)
	versionArea = regexp.MustCompile(`(?i)resource ?version|message larger|current:`)
)

func (r *runner) normalizeText(text string) string {
	text = strings.ReplaceAll(text, r.namespace, "{ns}")
	text = generated.ReplaceAllString(text, "gen-xxxxx")
	text = uidText.ReplaceAllStringFunc(text, func(uid string) string {
		if known, ok := r.uids[uid]; ok {
			return known
		}
		return uid
	})
	if !versionArea.MatchString(text) {
		return text
	}
	return versionText.ReplaceAllStringFunc(text, func(version string) string {
		if known, ok := r.versions[version]; ok {
			return known
		}
		if len(version) > 2 {
			return "N"
		}
		return version
	})
}
