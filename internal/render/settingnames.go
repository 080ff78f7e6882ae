package render

import (
	"cmp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
)

// rulesSnippet is the snippet of the built-in template that holds spec.ingress.requestRules, with the same line numbers.
const rulesSnippet = "requestRules"

// settingsByDirective has the directives of the built-in template whose settings only HAProxy can validate completely.
var settingsByDirective = map[string]string{
	"log-format":               "spec.ingress.accessLog.format",
	"error-log-format":         "spec.ingress.accessLog.format",
	"ssl-default-bind-ciphers": "spec.ingress.tls.ciphers",
	"nbthread":                 "spec.ingress.limits.threads",
	"bind":                     "spec.ingress.listeners or spec.ingress.tls",
}

// userLocation translates a location in the built-in template, which the user has not written, to a field of the spec.
// It returns all other locations unchanged.
func (r *Renderer) userLocation(at Location) Location {
	if r.spec.Ingress == nil {
		return at
	}

	switch at.Template {
	case rulesSnippet:
		return Location{Template: "spec.ingress.requestRules", Line: at.Line}
	case "ciphers":
		return Location{Template: "spec.ingress.tls.ciphers"}
	case configTemplate:
		directive := ""
		if lines := strings.Split(r.sources[configTemplate], "\n"); at.Line > 0 && at.Line <= len(lines) {
			directive = syntax.Keyword(lines[at.Line-1])
		}
		return Location{Template: cmp.Or(settingsByDirective[directive], "the built-in template")}
	}
	return at
}

// useUserLocation applies userLocation to an error. It drops an expression that the user has not written.
func (r *Renderer) useUserLocation(e *Error) {
	if e.Output && e.Template == configTemplate {
		return // the line is not one of the template
	}

	at := r.userLocation(Location{Template: e.Template, Line: e.Line})
	if at.Line != e.Line && e.isExpression {
		e.Value = ""
	}
	e.Template = at.Template
	e.Line = at.Line
}
