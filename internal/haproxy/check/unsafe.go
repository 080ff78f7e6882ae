package check

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// AllowUnsafeFlag is the name of the command-line flag that sets Checker.AllowUnsafe.
const AllowUnsafeFlag = "allow-unsafe-directives"

// systemCAs is the only path outside the output that a configuration may read. It is public.
const systemCAs = "/etc/ssl/certs"

var (
	// codeDirective matches the lines that make "haproxy -c" run a script, a shared library or a command. It also
	// matches lines that change environment variables, because those select OpenSSL's modules and can hide keywords
	// from this scan.
	codeDirective = regexp.MustCompile(`^(?:(?:no|default) )?(lua-[a-z-]+|ssl-engine|ssl-provider(?:-path)?|ssl-passphrase-cmd|` +
		`module-(?:load|path)|(?:|pre|re|un)setenv|filter (?:opentracing|opentelemetry|otel))(?: |$)`)
	// fileKeyword matches the words that are followed by the path of a file or directory.
	fileKeyword = regexp.MustCompile(`^(?:-f\w*|[a-z0-9.-]*file|(?:ca|crt|key|server-state)-base|server-state-file-name|issuers-chain-path|` +
		`(?:default-)?crt|crt-list|(?:account-)?key|ocsp|issuer|sctl|tls-ticket-keys|config|map)$`)
	// fileConverter matches the converters that load a file, and their arguments.
	fileConverter = regexp.MustCompile(`\b(map(?:_\w+)?|jwt_verify\w*|jwt_decrypt\w*)\(([^)]*)`)
	// variable matches an environment variable at the start of a text, and its default value.
	variable = regexp.MustCompile(`^\$(?:(\w+)|\{(\w+)(?:-([^}]*))?\})`)
	// unquote removes the second level of quoting, which the arguments of converters can have.
	unquote = strings.NewReplacer(`"`, "", `'`, "", `\`, "")
)

// FindUnsafe returns a Refused verdict for the first line with which "haproxy -c" would run code
// or access a file outside the output. It ignores conditional blocks, so it may reject a line that
// HAProxy would skip.
//
// It scans the configuration, and then the crt-lists and SPOE files that it names. For example, it refuses:
//
//	lua-load script.lua                          (codeDirective)
//	bind :443 ssl crt /etc/tls/key.pem           (fileKeyword)
//	http-request set-var(txn.a) src,map(../a)    (fileConverter)
func FindUnsafe(output *checkpoint.Output) (verdict Validation, found bool) {
	included := includedFiles{}
	if verdict, found = scanFile(plan.ConfigPath, output.Configuration, included.scanDirective); found {
		return verdict, true
	}

	for _, a := range output.Artifacts {
		for _, check := range included.checksFor(a.RuntimePath) {
			if verdict, found = scanFile(a.RuntimePath, a.Content, check); found {
				return verdict, true
			}
		}
	}
	return Validation{}, false
}

// lineCheck explains why a line is unsafe, or returns "".
type lineCheck func(line string) (problem string)

// scanFile returns a Refused verdict for the first line of a file that fails check.
func scanFile(file string, content []byte, check lineCheck) (verdict Validation, found bool) {
	number := 0
	for line := range strings.Lines(string(content)) {
		number++
		if problem := check(line); problem != "" {
			message := fmt.Sprintf("[%s:%d]: %s, which is allowed only with --%s", file, number, problem, AllowUnsafeFlag)
			return Validation{Outcome: Refused, Unsafe: true, File: file, Line: number, Message: message}, true
		}
	}
	return Validation{}, false
}

// includedFiles is the set of files that must be scanned too, because they can name further files.
type includedFiles map[inclusion]bool

// inclusion is a file's base name and the keyword before it: "crt-list", or "config" for an SPOE file.
type inclusion struct{ keyword, name string }

// scanDirective is the lineCheck for the syntax of the configuration. It also adds the files that the line includes to f.
func (f includedFiles) scanDirective(line string) (problem string) {
	words, ok := splitWords(line)
	if !ok {
		return "the line has a value that is unknown before validation"
	}
	for i, word := range words[:max(len(words)-1, 0)] {
		if word == "crt-list" || word == "config" {
			f[inclusion{word, path.Base(words[i+1])}] = true
		}
	}
	return wordsProblem(words)
}

// checksFor returns the checks for an auxiliary file. There are none unless a scanned line has included it.
func (f includedFiles) checksFor(file string) (checks []lineCheck) {
	name := path.Base(file)
	if f[inclusion{"crt-list", name}] {
		checks = append(checks, crtListProblem)
	}
	if f[inclusion{"config", name}] {
		checks = append(checks, f.scanDirective, plainLineProblem)
	}
	return checks
}

// crtListProblem checks a line of a crt-list, which starts with the path of a certificate.
func crtListProblem(line string) string {
	return wordsProblem(append([]string{"crt"}, syntax.ParseCRTListLine(line).Words...))
}

// plainLineProblem checks a line of a file in which quotation marks have no meaning.
func plainLineProblem(line string) string { return wordsProblem(strings.Fields(line)) }

// wordsProblem explains why a line is unsafe, or returns "".
func wordsProblem(words []string) string {
	if len(words) == 0 || strings.HasPrefix(words[0], "#") {
		return ""
	}
	if found := codeDirective.FindStringSubmatch(strings.Join(words[:min(len(words), 2)], " ")); found != nil {
		return fmt.Sprintf("'%s' can run code during validation", found[1])
	}

	const outside = "'%s' would open a file outside the configuration"
	if at := slices.Index(words, "default-path"); at >= 0 && at+1 < len(words) && (words[at+1] == "origin" || words[at+1] == "parent") {
		return fmt.Sprintf(outside, words[at])
	}

	for i, word := range words {
		if i > 0 && isOutside(word) {
			if fileKeyword.MatchString(words[i-1]) {
				return fmt.Sprintf(outside, words[i-1])
			}
			if i > 1 && words[i-2] == "errorfile" { // the status code comes first
				return fmt.Sprintf(outside, words[i-2])
			}
		}
		if converter, found := findOutsideConverter(word); found {
			return fmt.Sprintf(outside, converter)
		}
	}
	return ""
}

// findOutsideConverter returns the first converter in a word that may open a file outside the output.
func findOutsideConverter(word string) (string, bool) {
	if !strings.Contains(word, "(") {
		return "", false
	}

	word = unquote.Replace(word)
	if !strings.Contains(word, "map") && !strings.Contains(word, "jwt_") {
		return "", false // much faster than fileConverter
	}

	for _, found := range fileConverter.FindAllStringSubmatch(word, -1) {
		converter := found[1]
		argumentList := found[2]
		// In a log format, plain text can look like a converter and enclose a real one: map(a,%[src,map(/file)].
		if fileConverter.MatchString(argumentList) {
			return converter, true
		}

		arguments := strings.Split(argumentList, ",")
		if strings.HasPrefix(converter, "map") {
			arguments = arguments[:1] // the second argument is a default value
		}

		// A quoted path can contain the characters that end an argument, so also search the whole word for "/../".
		if slices.ContainsFunc(arguments, isOutside) || strings.Contains(word, "/../") {
			return converter, true
		}
	}
	return "", false
}

// isOutside reports whether a path can lead out of the output. Other relative paths resolve in the
// output or in HAProxy's empty working directory.
func isOutside(file string) bool {
	file = strings.TrimSpace(file)
	for _, prefix := range []string{"opt@", "file@"} {
		file = strings.TrimPrefix(file, prefix)
	}
	if strings.Contains(file, "..") && slices.Contains(strings.Split(file, "/"), "..") {
		return true
	}
	return strings.HasPrefix(file, "/") && !strings.HasPrefix(file+"/", systemCAs+"/")
}

// splitWords returns the words that "haproxy -c" would read from a line. ok is false if a word cannot be predicted.
func splitWords(line string) (words []string, ok bool) { return appendWords(nil, line) }

// appendWords is like splitWords, but appends to words.
func appendWords(words []string, line string) (_ []string, ok bool) {
	ok = !strings.Contains(line, "\x00")
	syntax.Scan(line, func(text string) (string, int) {
		value, length := expand(text)
		if length == 0 {
			ok = false
			return "", len(text)
		}
		return value, length
	}, func(word string) {
		// HAProxy would see only the part of a word before a NUL byte. Patterns may contain one.
		word, _, _ = strings.Cut(word, "\x00")
		words = append(words, word)
	})
	return words, ok
}

// expand returns the value and the length of the variable at the start of text. The length is 0 if the value
// cannot be predicted: the syntax is unknown, or HAProxy sets the variable itself. For example, a configuration can
// choose HAPROXY_LOCALPEER with the directive localpeer.
func expand(text string) (value string, length int) {
	found := variable.FindStringSubmatch(text)
	if found == nil {
		return "", 0
	}

	name := found[1] + found[2]
	defaultValue := found[3]
	isBuiltinLogFormat := strings.HasSuffix(name, "_LOG_FMT") && defaultValue == ""
	if strings.HasPrefix(name, "HAPROXY_") && !isBuiltinLogFormat {
		return "", 0
	}

	for _, entry := range Environment {
		if value, isSet := strings.CutPrefix(entry, name+"="); isSet {
			return value, len(found[0])
		}
	}
	return defaultValue, len(found[0])
}
