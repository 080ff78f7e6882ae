package render

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// Reason classifies a render failure. It becomes the reason of the HAProxyTemplateConfig's
// Validated condition, so only the values below are used.
type Reason string

const (
	// ReasonTemplateInvalid means that Validated is False, because a template or a setting is
	// malformed.
	ReasonTemplateInvalid Reason = "TemplateInvalid"
	// ReasonTemplateOutdated means that Validated is False, because an Ingress needs maps and rules of the
	// built-in template that the template lacks.
	ReasonTemplateOutdated Reason = "TemplateOutdated"
	// ReasonRenderFailed means that Validated is False, because a template failed on its input
	// data.
	ReasonRenderFailed Reason = "RenderFailed"
	// ReasonInputUnavailable means that Validated is False, because a watched resource is not
	// installed or is forbidden, or because a critical HTTP resource was never fetched.
	ReasonInputUnavailable = Reason(fleetstatus.ReasonInputUnavailable)
	// ReasonTooLarge means that Validated is False, because the configuration exceeds a size limit.
	ReasonTooLarge Reason = "TooLarge"
)

// maxShownValue is the number of bytes of Error.Value shown in a message. A long expression would
// bury the cause.
const maxShownValue = 80

// Error is a render failure and its location. Unknown fields are left empty.
type Error struct {
	Reason Reason
	// Template is the path of the file being rendered, or a snippet's name.
	Template string
	// Line is a line number in the template or, if Output is true, in the rendered file.
	Line   int
	Output bool
	// Value is the expression or text that caused the error.
	Value string
	// Objects are the inputs that may have caused the error.
	Objects []ObjectRef
	Err     error

	// isExpression is true if Value is template source, not rendered text.
	isExpression bool
	unredacted   string
}

// Unredacted returns the message of an error from Render before redaction. It can quote Secrets.
func (e *Error) Unredacted() string { return e.unredacted }

func (e *Error) Error() string {
	var b strings.Builder
	if e.Template != "" {
		fmt.Fprintf(&b, "%s: ", e.Template)
	}

	switch {
	case e.Line > 0 && e.Output:
		fmt.Fprintf(&b, "rendered line %d: ", e.Line)
	case e.Line > 0:
		fmt.Fprintf(&b, "line %d: ", e.Line)
	}

	if value := e.Value; value != "" {
		if len(value) > maxShownValue {
			value = strings.ToValidUTF8(value[:maxShownValue], "") + " …"
		}

		fmt.Fprintf(&b, "at <%s>: ", value)
	}

	b.WriteString(e.Err.Error())
	separator := " (see "
	for _, object := range e.Objects {
		b.WriteString(separator + object.String())
		separator = ", "
	}

	if len(e.Objects) > 0 {
		b.WriteByte(')')
	}
	return b.String()
}

func (e *Error) Unwrap() error { return e.Err }

// templateInvalid returns an error that only a change to the template can fix.
func templateInvalid(template, format string, args ...any) error {
	return &Error{Reason: ReasonTemplateInvalid, Template: template, Err: fmt.Errorf(format, args...)}
}

// tooLarge returns an error for an exceeded size limit.
func tooLarge(format string, args ...any) error {
	return &Error{Reason: ReasonTooLarge, Err: fmt.Errorf(format, args...)}
}

// templateErrorPattern parses an error from text/template, which reports locations only in its
// message. This is the one exception to the rule that errors are not matched by text.
//
// The groups are the template, the line, the expression (absent from a parse error) and the cause:
//
//	template: main:3:7: executing "main" at <.port>: map has no entry for key "port"
var templateErrorPattern = regexp.MustCompile(`(?s)^template: ([^\s:]+):(\d+)(?::\d+: executing "[^"]*" at <(.*?)>)?: (.*)$`)

// templateError converts an error from text/template into an *Error with a location.
func templateError(reason Reason, name string, err error) *Error {
	found := templateErrorPattern.FindStringSubmatch(err.Error())
	if found == nil {
		return &Error{Reason: reason, Template: name, Err: err}
	}
	line, _ := strconv.Atoi(found[2]) // the pattern matches only digits
	return &Error{Reason: reason, Template: found[1], Line: line, Value: found[3], isExpression: true, Err: errors.New(found[4])}
}

// execError converts a template execution error into an *Error. The innermost location wins, so an
// error inside an included snippet points to the snippet.
func execError(name string, objects []ObjectRef, err error) error {
	reason := ReasonRenderFailed
	if inner, ok := errors.AsType[*Error](err); ok {
		if inner.Line > 0 {
			return inner
		}
		reason = inner.Reason
	}
	out := templateError(reason, name, err)
	out.Objects = objects
	return out
}
