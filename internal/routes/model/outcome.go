package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// State says whether a declared path, TLS name or other field is served. A higher value is worse.
type State uint8

const (
	// Served means that the field works as declared.
	Served State = iota
	// Differs means that requests reach their Service, but not entirely as declared.
	Differs
	// Closed means that requests do not reach their Service.
	Closed
	// Taken means that another object or namespace has the path or the host.
	Taken
	// OverCapacity means that there is no room for the object.
	OverCapacity
)

// MarshalText returns the name of the constant.
func (s State) MarshalText() ([]byte, error) {
	return []byte([]string{"Served", "Differs", "Closed", "Taken", "OverCapacity"}[s]), nil
}

// Outcome is the result for a declared path, for a TLS name, or for another field that has problems.
type Outcome struct {
	From Origin
	// IsPath is true for a path or a default backend.
	IsPath   bool `json:"-"`
	State    State
	Problems []Problem `json:",omitempty"`
}

// Problem is one error in an object. It never quotes a Secret's data, a header's value, or the user or query of a URL.
type Problem struct {
	Object `json:"-"`
	Field  string `json:"-"`
	Reason Reason
	// Effect is the best state that the field can have with this problem.
	Effect       State    `json:"-"`
	Message, Fix string   `json:",omitempty"`
	Redacted     Redacted `json:"-"`
	// Value is the offending part of an annotation, if it is safe to show. Message and Fix are complete without it.
	Value string `json:",omitempty"`
	// Host is the contested host if the object is not served there because another namespace owns it.
	Host string `json:"-"`
	// IsTypo marks an invalid annotation that counts as absent. It closes nothing, but an edit that adds it can be held.
	IsTypo bool `json:"-"`
	// Annotation is the key, if ReasonAnnotationNotApplied is about one annotation that was not waived.
	Annotation string `json:"-"`
	// DependsOnOthers marks a problem that another Ingress or route can cause or end. For example, a canary works as soon as
	// its main Ingress exists. A check of one object ignores such a problem.
	DependsOnOthers bool `json:"-"`
}

// AsDependent returns a copy with DependsOnOthers.
func (p Problem) AsDependent() Problem {
	p.DependsOnOthers = true
	return p
}

// dependentError marks an error that gives its Problem the field DependsOnOthers.
type dependentError struct{ error }

func (e dependentError) Unwrap() error { return e.error }

// DependentError returns an error with the same text. A Problem that has it as an argument gets DependsOnOthers.
func DependentError(err error) error { return dependentError{err} }

func isDependentError(arg any) bool {
	err, _ := arg.(error)
	_, isDependent := errors.AsType[dependentError](err)
	return isDependent
}

// Redacted has the texts of a Problem as its tenant sees them. Each is empty unless the full text names another namespace.
type Redacted struct{ Message, Fix string }

// NewProblem returns a problem with the usual effect of its reason. The text has the form "cause" or "cause; fix".
// Arguments that name a namespace must have one of the types in redact.go.
func NewProblem(from Origin, reason Reason, format string, args ...any) Problem {
	message, fix := cutFix(fmt.Sprintf(format, args...))
	p := Problem{
		Object:  from.Object,
		Field:   from.Field,
		Reason:  reason,
		Effect:  Closed,
		Message: message,
		Fix:     cmp.Or(fix, generalFixes[reason]),
	}
	p.DependsOnOthers = slices.ContainsFunc(args, isDependentError)
	p.Redacted.Message, p.Redacted.Fix = cutFix(redact(from.Namespace, format, args))
	if p.Redacted.Fix == fix {
		p.Redacted.Fix = "" // the caller may still replace the fix
	}

	switch reason {
	case ReasonAnnotationIgnored, ReasonFieldIgnored, ReasonHostNotOwned, ReasonWouldBreakPath:
		p.Effect = Served
	case ReasonAnnotationNotApplied:
		p.Effect = Differs
	case ReasonHostTaken, ReasonPathTaken:
		p.Effect = Taken
	case ReasonCapacityExceeded:
		p.Effect = OverCapacity
	}

	return p
}

