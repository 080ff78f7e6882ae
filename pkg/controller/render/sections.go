package render

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// sectionKeywords start a section of HAProxy's configuration.
var sectionKeywords = []string{
	"acme", "backend", "cache", "crt-store", "defaults", "fcgi-app", "frontend", "global", "healthcheck", "http-errors", "listen",
	"log-forward", "log-profile", "mailers", "peers", "program", "resolvers", "ring", "traces", "userlist",
}

// A backend's place in the configuration is held by a mark until everything is
// rendered, so that its text survives pipes and its offsets are exact. The
// bytes cannot occur otherwise: control characters are refused.
const (
	markStart = "\x04"
	markEnd   = "\x05"
)

// markedBackend is the backend whose mark is all that a line holds, or empty.
func markedBackend(line []byte) string {
	name, isMark := bytes.CutPrefix(bytes.Trim(line, " \t\n"), []byte(markStart))
	name, isWhole := bytes.CutSuffix(name, []byte(markEnd))
	if !isMark || !isWhole || bytes.Contains(name, []byte(markEnd)) {
		return ""
	}
	return string(name)
}

// backend is the template function: it makes a section, of a dict or of a backend of
// the function ingress, and returns its mark. Of a list it makes all.
func (r *run) backend(data any) (string, error) {
	switch d := data.(type) {
	case []ingress.Backend:
		marks := make([]string, len(d))
		for i := range d {
			var err error
			if marks[i], err = r.add(r.ingressBackend(&d[i])); err != nil {
				return "", err
			}
		}
		return strings.Join(marks, "\n"), nil
	case ingress.Backend:
		return r.add(r.ingressBackend(&d))
	case map[string]any:
		made, err := newBackend(d)
		if err != nil {
			return "", err
		}
		return r.add(made)
	}
	return "", fmt.Errorf("backend takes a dict or a backend of the function ingress, got %T", data)
}

func (r *run) add(made *emitted) (mark string, err error) {
	name := made.record.Name
	switch {
	case !r.collects:
		return "", fmt.Errorf("backend belongs into %s", configTemplate)
	case r.backends[name] != nil:
		return "", fmt.Errorf("backend %q is made twice", name)
	}
	r.backends[name] = made
	return markStart + name + markEnd, nil
}

// tiling is a configuration cut into sections without gap or rest.
type tiling struct {
	text     bytes.Buffer
	sections []plan.Section
	profiles map[string]plan.Profile
	// profile is the named defaults section that is in force, if it is one.
	profile string
}

func (t *tiling) emit(kind, name string, piece []byte) {
	if len(piece) > 0 {
		t.text.Write(piece)
		t.sections = append(t.sections, plan.Section{Kind: kind, Name: name, TextDigest: plan.Digest(piece), Length: int64(len(piece))})
	}
}

// core cuts text between backends: named defaults sections are profiles. It refuses
// lines that would belong to the backend before them without being in its record.
func (t *tiling) core(text []byte, after string) error {
	start, at, name := 0, 0, ""
	end := func() {
		if name == "" {
			t.emit(plan.SectionCore, "", text[start:at])
			return
		}
		_, body, _ := bytes.Cut(text[start:at], []byte("\n"))
		t.profiles[name] = plan.Profile{Name: name, BodyDigest: plan.Digest(body), HasRules: ruleLine.Match(body)}
		t.emit(plan.SectionProfile, name, text[start:at])
	}
	for line := range bytes.Lines(text) {
		words := strings.Fields(string(line))
		starts := len(words) > 0 && slices.Contains(sectionKeywords, words[0])
		if after != "" && !starts && len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			return invalid(configTemplate, "the line %q after backend %q starts no section; use options", bytes.TrimSpace(line), after)
		}
		if starts {
			after = ""
			next := ""
			if words[0] == "defaults" {
				if len(words) > 1 && api.ProperName.MatchString(words[1]) && words[1] != "from" && t.profiles[words[1]].Name == "" && words[1] != name {
					next = words[1]
				}
				t.profile = next
			}
			if next != name {
				end()
				start, name = at, next
			}
		}
		at += len(line)
	}
	end()
	return nil
}

// ruleLine is one of a defaults section that HAProxy makes no backend from at run time.
var ruleLine = regexp.MustCompile(`(?m)^[ \t]*(http|tcp)-(request|response|after-response|check)\b`)

// tile replaces the marks and cuts the configuration.
func (r *run) tile(text []byte) (*tiling, error) {
	t := &tiling{profiles: map[string]plan.Profile{}, sections: make([]plan.Section, 0, len(r.backends)+8)}
	size := len(text)
	for _, b := range r.backends {
		size += len(b.text)
	}
	t.text.Grow(size)
	missing := maps.Clone(r.backends)
	from, at, after := 0, 0, ""
	for line := range bytes.Lines(text) {
		begin := at
		at += len(line)
		name := markedBackend(line)
		if name == "" {
			continue
		}
		b := missing[name]
		if b == nil {
			return nil, invalid(configTemplate, "backend %q is printed twice", name)
		}
		delete(missing, name)
		if err := t.core(text[from:begin], after); err != nil {
			return nil, err
		}
		if err := b.seal(t.profile); err != nil {
			return nil, err
		}
		t.emit(plan.SectionBackend, name, []byte(b.text))
		from, after = at, name
	}
	if err := t.core(text[from:], after); err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, invalid(configTemplate, "backend %q is not printed on a line of its own", slices.Sorted(maps.Keys(missing))[0])
	}
	return t, nil
}
