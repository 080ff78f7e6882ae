package plan

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/go-cmp/cmp"
)

// withID fills in the correct ID in canonical plan JSON whose ID is empty.
func withID(text string) string {
	return strings.Replace(text, `"id":""`, `"id":"`+Digest([]byte(text))+`"`, 1)
}

const minimal = `{"schemaVersion":1,"id":"","sections":null,"backends":null,"profiles":null,"maps":null,"files":null}`

func TestDecode_RoundTripsWithMarshal(t *testing.T) {
	for _, text := range []string{minimal, fullJSON} {
		raw := withID(text)
		d, err := Decode([]byte(raw))
		if err != nil {
			t.Fatalf("Decode(%s): %v", raw, err)
		}
		if d.Plan.ID != d.ComputedID || d.UnknownField != "" {
			t.Errorf("Decode(%s) has ID %s, computed %s, unknown %s", raw, d.Plan.ID, d.ComputedID, d.UnknownField)
		}
		again, err := d.Plan.Marshal()
		if err != nil {
			t.Fatalf("Marshal: %v", err)
		}
		if diff := cmp.Diff(raw, string(again)); diff != "" {
			t.Errorf("re-encoded plan (-want +got):\n%s", diff)
		}
	}
}

func TestDecode_ComputesID(t *testing.T) {
	tests := []struct {
		name, raw string
		valid     bool
		unknown   string
	}{
		{
			name:    "the ID covers unknown fields",
			raw:     withID(`{"schemaVersion":1,"id":"","sections":[{"kind":"core","name":"g","textDigest":"","length":0,"tags":{"a":[1,null]}}],"backends":null,"profiles":null,"maps":null,"files":null,"later":{"x":"y"}}`),
			valid:   true,
			unknown: "/sections/0/tags",
		},
		{
			name:    "an ID that ignores unknown fields is valid, as in HAPTIC",
			raw:     strings.Replace(withID(minimal), `"files"`, `"later":true,"files"`, 1),
			valid:   true,
			unknown: "/later",
		},
		{
			name:    "a modified unknown field is a mismatch",
			raw:     strings.Replace(withID(`{"schemaVersion":1,"id":"","sections":[],"backends":null,"profiles":null,"maps":null,"files":[{"path":"a","kind":"b","reloadOnChange":false,"digest":"d","size":1,"keyed":"old"}]}`), "old", "new", 1),
			unknown: "/files/0/keyed",
		},
		{
			name:  "whitespace is ignored",
			raw:   strings.NewReplacer(",", " ,\n", ":", "\t: ").Replace(withID(minimal)),
			valid: true,
		},
		{
			name:    "whitespace around unknown fields is ignored",
			raw:     strings.ReplaceAll(withID(strings.Replace(minimal, "}", `,"z":1}`, 1)), ",", " , "),
			valid:   true,
			unknown: "/z",
		},
		{
			name:  "field order is ignored",
			raw:   `{"id":"` + Digest([]byte(minimal)) + `","files":null,"maps":null,"schemaVersion":1,"profiles":null,"backends":null,"sections":null}`,
			valid: true,
		},
		{
			name:    "field names are case-sensitive",
			raw:     withID(strings.Replace(minimal, `"maps"`, `"Maps"`, 1)),
			valid:   true,
			unknown: "/Maps",
		},
		{name: "a wrong ID is a mismatch, not an error", raw: strings.Replace(minimal, `"id":""`, `"id":"0123456789abcdef"`, 1)},
		{name: "an empty ID is a mismatch", raw: minimal},
		{name: "an absent ID is a mismatch", raw: strings.Replace(minimal, `"id":"",`, "", 1)},
		{name: "null and an empty list differ", raw: strings.Replace(withID(minimal), `"files":null`, `"files":[]`, 1)},
		{
			name:  "an ID-like string in another field is not mistaken for the ID",
			raw:   withID(`{"schemaVersion":1,"id":"","sections":[{"kind":"\"id\":\"\"","name":"id","textDigest":"","length":0}],"backends":null,"profiles":null,"maps":null,"files":null}`),
			valid: true,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			d, err := Decode([]byte(tc.raw))
			if err != nil {
				t.Fatalf("Decode(%s): %v", tc.raw, err)
			}
			if valid := d.Plan.ID == d.ComputedID; valid != tc.valid {
				t.Errorf("ID %q, computed %q; want a match: %t", d.Plan.ID, d.ComputedID, tc.valid)
			}
			if d.UnknownField != tc.unknown {
				t.Errorf("unknown field %q, want %q", d.UnknownField, tc.unknown)
			}
		})
	}
}

