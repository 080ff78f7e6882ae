package checkpoint

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// maxDeltaJSONBytes limits the decompressed changes of a delta.
const maxDeltaJSONBytes = 256 << 10

// deltaDocument is the decoded form of ServerDelta.Servers.
type deltaDocument struct {
	// Base repeats ServerDelta.Base, so that a delta that names the wrong base can be distinguished
	// from other damage.
	Base OutputID `json:"base"`
	// Backends has the new server list of every backend whose servers changed.
	Backends map[string][]serverEdit `json:"backends"`
}

// serverEdit is one item of a backend's new server list: either a run of the base's servers, or
// one new server.
type serverEdit struct {
	// From is an index into the base's servers of this backend. If Count is positive, the item
	// stands for that many servers, starting at From.
	From  int `json:"from,omitempty"`
	Count int `json:"count,omitempty"`

	// Otherwise the item is a new server. If Keywords is true, it has the extra keywords of the
	// server at From. A delta cannot introduce keywords of its own.
	Name     string `json:"name,omitempty"`
	Address  string `json:"address,omitempty"`
	Port     int64  `json:"port,omitempty"`
	Weight   *int64 `json:"weight,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`
	Keywords bool   `json:"keywords,omitempty"`
}

func encodeChanges(document deltaDocument) (string, error) {
	raw, err := json.Marshal(document)
	if err != nil {
		return "", fmt.Errorf("encoding the server changes: %w", err)
	}
	if len(raw) > maxDeltaJSONBytes {
		return "", tooLarge(int64(len(raw)), maxDeltaJSONBytes)
	}
	packed := deflate(raw)
	if len(packed) > MaxDeltaBytes {
		return "", tooLarge(int64(len(packed)), MaxDeltaBytes)
	}
	return packed, nil
}

func decodeChanges(packed string) (*deltaDocument, error) {
	if len(packed) > MaxDeltaBytes {
		return nil, tooLarge(int64(len(packed)), MaxDeltaBytes)
	}
	raw, err := inflate(packed)
	if err != nil {
		return nil, err
	}
	document, unknown, err := plan.ReadJSON[deltaDocument](raw)
	if err == nil && unknown != "" {
		err = errors.New("it has an unknown field")
	}
	return document, err
}

// deflaters holds compressors, which are expensive to create. Deltas do not use the shared zstd
// encoder, because an endpoint change would then wait while a checkpoint is being compressed.
var deflaters = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.DefaultCompression) // it fails only for an invalid level
	return w
}}

// deflate compresses raw with DEFLATE and encodes it as base64.
func deflate(raw []byte) string {
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)
	var compressed bytes.Buffer
	w.Reset(&compressed)
	_, _ = w.Write(raw) // writing to a buffer cannot fail
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(compressed.Bytes())
}

// inflate reverses deflate. It stops after maxDeltaJSONBytes.
func inflate(packed string) ([]byte, error) {
	compressed, err := base64.StdEncoding.DecodeString(packed)
	if err != nil {
		return nil, fmt.Errorf("decoding base64: %w", err)
	}
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(compressed)), maxDeltaJSONBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("decompressing: %w", err)
	case len(raw) > maxDeltaJSONBytes:
		return nil, fmt.Errorf("its decompressed size is %w of %d bytes", ErrTooLarge, maxDeltaJSONBytes)
	}
	return raw, nil
}