// AsDifference returns a copy with the effect Differs, for a problem that closes no route.
func (p Problem) AsDifference() Problem {
	p.Effect = Differs
	return p
}

// Cause returns the message and the value.
func (p Problem) Cause() string {
	if p.Value == "" {
		return p.Message
	}
	return p.Message + " (found " + Quote(p.Value) + ")"
}

func (p Problem) advice() string { return strings.TrimSuffix(p.Cause()+"; "+p.Fix, "; ") }

// Text returns the cause, the value, the fix and the field.
func (p Problem) Text() string {
	text := p.advice()
	if !strings.Contains(text, p.Field) {
		text += " (" + p.Field + ")"
	}
	return text
}

func (p Problem) String() string { return p.Object.String() + ": " + p.advice() }

// ForTenant returns the problem without names from other namespaces. Events and views must use it, because tenants can
// read them.
func (p Problem) ForTenant() Problem {
	p.Message = cmp.Or(p.Redacted.Message, p.Message)
	p.Fix = cmp.Or(p.Redacted.Fix, p.Fix)
	p.Redacted = Redacted{}
	return p
}

// MaxProblems bounds the distinct messages for each object and reason. Each becomes an event.
const MaxProblems = 16

// Problems collects the problems that the stages find, by object.
type Problems map[Object]*objectProblems

type objectProblems struct {
	byField  map[string][]Problem
	messages map[Reason][]string
	// unlisted has, by field, the worst effect of the problems beyond MaxProblems.
	unlisted map[string]State
}

// Report adds a result of NewProblem.
func (all Problems) Report(from Origin, reason Reason, format string, args ...any) {
	all.Add(NewProblem(from, reason, format, args...))
}

// Add adds problems up to MaxProblems. Problems with a contested host are always added, because dropping one would cause a
// false HostServed event.
func (all Problems) Add(problems ...Problem) {
	for _, p := range problems {
		if all[p.Object] == nil {
			all[p.Object] = &objectProblems{byField: map[string][]Problem{}, messages: map[Reason][]string{}, unlisted: map[string]State{}}
		}

		own := all[p.Object]
		if p.Host == "" && !slices.Contains(own.messages[p.Reason], p.Message) {
			if len(own.messages[p.Reason]) == MaxProblems {
				own.unlisted[p.Field] = max(own.unlisted[p.Field], p.Effect)
				continue
			}

			own.messages[p.Reason] = append(own.messages[p.Reason], p.Message)
		}

		if !slices.Contains(own.byField[p.Field], p) {
			own.byField[p.Field] = append(own.byField[p.Field], p)
		}
	}
}

// Take moves the problems of a field into an outcome. Its state is the worst of state and the problems' effects.
func (all Problems) Take(from Origin, state State) Outcome {
	out := Outcome{From: from, State: state}
	if own := all[from.Object]; own != nil {
		out.State = max(state, own.unlisted[from.Field])
		out.Problems = own.byField[from.Field]
		delete(own.byField, from.Field)
	}

	for _, p := range out.Problems {
		out.State = max(out.State, p.Effect)
	}
	return out
}

// TakeRest calls Take for each field of an object that still has problems.
func (all Problems) TakeRest(from Origin) (out []Outcome) {
	if own := all[from.Object]; own != nil {
		for _, field := range slices.Sorted(maps.Keys(own.byField)) {
			out = append(out, all.Take(from.At(field), Served))
		}
	}

	return out
}

// Problems returns the problems of all outcomes, sorted. Each cause occurs once for an object, with its worst effect.
func (f *Fleet) Problems() (out []Problem) {
	for _, o := range f.Outcomes {
		out = append(out, o.Problems...)
	}
	byCause := func(a, b Problem) int {
		return cmp.Or(a.Compare(b.Object), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Message, b.Message))
	}
	slices.SortStableFunc(out, func(a, b Problem) int { return cmp.Or(byCause(a, b), cmp.Compare(b.Effect, a.Effect)) })
	return slices.CompactFunc(out, func(a, b Problem) bool { return byCause(a, b) == 0 })
}
