package render

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// Environment are the names that a configuration may read. The manifests set
// them in the proxy container and the gate sets them for its check; anything
// else would make the check judge another configuration than the pods run.
var Environment = []string{"POD_IP", "POD_NAME", "POD_NAMESPACE", "POD_UID"}

// builtIn are set by HAProxy itself, to the same text everywhere.
var builtIn = []string{
	"HAPROXY_HTTP_CLF_LOG_FMT", "HAPROXY_HTTP_LOG_FMT", "HAPROXY_HTTPS_LOG_FMT", "HAPROXY_TCP_CLF_LOG_FMT",
	"HAPROXY_TCP_LOG_FMT",
}

// agentDir is where the agent keeps sets and sockets. No configuration may name a
// path in it: the directory of a set changes with every output.
const agentDir = "/var/lib/holdfast"

var (
	absolutePath = regexp.MustCompile(`(?:^|[\s"'(,=])(/[^\s"'(),]+)`)
	envName      = regexp.MustCompile(`^\w*`)
	readsEnv     = regexp.MustCompile(`\b(?:env|defined)\(\s*["']?([A-Za-z0-9_]+)`)
)

// checkConfiguration refuses what HAProxy's own check cannot judge: what would
// hold here and not on a pod, or not be the same after it was stored.
func (r *Renderer) checkConfiguration(text []byte) *Error {
	section, defaultPath := "", false
	problem := eachLine(configTemplate, text, func(line string) *Error {
		var directive string
		for directive = range strings.FieldsSeq(line) {
			break
		}
		if problem := checkText(line); problem != nil || directive == "" || directive[0] == '#' {
			return problem
		}
		if slices.Contains(sectionKeywords, directive) {
			section = directive
		}
		if section == "global" && directive == "default-path" {
			if words := strings.Fields(line); len(words) != 2 || words[1] != "config" {
				return refused(strings.TrimSpace(line), "must be: default-path config")
			}
			defaultPath = true
		}
		if section == "global" && slices.Contains(ofTheProcess, directive) {
			return refused(directive, "the process is the container's: with this it would not start or reload there")
		}
		return r.checkDirective(directive, line)
	})
	if problem == nil && !defaultPath {
		problem = refused("", "the global section lacks: default-path config. Without it, relative paths are not those of the output")
		problem.Template = configTemplate
	}
	return problem
}

// ofTheProcess are directives that HAProxy's own check accepts, while its master ends by
// them in a container without rights.
var ofTheProcess = []string{"chroot", "daemon", "gid", "group", "pidfile", "uid", "user"}

func (r *Renderer) checkDirective(directive, line string) *Error {
	if slices.Contains([]string{"setenv", "presetenv", "resetenv", "unsetenv"}, directive) {
		return refused(directive, "the environment is the pod's, a configuration must not change it")
	}
	if !strings.ContainsAny(line, "/$(") {
		return nil // as of most: neither a path nor a name of the environment
	}
	code, names := scanLine(line)
	for _, found := range readsEnv.FindAllStringSubmatch(code, -1) {
		names = append(names, found[1])
	}
	for _, name := range names {
		if !slices.Contains(Environment, name) && !slices.Contains(builtIn, name) {
			return refused(name, "environment name %s is not one of %s", name, strings.Join(Environment, ", "))
		}
	}
	for _, found := range absolutePath.FindAllStringSubmatch(code, -1) {
		if r.isManaged(found[1]) {
			return refused(found[1], "a managed file must be named by mapPath, filePath or certPath, not by an absolute path")
		}
	}
	return nil
}

// isManaged reports a path that leads into a set: below the agent's directory, or
// ending like a declared file.
func (r *Renderer) isManaged(path string) bool {
	if path == agentDir || strings.HasPrefix(path, agentDir+"/") {
		return true
	}
	for declared := range r.files {
		if strings.HasSuffix(path, "/"+declared) {
			return true
		}
	}
	return false
}

// scanLine cuts the comment off a line and finds the environment names in it.
// HAProxy expands them inside double quotes only.
func scanLine(line string) (code string, names []string) {
	weak, strong := false, false
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case strong:
			strong = c != '\''
		case c == '\\':
			i++
		case c == '"':
			weak = !weak
		case weak && c == '$':
			names = append(names, envName.FindString(strings.TrimPrefix(line[i+1:], "{")))
		case c == '\'' && !weak:
			strong = true
		case c == '#' && !weak:
			return line[:i], names
		}
	}
	return line, names
}

// maxRowBytes is how much of a line HAProxy reads as one row of a map or a list. The
// rest becomes a row of its own: of another tenant's host, for example.
const maxRowBytes = 16382

// checkFile refuses content that would not come back from the store as it is, and rows
// that HAProxy would read as several.
func checkFile(path string, family checkpoint.Family, content, configuration []byte) *Error {
	if family == checkpoint.Certificate {
		// Stored as bytes, and judged by HAProxy. Nothing may be quoted of it.
		return nil
	}
	isMap := family == checkpoint.Map
	hasRows := sync.OnceValue(func() bool { // also if the configuration reads it as a list
		return isMap || regexp.MustCompile(`\s(?:-f|crt-list)\s+["']?`+regexp.QuoteMeta(path)+`["'\s]`).Match(configuration)
	})
	return eachLine(path, content, func(line string) *Error {
		if len(line) > maxRowBytes && hasRows() {
			problem := refused(line, "the row has %d bytes, HAProxy reads at most %d as one", len(line), maxRowBytes)
			problem.Reason = ReasonTooLarge
			return problem
		}
		if isMap {
			return checkText(line)
		}
		return nil
	})
}

// eachLine gives the first problem its place.
func eachLine(name string, text []byte, check func(line string) *Error) *Error {
	if !utf8.Valid(text) {
		return &Error{Reason: ReasonRenderFailed, Template: name, Err: errors.New("the output is not valid UTF-8 and could not be stored")}
	}
	number := 0
	for line := range strings.SplitSeq(string(text), "\n") {
		number++
		if problem := check(line); problem != nil {
			problem.Template, problem.Output, problem.Line = name, true, number
			return problem
		}
	}
	return nil
}

// checkText refuses control characters, and the words that Go prints for a
// value that is not there.
func checkText(line string) *Error {
	switch {
	case strings.ContainsFunc(strings.TrimSuffix(line, "\r"), isControl):
		return refused("", "the line holds a control character")
	case strings.Contains(line, "<no value>"):
		return refused("", "a value is null")
	}
	return nil
}

func refused(value, format string, args ...any) *Error {
	return &Error{Reason: ReasonRenderFailed, Value: value, Err: fmt.Errorf(format, args...)}
}
