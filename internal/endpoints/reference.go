package endpoints

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Marker starts the comment that holds a backend's Reference. Templates cannot print it.
const Marker = plan.ServiceMarker

// Markers also has the marker for servers with a client certificate. Templates cannot print that either.
var Markers = []string{Marker, plan.MutualTLSMarker}

// commentPrefix precedes each of a backend's comments in the configuration.
const commentPrefix = "    # "

// Reference says that a backend's servers are the endpoints of a Service port. It is stored as a comment, because the
// stored format is shared with HAPTIC and cannot gain a field.
type Reference struct {
	Key
	// Limit bounds the servers of all backends that name a Service in this namespace. Zero means no limit.
	Limit int
	// Settings are the keywords of each server. They must satisfy plan.AreProtocolKeywords.
	Settings string
}

// Comment returns the entry for the backend's comments, such as "holdfast:service web/shop:http limit=3000 proto h2".
func (r Reference) Comment() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s limit=%d %s", r.marker(), r.Key, r.Limit, r.Settings))
}

func (r Reference) marker() string {
	if plan.ClientCertificateIn(r.Settings) != "" {
		return plan.MutualTLSMarker
	}
	return Marker
}

// ParseComment is the inverse of Reference.Comment. Its errors do not quote the comment.
func ParseComment(comment string) (Reference, error) {
	words := strings.Fields(comment)
	if len(words) < 3 || !slices.Contains(Markers, words[0]) {
		return Reference{}, errors.New("expected " + Marker + " NAMESPACE/SERVICE:PORT limit=NUMBER")
	}

	var key Key
	if err := key.UnmarshalText([]byte(words[1])); err != nil {
		return Reference{}, err
	}

	digits, named := strings.CutPrefix(words[2], "limit=")
	limit, err := strconv.Atoi(digits)
	if !named || err != nil || limit < 0 {
		return Reference{}, errors.New("the limit must be a number that is not negative")
	}

	settings := strings.Join(words[3:], " ")
	if !plan.AreProtocolKeywords(settings) {
		return Reference{}, errors.New("the runtime API cannot apply the server settings")
	}
	return Reference{Key: key, Limit: limit, Settings: settings}, nil
}

// HasReferences reports whether any backend of a configuration names a Service port.
func HasReferences(config []byte) bool {
	return slices.ContainsFunc(Markers, func(marker string) bool { return bytes.Contains(config, []byte("\n"+commentPrefix+marker)) })
}

// References returns the references of a configuration, by backend name. It fails if one is malformed or misplaced.
func References(config []byte) (map[string]Reference, error) {
	found := make(map[string]Reference, min(bytes.Count(config, []byte(Marker)), plan.MaxSections))
	err := Scan(config, func(backend string, r Reference, _ int) { found[backend] = r })
	return found, err
}

// Scan calls visit for each reference, with the offset after its line. A backend has at most one reference, among the
// comments that directly follow its first line.
func Scan(config []byte, visit func(backend string, r Reference, end int)) error {
	backend := ""
	end := 0
	for line := range bytes.Lines(config) {
		end += len(line)
		comment, isComment := bytes.CutPrefix(line, []byte(commentPrefix))
		if !isComment {
			backend = declaredBackend(line)
			continue
		}
		if !plan.IsServiceComment(line) {
			continue
		}
		if backend == "" || !bytes.HasSuffix(line, []byte("\n")) {
			return errors.New("a " + Marker + " comment is not at the start of a backend")
		}

		r, err := ParseComment(string(comment))
		if err != nil {
			return fmt.Errorf("backend %q: %w", backend, err)
		}

		visit(backend, r, end)
		backend = ""
	}
	return nil
}

// declaredBackend returns the name of the backend that a line starts, or "".
func declaredBackend(line []byte) string {
	rest, declares := bytes.CutPrefix(line, []byte("backend "))
	if !declares {
		return ""
	}
	name, _, _ := bytes.Cut(bytes.TrimSpace(rest), []byte(" "))
	return string(name)
}

// HigherLimit returns the limit of a namespace whose references disagree. A limit of 0 is unlimited.
func HigherLimit(a, b int) int {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}
