package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A tenant must not learn the names of other tenants. NewProblem therefore formats a message twice: in full for the
// operator, and for the tenant with a substitute for each argument that belongs to another namespace. It recognizes those
// arguments by their type, so never convert one to a string first:
//
//	argument                    operator              other tenants
//	Namespace("shop")           namespace shop        another namespace
//	Object, or what embeds it   Ingress shop/web      another namespace's Ingress
//	Private                     its Text              its Substitute
//	a result of Errorf          its arguments are treated in the same way, also if the error has been wrapped

// private is an argument of a message that some tenants must not see.
type private interface {
	// substituteFor returns the text for the tenant with this namespace, or "" if that tenant may see the value.
	substituteFor(tenant string) string
}

// Private is a part of a message that only the operator and one namespace may see.
type Private struct{ Namespace, Text, Substitute string }

func (p Private) String() string { return p.Text }

func (p Private) substituteFor(tenant string) string {
	if p.Namespace == "" || p.Namespace == tenant {
		return ""
	}
	return p.Substitute
}

// Namespace names a namespace in a message.
func Namespace(name string) Private {
	return Private{Namespace: name, Text: "namespace " + name, Substitute: "another namespace"}
}

func (o Object) substituteFor(tenant string) string {
	if o.Namespace == "" || o.Namespace == tenant {
		return ""
	}
	return "another namespace's " + o.Kind
}

// Errorf replaces fmt.Errorf for an error that names an object or a namespace, and can become part of a Problem.
func Errorf(format string, args ...any) error {
	return &privateError{err: fmt.Errorf(format, args...), format: format, args: args}
}

type privateError struct {
	err    error
	format string
	args   []any
}

func (e *privateError) Error() string { return e.err.Error() }

func (e *privateError) Unwrap() error { return e.err }

// WithoutFix returns an argument for a message that prints only the cause of an error of the form "cause; fix".
func WithoutFix(err error) fmt.Stringer { return causeOf{err} }

type causeOf struct{ err error }

func (c causeOf) String() string {
	cause, _ := cutFix(c.err.Error())
	return cause
}

func (c causeOf) substituteFor(tenant string) string {
	cause, _ := cutFix(substitute(c.err, tenant))
	return cause
}

func cutFix(text string) (cause, fix string) {
	cause, fix, _ = strings.Cut(text, "; ")
	return cause, fix
}

// redact formats a message for a tenant. It returns "" if the tenant may see all arguments.
func redact(tenant, format string, args []any) string {
	var redacted []any
	for at, arg := range args {
		text := substitute(arg, tenant)
		if text == "" {
			continue
		}
		if redacted == nil {
			redacted = slices.Clone(args)
		}

		redacted[at] = errors.New(text) // an error suits the verbs %s, %v and %w
	}

	if redacted == nil {
		return ""
	}
	return fmt.Errorf(format, redacted...).Error()
}

// substitute returns the text that a tenant sees in place of an argument, or "" if the tenant may see the argument.
func substitute(arg any, tenant string) string {
	switch arg := arg.(type) {
	case private:
		return arg.substituteFor(tenant)
	case error:
		inner, isPrivate := errors.AsType[*privateError](arg)
		if !isPrivate {
			return ""
		}
		if text := redact(tenant, inner.format, inner.args); text != "" {
			return strings.Replace(arg.Error(), inner.Error(), text, 1)
		}
	}
	return ""
}
