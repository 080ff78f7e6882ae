package render

import (
	"errors"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
)

// checkRules implements the template function of that name. It returns the rendered text of spec.ingress.requestRules,
// or an error if a line would disable the built-in template's rules that follow it.
func checkRules(rules string) (string, error) {
	// The built-in template starts the text with a line break that the user did not write.
	for at, line := range strings.Split(strings.TrimPrefix(rules, "\n"), "\n") {
		if err := checkRule(line); err != nil {
			return "", &Error{Reason: ReasonRenderFailed, Template: rulesSnippet, Line: at + 1, Output: true, Err: err}
		}
	}
	return rules, nil
}

func checkRule(line string) error {
	words := syntax.Words(line)
	if len(words) == 0 {
		return nil
	}

	allows := len(words) > 1 && words[1] == "allow"
	switch {
	case syntax.StartsSection(words[0]), strings.Contains(line, markStart):
		return errors.New("these rules are part of a frontend, and must not start a section; use a custom template for that")
	case allows && words[0] == "http-request":
		return errors.New(`allow would also skip routing; to admit only some requests, use "http-request deny unless"`)
	case allows && words[0] == "http-after-response":
		return errors.New("allow would also skip the response rules of the built-in template; add a condition to your own rules instead")
	}
	return nil
}