// diffServers returns the new server lists of the backends that differ, and the number of servers
// that differ. ok is false if the artifacts, the backends or their other lines differ. The caller
// must compare the configuration and the plan.
func diffServers(base, next *Output) (changes map[string][]serverEdit, changed int32, ok bool) {
	sameArtifact := func(a, b Artifact) bool {
		return (a.Descriptor == b.Descriptor || a.normalized() == b.normalized()) && bytes.Equal(a.Content, b.Content)
	}
	sameText := func(a, b BackendText) bool {
		return slices.Equal(a.Body, b.Body) && slices.Equal(a.Comments, b.Comments)
	}
	sameArtifacts := sliceutil.Shared(base.Artifacts, next.Artifacts) || slices.EqualFunc(base.Artifacts, next.Artifacts, sameArtifact)
	if base.ConfigurationPath != next.ConfigurationPath || !sameArtifacts || len(base.Plan.Sections) != len(next.Plan.Sections) ||
		!maps.EqualFunc(base.Backends, next.Backends, sameText) {
		return nil, 0, false
	}
	changes = map[string][]serverEdit{}
	for i, section := range next.Plan.Sections {
		if section.Kind == plan.SectionBackend && section != base.Plan.Sections[i] {
			edits, n := diffBackend(base.Plan.Backends[section.Name].Servers, next.Plan.Backends[section.Name].Servers)
			changes[section.Name] = edits
			changed += n
		}
	}
	return changes, changed, true
}

// diffBackend expresses after in terms of before, and counts the servers that differ.
func diffBackend(before, after []plan.Server) (edits []serverEdit, changed int32) {
	removed := make(map[string]int, len(before)) // maps a name to its index
	for i := range before {
		removed[before[i].Name] = i
	}
	edits = []serverEdit{}
	for i := range after {
		s := &after[i]
		from, existed := removed[s.Name]
		delete(removed, s.Name)
		last := len(edits) - 1
		switch {
		case !existed || before[from].Line() != s.Line():
			edit := serverEdit{Name: s.Name, Address: s.Address, Port: s.Port, Weight: s.Weight, Disabled: s.Disabled}
			if keywords := plan.FormatKeywords(s.Extra); keywords != "" {
				// If no server has these keywords, the index is invalid and applyChanges fails.
				edit.Keywords = true
				edit.From = slices.IndexFunc(before, func(b plan.Server) bool { return plan.FormatKeywords(b.Extra) == keywords })
			}
			edits = append(edits, edit)
			changed = changed + 1
		case last >= 0 && edits[last].Count > 0 && edits[last].From+edits[last].Count == from:
			edits[last].Count++
		default:
			edits = append(edits, serverEdit{From: from, Count: 1})
		}
	}
	return edits, changed + int32(len(removed))
}

// applyChanges returns the base with new server lists. It does not modify the base.
func (b *Base) applyChanges(changes map[string][]serverEdit) (*Output, error) {
	lists := make(map[string][]plan.Server, len(changes))
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		backend, exists := b.output.Plan.Backends[name]
		if !exists {
			return nil, errors.New("it changes a backend that the base does not have")
		}
		servers, err := expandEdits(backend.Servers, changes[name])
		if err != nil {
			return nil, fmt.Errorf("backend %q: %w", name, err)
		}
		lists[name] = servers
	}
	return b.editor.WithServers(lists)
}

// expandEdits returns the server list that edits describes. It repeats the renderer's validation.
// Because names are unique, the result is no longer than before and edits together.
func expandEdits(before []plan.Server, edits []serverEdit) (servers []plan.Server, err error) {
	names := map[string]bool{}
	for i, edit := range edits {
		added, err := edit.expand(before)
		if err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
		for j := range added {
			if names[added[j].Name] {
				return nil, fmt.Errorf("item %d: a server name occurs twice", i)
			}
			names[added[j].Name] = true
		}
		servers = append(servers, added...)
	}
	return servers, nil
}

func (e *serverEdit) expand(before []plan.Server) ([]plan.Server, error) {
	if (e.Count != 0 || e.Keywords) && (e.From < 0 || e.From >= len(before) || e.Count < 0 || e.Count > len(before)-e.From) {
		return nil, errors.New("it refers to a server that the base does not have")
	}
	if e.Count > 0 {
		return before[e.From : e.From+e.Count], nil
	}
	s := plan.Server{Name: e.Name, Address: e.Address, Port: e.Port, Weight: e.Weight, Disabled: e.Disabled}
	if e.Keywords {
		s.Extra = before[e.From].Extra
	}
	return []plan.Server{s}, s.ValidateLiteral()
}
