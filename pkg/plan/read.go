package plan

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Read reads one JSON text that another program wrote. Member names count to the
// letter, and none may occur twice. Those that T lacks are ignored; unknown is the
// path of the first, or its start. What is read shares no memory with the text.
// A text beyond a bound is a *BoundError.
func Read[T any](text []byte) (value *T, unknown string, err error) {
	objects, err := CheckSize(text)
	if err != nil {
		return nil, "", err
	}
	read := func(strictly bool) error {
		value = new(T)
		options := []json.Options{jsontext.AllowInvalidUTF8(true), json.RejectUnknownMembers(strictly)}
		if objects > min(MaxFiles, MaxSections) { // few objects need no counting, which costs time
			options = append(options, bounds())
		}
		return json.Unmarshal(text, value, options...)
	}
	err = read(true)
	if later, ok := errors.AsType[*json.SemanticError](err); ok && later.Err == json.ErrUnknownName {
		unknown = strings.Clone(string(later.JSONPointer[:min(len(later.JSONPointer), maxName)]))
		err = read(false)
	}
	if err != nil {
		return nil, "", readError(err)
	}
	return value, unknown, nil
}

// CheckSize refuses a text by its length and by what it can stand for, before any of
// it is read. It counts the objects, or more.
func CheckSize(text []byte) (objects int, err error) {
	if len(text) > MaxJSON {
		return 0, &BoundError{What: "bytes of JSON", Limit: MaxJSON}
	}
	// null can stand for one, and is sooner found by its end, which few words have.
	objects = bytes.Count(text, []byte("{")) + bytes.Count(text, []byte("ull"))
	if 2*objects+bytes.Count(text, []byte(",")) > MaxValues {
		return 0, &BoundError{What: "values", Limit: MaxValues}
	}
	if len(text) > maxTaken {
		return objects, checkNames(text)
	}
	return objects, nil
}

// checkNames refuses long names, of which the library makes several copies at once.
func checkNames(text []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		start := d.InputOffset()
		if _, err := d.ReadToken(); err != nil {
			return nil // reading finds it again
		}
		if in, tokens := d.StackIndex(d.StackDepth()); in == '{' && tokens%2 == 1 && d.InputOffset()-start > maxName {
			return &BoundError{What: "bytes of a name", Limit: maxName}
		}
	}
}

// bounds ends reading at the first value beyond what an agent takes. Each backend has
// a section.
func bounds() json.Options {
	return json.WithUnmarshalers(json.JoinUnmarshalers(
		atMost[Section](MaxSections, BoundSections), atMost[Backend](MaxSections, BoundSections), atMost[File](MaxFiles, BoundFiles)))
}

func atMost[T any](limit int, what string) *json.Unmarshalers {
	count := 0
	return json.UnmarshalFromFunc(func(*jsontext.Decoder, *T) error {
		if count++; count > limit {
			return &BoundError{What: what, Limit: int64(limit)}
		}
		return errors.ErrUnsupported // which leaves the value to the library
	})
}

// readError is an error of the library without its text, which quotes what it read
// and is worded differently in each process.
func readError(err error) error {
	if bound, ok := errors.AsType[*BoundError](err); ok {
		return bound
	}
	if wrong, ok := errors.AsType[*json.SemanticError](err); ok {
		return fmt.Errorf("at byte %d: unexpected %s", wrong.ByteOffset, wrong.JSONKind)
	}
	broken, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok:
		return err
	case strings.Count(string(broken.JSONPointer), "/") >= maxDepth:
		return &BoundError{What: "levels of nesting", Limit: maxDepth}
	}
	return fmt.Errorf("at byte %d: %w", broken.ByteOffset, broken.Err)
}
