//go:build integration

package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Media types for the Accept header, and a resourceVersion that no server has reached.
const (
	asTable        = "application/json;as=Table;v=v1;g=meta.k8s.io"
	asMetadata     = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
	asMetadataList = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
	protobuf       = "application/vnd.kubernetes.protobuf"
	future         = "9000000000000000000"
)

// session is one run of the script against one subject. Its methods are called from several
// goroutines, so they use Error instead of Fatal.
type session struct {
	*testing.T
	*subject
	ctx context.Context
	// initialVersion is the list's resourceVersion before the first write.
	initialVersion string
}

func (s *session) put(name, value string) {
	s.Helper()
	if err := s.write(s.ctx, name, value); err != nil {
		s.Errorf("%s: writing %s: %v", s.name, name, err)
	}
}

func (s *session) delete(name string) {
	s.Helper()
	if err := s.remove(s.ctx, name); err != nil {
		s.Errorf("%s: deleting %s: %v", s.name, name, err)
	}
}

func (s *session) get(path, accept string) httpResult {
	s.Helper()
	a, err := s.do(s.ctx, http.MethodGet, path, accept, nil)
	if err != nil {
		s.Errorf("%s: GET %s: %v", s.name, path, err)
	}
	return a
}

// responseBody holds the fields of a list, Table or Status that the script inspects.
type responseBody struct {
	Kind     string            `json:"kind"`
	Code     int               `json:"code"`
	Reason   string            `json:"reason"`
	Details  map[string]any    `json:"details"`
	Metadata map[string]any    `json:"metadata"`
	Items    []json.RawMessage `json:"items"`
	Rows     []struct {
		Object json.RawMessage `json:"object"`
	} `json:"rows"`
	ColumnDefinitions []json.RawMessage `json:"columnDefinitions"`
}

type object struct {
	Kind     string `json:"kind"`
	Metadata struct {
		Name            string            `json:"name"`
		ResourceVersion string            `json:"resourceVersion"`
		Labels          map[string]string `json:"labels"`
		Annotations     map[string]string `json:"annotations"`
	} `json:"metadata"`
}

func (o *object) String() string { return o.Metadata.Name + "=" + o.Metadata.Labels[valueLabel] }

// normalize replaces the subject's kind, resource and group with placeholders.
func (s *session) normalize(text string) string {
	return strings.NewReplacer(s.kind, "KIND", s.resource, "RESOURCE", strings.Split(s.group, "/")[0], "GROUP").Replace(text)
}

// list sends a list request and summarizes the items or the error.
func (s *session) list(query string) string { return s.describe(s.get(s.path()+query, "")) }

func (s *session) describe(a httpResult) string {
	var l responseBody
	if err := json.Unmarshal(a.body, &l); err != nil {
		return fmt.Sprintf("%d %s", a.code, strings.Split(a.contentType, ";")[0])
	}
	if l.Kind == "Status" {
		return fmt.Sprintf("%d %s", a.code, l.Reason)
	}
	text := fmt.Sprintf("%d %s", a.code, s.normalize(l.Kind))
	if l.Items != nil {
		text += fmt.Sprintf(" %s", names(l.Items))
	}
	if l.Kind == "Table" {
		var objects []json.RawMessage
		for _, row := range l.Rows {
			objects = append(objects, row.Object)
		}
		// Unlike a list, the table of checkpoints is sorted like a history.
		rows := slices.Sorted(slices.Values(names(objects)))
		text += fmt.Sprintf(" columns:%v rows:%d %s", len(l.ColumnDefinitions) > 0, len(l.Rows), rows)
	}
	if l.Metadata["continue"] != nil {
		text += " continued"
	}
	if version, ok := l.Metadata["resourceVersion"].(string); !ok || !validVersion(version) {
		text += " without a version"
	}
	return text
}

func names(items []json.RawMessage) []string {
	found := []string{}
	for _, item := range items {
		var o object
		_ = json.Unmarshal(item, &o)
		found = append(found, o.String())
	}
	return found
}

func validVersion(version string) bool {
	n, err := strconv.ParseUint(version, 10, 64)
	return err == nil && n > 0
}

// version returns the current resourceVersion of the list.
func (s *session) version() string {
	s.Helper()
	var l responseBody
	if err := json.Unmarshal(s.get(s.path(), "").body, &l); err != nil {
		s.Error(err)
	}
	version, _ := l.Metadata["resourceVersion"].(string)
	return version
}

// watch summarizes all events of a watch with a three-second timeout.
func (s *session) watch(query, accept string) string {
	s.Helper()
	a := s.get(s.path()+"?watch=true&timeoutSeconds=3&"+query, accept)
	if a.code != http.StatusOK {
		return s.describe(a)
	}
	return s.events(a.body)
}

func (s *session) events(stream []byte) string {
	var found []string
	last := uint64(0)
	for _, line := range bytes.Split(bytes.TrimSpace(stream), []byte("\n")) {
		if len(line) == 0 {
			continue
		}
		var e struct {
			Type   string          `json:"type"`
			Object json.RawMessage `json:"object"`
		}
		if err := json.Unmarshal(line, &e); err != nil {
			s.Errorf("%s: event %q: %v", s.name, line, err)
			continue
		}
		var o object
		var l responseBody
		_ = json.Unmarshal(e.Object, &o)
		_ = json.Unmarshal(e.Object, &l)
		text := e.Type
		switch {
		case e.Type == "ERROR":
			text += fmt.Sprintf(" %d %s", l.Code, l.Reason)
		case l.Kind == "Table":
			text += fmt.Sprintf(" Table columns:%v", len(l.ColumnDefinitions) > 0)
			if len(l.Rows) == 1 {
				_ = json.Unmarshal(l.Rows[0].Object, &o)
			}
			fallthrough
		default:
			if e.Type != "BOOKMARK" {
				text += " " + o.String()
			} else if o.Metadata.Annotations["k8s.io/initial-events-end"] == "true" {
				text += " of " + s.normalize(o.Kind) + ", end of initial events"
			} else {
				continue // servers may send other bookmarks at any time
			}
		}
		// Skip ADDED events, because initial events carry each object's own resourceVersion, in
		// any order.
		if version, _ := strconv.ParseUint(o.Metadata.ResourceVersion, 10, 64); e.Type != "ADDED" && e.Type != "ERROR" {
			if version <= last {
				text += " with a non-increasing resourceVersion"
			}
			last = version
		}
		found = append(found, text)
	}
	return strings.Join(found, "; ")
}

func query(pairs ...string) string {
	values := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		values.Set(pairs[i], pairs[i+1])
	}
	return values.Encode()
}

// streaming returns the query string of a streaming list, with additional key-value pairs.
func streaming(more ...string) string {
	return query(append([]string{"sendInitialEvents", "true", "resourceVersionMatch", "NotOlderThan", "allowWatchBookmarks", "true"}, more...)...)
}
