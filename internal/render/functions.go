package render

import (
	"encoding/base32"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"
)

// pureSprigFunctions are the sprig functions whose result depends only on their arguments. This is
// an allowlist, so that upgrading sprig adds no functions. It omits everything that uses clocks,
// time zones, the environment, DNS, randomness or key generation. It also omits the functions that
// swallow errors, which staticFunctions replaces under the same names.
var pureSprigFunctions = strings.Fields(`
	abbrev abbrevboth add add1 add1f addf adler32sum all any append b32enc b64enc base biggest camelcase cat
	ceil chunk clean coalesce compact concat contains deepCopy deepEqual default dict dig dir div divf empty ext
	fail first float64 floor get has hasKey hasPrefix hasSuffix initial initials int int64 isAbs join kebabcase
	kindIs kindOf last list lower max maxf merge mergeOverwrite min minf mod mul mulf mustAppend mustChunk
	mustCompact mustDeepCopy mustFirst mustHas mustInitial mustLast mustMerge mustMergeOverwrite
	mustPrepend mustPush mustRegexFind mustRegexFindAll mustRegexMatch mustRegexReplaceAll
	mustRegexReplaceAllLiteral mustRegexSplit mustRest mustReverse mustSlice mustToJson mustToPrettyJson
	mustToRawJson mustUniq mustWithout nospace omit pick pluck plural prepend push quote regexFind regexFindAll
	regexMatch regexQuoteMeta regexReplaceAll regexReplaceAllLiteral regexSplit replace rest reverse round
	semver semverCompare set sha1sum sha256sum sha512sum slice snakecase sortAlpha split splitList splitn squote
	sub subf substr swapcase ternary title toDecimal toString toStrings trim trimAll trimPrefix trimSuffix
	trimall trunc tuple typeIs typeIsLike typeOf uniq unset untitle upper urlJoin urlParse without wrap wrapWith
`)

const (
	// maxListLen limits the length of the lists that until and untilStep generate.
	maxListLen = 1 << 20
	// maxTextLen limits the bytes that repeat generates.
	maxTextLen = 16 << 20
)

// staticFunctions returns the template functions that need no per-render state.
func staticFunctions() template.FuncMap {
	all := sprig.TxtFuncMap()
	out := make(template.FuncMap, len(pureSprigFunctions)+16)
	for _, name := range pureSprigFunctions {
		out[name] = all[name]
	}

	maps.Copy(out, template.FuncMap{
		"atoi":         strconv.Atoi,
		"b32dec":       strictDecoder(base32.StdEncoding.DecodeString),
		"b64dec":       strictDecoder(base64.StdEncoding.DecodeString),
		"checkRules":   checkRules,
		"fromJson":     fromJSON,
		"fromYaml":     fromYAML,
		"indent":       indent,
		"isKeyPair":    isKeyPair,
		"keys":         keys,
		"mustFromJson": fromJSON,
		"nindent":      func(n int, text string) (string, error) { out, err := indent(n, text); return "\n" + out, err },
		"printf":       printf,
		"repeat":       repeat,
		"required":     required,
		"toJson":       all["mustToJson"],
		"toPrettyJson": all["mustToPrettyJson"],
		"toRawJson":    all["mustToRawJson"],
		"toYaml":       toYAML,
		"until":        func(n int) ([]int, error) { return untilStep(0, n, 1) },
		"untilStep":    untilStep,
		"values":       values,
	})
	return out
}

// strictDecoder returns a template function that fails on invalid input. Sprig's decoders return
// the error message as if it were the content. The error never includes the content.
func strictDecoder(decode func(string) ([]byte, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		raw, err := decode(text)
		return string(raw), err
	}
}

// required fails the render with message if value is nil or the empty string.
func required(message string, value any) (any, error) {
	if value == nil || value == "" {
		return nil, errors.New(message)
	}
	return value, nil
}

// keys returns each dict's keys in sorted order. Sprig's keys and values use Go's random map
// order.
func keys(dicts ...map[string]any) []string {
	var out []string
	for _, d := range dicts {
		out = append(out, slices.Sorted(maps.Keys(d))...)
	}
	return out
}

func values(dict map[string]any) []any {
	out := make([]any, 0, len(dict))
	for _, key := range keys(dict) {
		out = append(out, dict[key])
	}
	return out
}

var pointerVerb = regexp.MustCompile(`%[-+# 0-9.*\[\]]*p`)

// printf rejects the %p verb, because memory addresses differ between runs.
func printf(format string, args ...any) (string, error) {
	if pointerVerb.MatchString(strings.ReplaceAll(format, "%%", "")) {
		return "", errors.New("the verb %p prints a memory address and is not allowed")
	}
	return fmt.Sprintf(format, args...), nil
}

func repeat(count int, text string) (string, error) {
	isTooLong := len(text) > 0 && count > maxTextLen/len(text)
	if count < 0 || isTooLong {
		return "", fmt.Errorf("repeating %d bytes %d times is out of bounds", len(text), count)
	}
	return strings.Repeat(text, count), nil
}

func indent(spaces int, text string) (string, error) {
	if spaces < 0 || spaces > 1<<10 {
		return "", fmt.Errorf("an indent of %d is out of bounds", spaces)
	}
	pad := strings.Repeat(" ", spaces)
	return pad + strings.ReplaceAll(text, "\n", "\n"+pad), nil
}

func untilStep(start, stop, step int) ([]int, error) {
	out := []int{}
	isBeforeStop := func(i int) bool {
		if step < 0 {
			return i > stop
		}
		return i < stop
	}
	for i := start; step != 0 && isBeforeStop(i); i += step {
		if len(out) == maxListLen {
			return nil, fmt.Errorf("a list from %d to %d exceeds the limit of %d numbers", start, stop, maxListLen)
		}

		out = append(out, i)
	}
	return out, nil
}

func toYAML(value any) (string, error) {
	raw, err := yaml.Marshal(value)
	return strings.TrimSuffix(string(raw), "\n"), err
}

func fromYAML(text string) (any, error) {
	raw, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	return fromJSON(string(raw))
}

// fromJSON decodes integers as int64 rather than float64, like the Kubernetes decoder.
func fromJSON(text string) (any, error) {
	var out any
	if err := utiljson.Unmarshal([]byte(text), &out); err != nil {
		return nil, err
	}
	return out, nil
}
