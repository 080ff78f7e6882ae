package plan

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// ReadJSON decodes an untrusted JSON document. Field names are case-sensitive, and duplicates are
// an error. Fields that T does not have are ignored, and unknown is the JSON pointer of the first
// one, truncated to 256 bytes. The result shares no memory with text. It returns a *LimitError if
// a limit is exceeded.
func ReadJSON[T any](text []byte) (value *T, unknown string, err error) {
	return readJSON[T](text, Standard)
}

func readJSON[T any](text []byte, limits Limits) (value *T, unknown string, err error) {
	objects, err := limits.CheckSize(text)
	if err != nil {
		return nil, "", err
	}

	read := func(strictly bool) error {
		value = new(T)
		options := []json.Options{jsontext.AllowInvalidUTF8(true), json.RejectUnknownMembers(strictly)}
		if objects > min(limits.Files, MaxSections) { // counting is slow, so skip it if no limit can be reached
			options = append(options, countLimits(limits))
		}
		return json.Unmarshal(text, value, options...)
	}
	err = read(true)
	if semanticErr, ok := errors.AsType[*json.SemanticError](err); ok && semanticErr.Err == json.ErrUnknownName {
		unknown = strings.Clone(string(semanticErr.JSONPointer[:min(len(semanticErr.JSONPointer), maxFieldNameBytes)]))
		err = read(false)
	}
	if err != nil {
		return nil, "", readError(err)
	}
	return value, unknown, nil
}

// CheckSize returns a *LimitError if a JSON document is too long or has too many values, without
// decoding it. It also returns an upper bound on the number of objects.
func (l Limits) CheckSize(text []byte) (objects int, err error) {
	if len(text) > MaxJSON {
		return 0, &LimitError{What: "bytes of JSON", Limit: MaxJSON}
	}

	// null can also decode into a struct. Searching for "ull" is faster than for "null", because
	// few words contain a "u".
	objects = bytes.Count(text, []byte("{")) + bytes.Count(text, []byte("ull"))

	// Commas approximate the number of values. MaxValues counts an object as three, so add two more for each.
	if 2*objects+bytes.Count(text, []byte(",")) > l.Values {
		return 0, &LimitError{What: "values", Limit: int64(l.Values)}
	}
	if len(text) > maxHAPTICPlanBytes {
		return objects, checkNames(text)
	}
	return objects, nil
}

// checkNames rejects long field names, because the JSON library makes several copies of each name.
func checkNames(text []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		start := d.InputOffset()
		if _, err := d.ReadToken(); err != nil {
			return nil // end of input, or a syntax error that decoding will report
		}

		container, tokens := d.StackIndex(d.StackDepth())
		isFieldName := container == '{' && tokens%2 == 1 // names and values alternate
		if isFieldName && d.InputOffset()-start > maxFieldNameBytes {
			return &LimitError{What: "bytes in a field name", Limit: maxFieldNameBytes}
		}
	}
}

// countLimits returns options that stop decoding at the first section, backend or file over its
// limit. Each backend has a section, so backends have the same limit.
func countLimits(limits Limits) json.Options {
	return json.WithUnmarshalers(json.JoinUnmarshalers(
		atMost[Section](MaxSections, LimitSections), atMost[Backend](MaxSections, LimitSections), atMost[File](limits.Files, LimitFiles)))
}

func atMost[T any](limit int, what string) *json.Unmarshalers {
	count := 0
	return json.UnmarshalFromFunc(func(*jsontext.Decoder, *T) error {
		if count++; count > limit {
			return &LimitError{What: what, Limit: int64(limit)}
		}
		return errors.ErrUnsupported // fall back to the default decoding
	})
}

// readError rewords an error from the JSON library. The library's messages quote the input, which
// may be sensitive, and their wording varies between processes.
func readError(err error) error {
	if limitErr, ok := errors.AsType[*LimitError](err); ok {
		return limitErr
	}
	if semanticErr, ok := errors.AsType[*json.SemanticError](err); ok {
		return fmt.Errorf("at byte %d: unexpected %s", semanticErr.ByteOffset, semanticErr.JSONKind)
	}

	syntaxErr, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok:
		return err
	case strings.Count(string(syntaxErr.JSONPointer), "/") >= maxDepth:
		return &LimitError{What: "levels of nesting", Limit: maxDepth}
	}
	return fmt.Errorf("at byte %d: %w", syntaxErr.ByteOffset, syntaxErr.Err)
}
