package render

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

// AllowedEnvVars are the environment variables that a configuration may read. The manifests set
// them in the proxy container, and package check sets them for "haproxy -c". With any other
// variable, the validated configuration could differ from the one that the pods run.
// HOLDFAST_TRAFFIC_FD is unset in a pod without the pipe for traffic metrics, and HOLDFAST_RING_PREFIX in one without
// holdfast-logs.
var AllowedEnvVars = []string{"POD_IP", "POD_NAME", "POD_NAMESPACE", "POD_UID", "HOLDFAST_TRAFFIC_FD", "HOLDFAST_RING_PREFIX"}

// builtInEnvVars are set by HAProxy itself and have the same value everywhere.
var builtInEnvVars = []string{
	"HAPROXY_HTTP_CLF_LOG_FMT", "HAPROXY_HTTP_LOG_FMT", "HAPROXY_HTTPS_LOG_FMT", "HAPROXY_TCP_CLF_LOG_FMT",
	"HAPROXY_TCP_LOG_FMT",
}

// agentDir is where the agent keeps file sets and sockets. A configuration must not reference a
// file below it, because each output gets a new directory. It may put a socket of its own into
// the subdirectory "run", with an address that starts with "unix@".
const agentDir = "/var/lib/holdfast"

var (
	absolutePath    = regexp.MustCompile(`(?:^|[\s"'(,=])(/[^\s"'(),]+)`)
	envVarName      = regexp.MustCompile(`^\w*`)
	envFunctionCall = regexp.MustCompile(`\b(?:env|defined)\(\s*["']?([A-Za-z0-9_]+)`)
)

// validateConfiguration rejects problems that "haproxy -c" cannot detect: directives that work in
// the controller but not in a proxy pod, and text that would not survive being stored.
func (r *Renderer) validateConfiguration(text []byte) *Error {
	section := ""
	defaultPath := false
	isPlain := isPlainText(text)
	unchangedBytes := bytediff.CommonPrefix(text, r.lastConfiguration)
	lineEnd := 0
	problem := validateLines(configTemplate, text, func(line string) *Error {
		lineEnd += len(line) + len("\n")
		if !isPlain {
			if problem := validateText(line); problem != nil {
				return problem
			}
		}

		directive := syntax.Keyword(line)
		if directive == "" {
			return nil
		}
		if syntax.StartsSection(directive) {
			section = directive
		}
		if section == "global" && directive == "default-path" {
			if words := syntax.Fields(line); len(words) != 2 || words[1] != "config" {
				return renderFailed(strings.TrimSpace(line), "the only supported value is 'default-path config'")
			}

			defaultPath = true
		}
		if section == "global" && slices.Contains(processDirectives, directive) {
			return renderFailed(directive, "this directive is not allowed because HAProxy would fail to start or reload in its unprivileged container")
		}

		// The remaining checks are slow, and depend only on the line. Most rules precede the backends, and never change.
		if lineEnd <= unchangedBytes {
			return nil
		}
		if problem := validateInlineKeys(line); problem != nil {
			return problem
		}
		return r.validateDirective(directive, line)
	})
	if problem == nil && !defaultPath {
		problem = renderFailed("", "the global section must contain 'default-path config', so that relative paths resolve to the rendered files")
		problem.Template = configTemplate
	}
	return problem
}

// processDirectives pass "haproxy -c", but make the master process exit in an unprivileged
// container.
var processDirectives = []string{"chroot", "daemon", "gid", "group", "pidfile", "uid", "user"}

func (r *Renderer) validateDirective(directive, line string) *Error {
	if slices.Contains([]string{"setenv", "presetenv", "resetenv", "unsetenv"}, directive) {
		return renderFailed(directive, "the configuration must not modify environment variables")
	}
	if !strings.ContainsAny(line, "/$(") {
		return nil // fast path: the line has no path and no environment variable
	}

	var names []string
	code := syntax.Scan(line, func(text string) (string, int) {
		names = append(names, envVarName.FindString(strings.TrimPrefix(text[1:], "{")))
		return syntax.KeepVariable(text)
	}, nil)
	if strings.Contains(code, "env(") || strings.Contains(code, "defined(") { // much faster than the expression
		for _, found := range envFunctionCall.FindAllStringSubmatch(code, -1) {
			names = append(names, found[1])
		}
	}

	for _, name := range names {
		if !slices.Contains(AllowedEnvVars, name) && !slices.Contains(builtInEnvVars, name) {
			return renderFailed(name, "this environment variable is not allowed; use one of %s", strings.Join(AllowedEnvVars, ", "))
		}
	}

	if !mayHaveAbsolutePath(code) {
		return nil
	}

	for _, found := range absolutePath.FindAllStringSubmatch(code, -1) {
		if r.isManaged(found[1]) {
			return renderFailed(found[1], "use mapPath, filePath or certPath instead of an absolute path to a managed file")
		}
	}
	return nil
}