// The digest 9c1e147b36cfecc7 comes from an independent implementation of HAPTIC's format.
func TestVerifyRecordDigest(t *testing.T) {
	const record = `{"name":"be","mode":"http","shape":"dynamic","servers":[{"name":"s1","address":"10.0.0.1","port":80}],` +
		`"bodyDigest":"ef46db3751d8e999","commentsDigest":"bd709047ea6ee76f","recordDigest":"","textDigest":""}`
	later := strings.Replace(record, `"mode"`, `"color":"red","mode"`, 1)
	withText := strings.Replace(record, `"textDigest":""`, `"textDigest":"0123456789abcdef"`, 1)
	tests := []struct {
		name, record, digest string
		valid                bool
	}{
		{name: "plain record", record: record, digest: "9c1e147b36cfecc7", valid: true},
		{name: "digest ignores textDigest", record: withText, digest: "9c1e147b36cfecc7", valid: true},
		{name: "digest covers textDigest", record: withText, digest: Digest([]byte(withText))},
		{name: "digest covers an unknown field", record: later, digest: Digest([]byte(later)), valid: true},
		{name: "digest ignores an unknown field", record: later, digest: "9c1e147b36cfecc7", valid: true},
		{name: "white space", record: strings.ReplaceAll(later, ",", " ,"), digest: Digest([]byte(later)), valid: true},
		{name: "wrong digest", record: record, digest: "0123456789abcdef"},
		{name: "no digest", record: record},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			backend := strings.Replace(tc.record, `"recordDigest":""`, `"recordDigest":"`+tc.digest+`"`, 1)
			d, err := Decode([]byte(strings.Replace(minimal, `"backends":null`, `"backends":{"be":`+backend+`}`, 1)))
			if err != nil {
				t.Fatalf("Decode: %v", err)
			}
			if got := d.VerifyRecordDigest("be"); got != tc.valid {
				t.Errorf("VerifyRecordDigest() = %t, want %t", got, tc.valid)
			}
		})
	}
}

