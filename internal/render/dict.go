package render

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// decodeDict decodes a template's dict into a struct whose fields have the tag "dict". It rejects unknown keys, and
// strings that could add a line to the configuration. It does not use JSON, which would alter text that is not UTF-8.
func decodeDict[T any](data any) (*T, error) {
	dict, ok := data.(map[string]any)
	if !ok {
		return nil, fmt.Errorf("must be a dict, got %T", data)
	}

	var fieldKeys []string
	for field := range reflect.TypeFor[T]().Fields() {
		fieldKeys = append(fieldKeys, field.Tag.Get("dict"))
	}

	decoded := new(T)
	for _, key := range keys(dict) {
		i := slices.Index(fieldKeys, key)
		if i < 0 {
			return nil, fmt.Errorf("unknown key %q; valid keys are %s", key, strings.Join(fieldKeys, ", "))
		}

		field := reflect.ValueOf(decoded).Elem().Field(i)
		if err := decodeValue(key, dict[key], field.Addr().Interface()); err != nil {
			return nil, err
		}
	}
	return decoded, nil
}

// decodeValue stores a value in the field to which into points. The type of the field decides which values are valid.
func decodeValue(key string, value, into any) (err error) {
	switch into := into.(type) {
	case *string:
		*into, err = decodeLine(key, value)
	case *[]string:
		*into, err = decodeLines(key, value)
	case *[]any:
		*into, err = decodeList(key, value)
	case *bool:
		flag, ok := value.(bool)
		if !ok && value != nil {
			return fmt.Errorf("%s must be true or false, got %T", key, value)
		}

		*into = flag
	case *any:
		if value == nil { // it would look like an absent key
			return fmt.Errorf("%s must not be nil", key)
		}

		*into = value
	default:
		panic(fmt.Sprintf("cannot decode into %T", into))
	}
	return err
}

// decodeLine returns a single-line string, or "" for nil.
func decodeLine(key string, value any) (string, error) {
	text, ok := value.(string)
	if !ok && value != nil {
		return "", fmt.Errorf("%s must be a string, got %T", key, value)
	}
	text = strings.TrimSpace(text)
	if hasControl(text) {
		return "", fmt.Errorf("%s must be one line without control characters", key)
	}
	return text, nil
}

// hasControl reports whether text has an ASCII control character other than a tab.
func hasControl(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < ' ' && c != '\t') || c == 0x7f {
			return true
		}
	}
	return false
}

// decodeInteger returns an integer between low and high, inclusive. The value can have any type
// that JSON, YAML or a template produces for a number.
func decodeInteger(key string, value any, low, high int64) (int64, error) {
	n, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("%s %v must be an integer between %d and %d", key, value, low, high)
	}
	return n, nil
}

// decodeList treats a string as the list of its lines.
func decodeList(key string, value any) (list []any, _ error) {
	switch value := value.(type) {
	case nil:
	case []any:
		list = value
	case []string:
		for _, text := range value {
			list = append(list, text)
		}
	case string:
		return decodeList(key, strings.Split(value, "\n"))
	default:
		return nil, fmt.Errorf("%s must be a list, got %T", key, value)
	}
	return list, nil
}

// decodeLines returns a list of single-line strings, without the blank ones.
func decodeLines(key string, value any) (lines []string, _ error) {
	list, err := decodeList(key, value)
	if err != nil {
		return nil, err
	}

	for i, element := range list {
		line, err := decodeLine(fmt.Sprintf("%s[%d]", key, i), element)
		if err != nil {
			return nil, err
		}
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines, nil
}