// mayHaveAbsolutePath is a fast test for absolutePath. It is false for the many lines that only name a relative
// path, such as maps/hosts.map.
func mayHaveAbsolutePath(code string) bool {
	for i := range len(code) {
		if code[i] == '/' && (i == 0 || code[i-1] < 'a' || code[i-1] > 'z') {
			return true
		}
	}
	return false
}

// isManaged reports whether an absolute path points to a file that the agent manages: it is below
// agentDir, or ends with the path of a declared file.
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

// validateFile rejects content that would not survive being stored, or that HAProxy would misread. path is a key of files.
// isUnchanged means that an earlier render has validated the same content, perhaps with another configuration.
func validateFile(path string, family checkpoint.Family, files map[string][]byte, configuration []byte, isUnchanged bool) *Error {
	content := files[path]
	isMap := family == checkpoint.Map
	limits := sync.OnceValue(func() fileLimits { return limitsOf(path, isMap, configuration, files) })

	// Certificates are stored as bytes and validated by HAProxy, unless an ACL or a map loads them.
	isCertificate := family == checkpoint.Certificate
	hasValidText := isUnchanged || isCertificate || isPlainText(content)
	if hasValidText && !hasLongLine(content) || isCertificate && len(limits().uses) == 0 {
		return nil
	}

	return validateLines(path, content, func(line string) *Error {
		if len(line) > syntax.MaxKeyBytes {
			if problem := limits().validate(line); problem != nil {
				if isCertificate {
					problem.Value = "" // their content must never be quoted
				}
				return problem
			}
		}
		if isMap {
			return validateText(line)
		}
		return nil
	})
}

// validateLines calls check for each line. It returns the first error, with the file name and line
// number filled in.
func validateLines(name string, text []byte, check func(line string) *Error) *Error {
	if !utf8.Valid(text) {
		return &Error{Reason: ReasonRenderFailed, Template: name, Err: errors.New("the rendered text is not valid UTF-8, so it cannot be stored")}
	}

	number := 0
	for line := range strings.SplitSeq(string(text), "\n") {
		number++
		if problem := check(line); problem != nil {
			problem.Template = name
			problem.Output = true
			problem.Line = number
			return problem
		}
	}
	return nil
}

// noValue is what text/template prints for nil.
const noValue = "<no value>"

// isPlainText reports whether text is certain to be valid UTF-8, and validateText to accept each of its lines. It is much
// faster than checking them one by one.
func isPlainText(text []byte) bool {
	if bytes.Contains(text, []byte(noValue)) {
		return false
	}

	for len(text) > 0 {
		if len(text) >= 8 && arePrintable(binary.LittleEndian.Uint64(text)) {
			text = text[8:]
		} else if c := text[0]; (' ' <= c && c <= '~') || c == '\n' || c == '\t' {
			text = text[1:]
		} else {
			return false
		}
	}
	return true
}

// arePrintable reports whether eight bytes are all between ' ' and '~'. A lower byte gets its high bit from the
// subtraction, and a higher byte has it already or gets it from the addition.
func arePrintable(word uint64) bool {
	const eachByte = 0x0101010101010101
	return (word|(word-' '*eachByte)|(word+eachByte))&(0x80*eachByte) == 0
}

// validateText rejects control characters and noValue.
func validateText(line string) *Error {
	switch {
	case hasControl(strings.TrimSuffix(line, "\r")):
		return renderFailed("", "the line contains a control character")
	case strings.Contains(line, noValue):
		return renderFailed("", "the template printed a null value")
	}
	return nil
}

func renderFailed(value, format string, args ...any) *Error {
	return &Error{Reason: ReasonRenderFailed, Value: value, Err: fmt.Errorf(format, args...)}
}