func TestDecode_RejectsInvalidInput(t *testing.T) {
	sections := func(n int) string {
		return strings.Replace(minimal, `"sections":null`, `"sections":[`+strings.Repeat(`{},`, n-1)+`{}]`, 1)
	}
	files := func(n int) string {
		return strings.Replace(minimal, `"files":null`, `"files":[`+strings.Repeat(`{},`, n-1)+`{}]`, 1)
	}
	tests := []struct {
		name, raw string
		// want is nil if any syntax or type error is expected.
		want error
	}{
		{name: "empty input", raw: ""},
		{name: "not an object", raw: `[]`},
		{name: "truncated input", raw: minimal[:len(minimal)-1]},
		{name: "a second value", raw: minimal + "{}"},
		{name: "a NUL at the end", raw: minimal + "\x00"},
		{name: "a trailing comma", raw: strings.Replace(minimal, "null}", "null,}", 1)},
		{name: "a string instead of a list", raw: strings.Replace(minimal, "null", `"x"`, 1)},
		{name: "a fraction as length", raw: strings.Replace(minimal, "null", `[{"length":1.5}]`, 1)},
		{name: "a number with a leading zero", raw: strings.Replace(minimal, "null", `[{"length":01}]`, 1)},
		{name: "a number beyond 64 bits", raw: strings.Replace(minimal, "null", `[{"length":9223372036854775808}]`, 1)},
		{name: "a control character in a string", raw: strings.Replace(minimal, `"id":""`, "\"id\":\"\x01\"", 1)},
		{name: "an unknown escape", raw: strings.Replace(minimal, `"id":""`, `"id":"\q"`, 1)},
		{name: "an incomplete escape", raw: strings.Replace(minimal, `"id":""`, `"id":"\u12"`, 1)},
		{name: "an older schema version", raw: strings.Replace(minimal, `:1,`, `:0,`, 1), want: &SchemaError{Version: 0}},
		{name: "a plan without a version", raw: `{"id":""}`, want: &SchemaError{Version: 0}},
		{name: "a newer schema version with a different structure", raw: `{"files":"somewhere","schemaVersion":2}`, want: &SchemaError{Version: 2}},
		{name: "version 2 of another writer", raw: strings.Replace(minimal, `:1,`, `:2,`, 1), want: &SchemaError{Version: 2}},
		{name: "a newer packed plan", raw: strings.Replace(minimal, `:1,`, `:4,"holdfastRoutes":0,`, 1), want: &SchemaError{Version: 4}},
		{name: "one section too many", raw: sections(MaxSections + 1), want: &LimitError{What: LimitSections, Limit: MaxSections}},
		{name: "one file too many", raw: files(MaxFiles + 1), want: &LimitError{What: LimitFiles, Limit: MaxFiles}},
		{
			name: "short JSON that decodes into large structs",
			raw:  strings.Replace(minimal, `"backends":null`, `"backends":{"a":{"servers":[`+strings.Repeat(`{},`, 1<<20)+`{}]}}`, 1),
			want: &LimitError{What: "values", Limit: MaxValues},
		},
		{
			name: "nulls that decode into large structs",
			raw:  strings.Replace(minimal, `"backends":null`, `"backends":{"a":{"servers":[`+strings.Repeat(`null,`, 1<<20)+`null]}}`, 1),
			want: &LimitError{What: "values", Limit: MaxValues},
		},
		{
			name: "a huge field name",
			raw:  strings.Replace(minimal, `"backends":null`, `"backends":{"`+strings.Repeat("x", maxHAPTICPlanBytes)+`":{"y":1}}`, 1),
			want: &LimitError{What: "bytes in a field name", Limit: maxFieldNameBytes},
		},
		{
			name: "unbounded nesting",
			raw:  strings.Replace(minimal, `}`, `,"x":`+strings.Repeat("[", 1<<20), 1),
			want: &LimitError{What: "levels of nesting", Limit: maxDepth},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := Decode([]byte(tc.raw))
			if err == nil {
				t.Fatal("Decode succeeded, want an error")
			}
			_, schema := errors.AsType[*SchemaError](err)
			if _, limitErr := errors.AsType[*LimitError](err); !schema && !limitErr {
				err = nil // the position and wording of syntax errors may change
			}
			if diff := cmp.Diff(tc.want, err); diff != "" {
				t.Errorf("Decode error (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecode_RejectsDuplicateFields(t *testing.T) {
	for _, repeated := range []string{`"files":[],"maps"`, `"later":{"a":1,"a":1},"maps"`, `"crtLists":{"l":{},"l":{}},"maps"`} {
		if _, err := Decode([]byte(strings.Replace(minimal, `"maps"`, repeated, 1))); !errors.Is(err, jsontext.ErrDuplicateName) {
			t.Errorf("%s: %v", repeated, err)
		}
	}
}

func TestDecode_AcceptsPlanAtLimits(t *testing.T) {
	raw := strings.Replace(minimal, `"sections":null`, `"sections":[`+strings.Repeat(`{},`, MaxSections-1)+`{}]`, 1)
	raw = strings.Replace(raw, `"files":null`, `"files":[`+strings.Repeat(`{},`, MaxFiles-1)+`{}]`, 1)
	d, err := Decode([]byte(raw))
	if err != nil {
		t.Fatalf("Decode: %v", err)
	}
	if diff := cmp.Diff([]int{MaxSections, MaxFiles}, []int{len(d.Plan.Sections), len(d.Plan.Files)}); diff != "" {
		t.Errorf("sections and files (-want +got):\n%s", diff)
	}
}

// FuzzDecodePlan compares Decode with encoding/json, which defines the format. Both must accept
// the same input and return the same plan, except for duplicate fields and field names in a
// different case.
func FuzzDecodePlan(f *testing.F) {
	for _, seed := range []string{minimal, withID(minimal), fullJSON, withID(fullJSON), "", "{}", "[1e400]"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		d, err := Decode(raw)
		var theirs Plan
		theirErr := json.Unmarshal(raw, &theirs)
		var limitErr *LimitError
		var schema *SchemaError
		switch {
		case errors.As(err, &limitErr):
			return
		case errors.As(err, &schema), errors.Is(err, jsontext.ErrDuplicateName):
			return
		case err == nil && d.UnknownField != "":
			return
		case (err == nil) != (theirErr == nil):
			t.Fatalf("Decode: %v; encoding/json: %v", err, theirErr)
		case err != nil:
			return
		}
		if diff := cmp.Diff(&theirs, d.Plan); diff != "" {
			t.Fatalf("the plan (-encoding/json +got):\n%s", diff)
		}
		again, err := d.Plan.Marshal()
		if err != nil {
			t.Fatalf("Marshal: %v", err)
		}
		if _, err := Decode(again); err != nil {
			t.Fatalf("decoding the re-encoded plan: %v", err)
		}
	})
}
