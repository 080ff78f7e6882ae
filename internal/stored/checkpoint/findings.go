package checkpoint

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// findings collects the findings for one object, in the order the checks ran.
type findings struct {
	object objectName
	list   []Finding
}

// maxFindings limits the findings per object. Without it, a configuration in which every section
// is wrong could produce 65,536 findings.
const maxFindings = 256

// add appends a finding and prefixes its message with kind/name. Once the list is full, a finding
// is only recorded if it makes the verdict worse. It then replaces the last one.
func (f *findings) add(state State, cause Cause, format string, args ...any) {
	if len(f.list) >= maxFindings {
		if worst := worstState(f.list); worseState(worst, state) == worst {
			return
		}
		f.list = f.list[:maxFindings-1]
	}
	f.list = append(f.list, NewFinding(state, cause, f.object.String()+": "+fmt.Sprintf(format, args...)))
}

func (f *findings) damaged(cause Cause, format string, args ...any) {
	f.add(Damaged, cause, format, args...)
}

func (f *findings) unknown(cause Cause, format string, args ...any) {
	f.add(Unknown, cause, format, args...)
}

func (f *findings) note(cause Cause, format string, args ...any) {
	f.add(Note, cause, format, args...)
}

// mismatch reports damage for a field that does not have its expected value.
func (f *findings) mismatch(cause Cause, field string, expected, found any) {
	f.damaged(cause, "%s: expected %s, found %s", field, quote(expected), quote(found))
}

// unreadable reports damage for a value that cannot be decoded. It uses CauseTooLarge instead of
// cause if err is ErrTooLarge.
func (f *findings) unreadable(cause Cause, field string, err error) {
	if errors.Is(err, ErrTooLarge) {
		cause = CauseTooLarge
	}
	f.damaged(cause, "%s: %v", field, err)
}

func worstState(list []Finding) State {
	worst := Verified
	for i := range list {
		worst = worseState(worst, list[i].State)
	}
	return worst
}

// worseState returns the worse of two states. Note counts as Verified.
func worseState(a, b State) State {
	if a == Damaged || b == Damaged {
		return Damaged
	}
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return Verified
}

// primaryFinding returns the first finding with the worst state.
func primaryFinding(list []Finding) (State, Cause, string) {
	worst := worstState(list)
	for i := range list {
		if list[i].State == worst {
			return worst, list[i].Cause, list[i].Message
		}
	}
	return Verified, CauseVerified, ""
}

// maxQuotedBytes limits a stored value in a message. It fits any object name (253 characters).
const maxQuotedBytes = 256

// quote formats a stored value for a message. Strings are truncated and quoted, so that untrusted
// data cannot pass for part of the message.
func quote(value any) string {
	text, ok := value.(string)
	if !ok {
		return fmt.Sprint(value)
	}
	if len(text) > maxQuotedBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxQuotedBytes], "")) + "..."
	}
	return strconv.Quote(text)
}

// objectName identifies an object in messages. Most objects have no findings, so it is only
// formatted on demand.
type objectName struct{ kind, name string }

func (o objectName) String() string {
	name := o.name
	if len(name) > maxNameLength {
		name = strings.ToValidUTF8(name[:maxNameLength], "") + "..."
	}
	return o.kind + "/" + name
}
