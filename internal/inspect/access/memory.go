package access

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Memory.Text has two lists of storedObject, each as compressed JSON in base64. The first has the protections of the newest
// objects. The second has only the hosts of older ones, whose return is then reported as not compared.
const (
	// maxProtectionBytes and maxHostsBytes bound the two lists, because they are rewritten with every intent.
	maxProtectionBytes, maxHostsBytes = 8 << 10, 4 << 10
	// maxObjectBytes bounds the JSON of one object, so that a long allow list displaces no others. maxListBytes bounds that of a list.
	maxObjectBytes, maxListBytes = 32 << 10, 512 << 10
	listSeparator                = "."
)

// Memory passes Difference.Removed from one comparison to the next, and from one leader to the next.
type Memory struct {
	Removed []Removed
	// Text is the stored form. It has hosts, paths and source lists, but only digests of the values that a route matches.
	Text string
}

// ReadMemory decodes Memory.Text. If the text is malformed, the next comparison is Incomplete.
func ReadMemory(text string) Memory {
	m := Memory{Text: text}
	if text == "" {
		return m
	}

	protections, hosts, _ := strings.Cut(text, listSeparator)
	for _, list := range []string{hosts, protections} {
		objects, err := decodeList(list)
		if err != nil {
			return Memory{Text: text, Removed: []Removed{forgottenHost("", "")}}
		}

		for _, o := range slices.Backward(objects) {
			m.Removed = append(m.Removed, o.removed()...)
		}
	}
	return m
}

// With returns the memory for the result of a comparison.
func (m Memory) With(removed []Removed) Memory {
	isSame := func(a, b Removed) bool {
		return a.access == b.access && a.object == b.object && a.host == b.host && a.path == b.path && a.scheme == b.scheme
	}
	switch {
	case slices.EqualFunc(m.Removed, removed, isSame):
		return Memory{Removed: removed, Text: m.Text}
	case len(removed) == 0:
		return Memory{}
	}

	forgotten, known := sliceutil.Partition(removed, func(r Removed) bool { return r.isForgotten })
	protections, omitted := encodeList(byPriority(known), maxProtectionBytes)
	for _, entries := range slices.Backward(omitted) {
		forgotten = append(forgotten, hostsOf(entries)...)
	}

	hosts, _ := encodeList(byPriority(forgotten), maxHostsBytes)
	return Memory{Removed: removed, Text: protections + listSeparator + hosts}
}

// forgottenHost stands for the protections of a host that did not fit into Memory.Text. The empty host stands for all hosts.
func forgottenHost(namespace, host string) Removed {
	return Removed{access: &Access{Object: model.Object{Namespace: namespace}}, host: host, isForgotten: true}
}

// hostsOf returns a forgottenHost for each host that had more than a redirect to HTTPS.
func hostsOf(entries []Removed) (hosts []Removed) {
	listed := sets.New[string]()
	for _, r := range entries {
		if r.isPath() && !r.isOnlyRedirect() && !listed.Has(r.host) {
			listed.Insert(r.host)
			hosts = append(hosts, forgottenHost(r.access.Namespace, r.host))
		}
	}
	return hosts
}

// byPriority groups the entries of each object, or of each forgotten host. The namespaces take turns with their newest
// groups, so that a busy tenant displaces only its own. Mere redirects to HTTPS come last.
func byPriority(all []Removed) [][]Removed {
	type key struct {
		model.Object
		forgottenHost string
	}

	var groups [][]Removed
	positions := map[key]int{}
	paths, others := sliceutil.Partition(all, Removed.isPath)
	for _, r := range slices.Backward(slices.Concat(others, paths)) {
		k := key{Object: r.access.Object}
		if r.isForgotten {
			k.forgottenHost = r.host
		}
		if _, found := positions[k]; !found {
			positions[k] = len(groups)
			groups = append(groups, nil)
		}

		groups[positions[k]] = slices.Insert(groups[positions[k]], 0, r)
	}

	protections, redirects := sliceutil.Partition(groups, func(entries []Removed) bool {
		return slices.ContainsFunc(entries, func(r Removed) bool { return !r.isOnlyRedirect() })
	})
	return append(sliceutil.TakeTurns(protections, func(entries []Removed) string { return entries[0].access.Namespace }), redirects...)
}

// encodeList encodes the first groups, as far as they fit into limit bytes, and returns the others.
func encodeList(groups [][]Removed, limit int) (text string, omitted [][]Removed) {
	var included [][]Removed
	var objects [][]byte
	size := 0
	for _, entries := range groups {
		var raw []byte
		if size+maxObjectBytes < maxListBytes {
			raw, _ = json.Marshal(newStoredObject(entries)) // no field can fail to encode
		}
		if raw == nil || len(raw) > maxObjectBytes {
			omitted = append(omitted, entries)
			continue
		}

		included = append(included, entries)
		objects = append(objects, raw)
		size += len(raw) + 1
	}

	for count := len(objects); ; count = count * limit / len(text) * 9 / 10 {
		if text = compress(objects[:count]); len(text) <= limit {
			return text, slices.Concat(included[count:], omitted)
		}
	}
}

func compress(objects [][]byte) string {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.DefaultCompression) // the level is valid
	_, _ = w.Write(slices.Concat([]byte("["), bytes.Join(objects, []byte(",")), []byte("]")))
	_ = w.Close() // writes to a buffer never fail
	return base64.RawURLEncoding.EncodeToString(out.Bytes())
}

func decodeList(text string) (objects []storedObject, err error) {
	reader := flate.NewReader(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(text)))
	err = json.NewDecoder(io.LimitReader(reader, maxListBytes)).Decode(&objects)
	return objects, err
}

// compareForgotten reports a namespace as skipped if it serves a forgotten host again. It returns the other forgotten hosts.
func (c *comparison) compareForgotten(forgotten []Removed, changed map[string]bool) (kept []Removed) {
	for _, r := range forgotten {
		s := c.after.site(r.host)
		isChanged := slices.ContainsFunc(rows.SitesFor(r.host), func(key string) bool { return changed[key] })
		switch {
		case r.host == "":
			c.Incomplete = true
		case isChanged && (s.IsGatewayHost() || len(s.Rows()) > 0):
			c.skip(r.access.Namespace)
		default:
			kept = append(kept, r)
		}
	}
	return kept
}

// withConditionsOf returns remembered routes with their real conditions, as far as the current routes have the same.
func withConditionsOf(current, remembered []possibleRoute) []possibleRoute {
	remembered = slices.Clone(remembered)
	for at, r := range remembered {
		if !r.when.IsOpaque() {
			continue
		}

		if same := slices.IndexFunc(current, func(next possibleRoute) bool { return next.when.Opaque() == r.when }); same >= 0 {
			remembered[at].when = rows.Conditions(strings.Clone(string(current[same].when)))
			remembered[at].pattern = string(remembered[at].when)
		}
	}
	return remembered
}
