package fencing

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var oldKey, newKey = []byte("old"), []byte("new")

func signedIntent(s *Signer) Intent {
	i := Intent{UID: "uid"}
	s.Record(&i, IntentUpdate{
		PlanID: "plan", Checksum: "sum",
		Inputs: InputRefs{Template: "a", Proven: &InputRefs{Index: "c"}}, Canary: &CanaryRecord{Template: "b"},
	})
	return ReadIntent(i.Encode()).Value
}

// modify gives a field another value.
func modify(t *testing.T, field reflect.Value) {
	t.Helper()
	for _, text := range []string{`"x"`, `7`, `true`, `"2026-01-01T00:00:00Z"`, `{"planID":"x","podUID":"x"}`, `{"x":7}`, `[{}]`, `["x"]`} {
		value := reflect.New(field.Type())
		if json.Unmarshal([]byte(text), value.Interface()) == nil {
			field.Set(value.Elem())
			return
		}
	}
	t.Fatalf("cannot modify a %s", field.Type())
}

func TestAuthenticate_CoversEveryFieldThatDecidesWhatRuns(t *testing.T) {
	fields := func(i *Intent) map[string]reflect.Value {
		all := map[string]reflect.Value{}
		for _, name := range []string{"UID", "PlanID", "Checksum"} {
			all[name] = reflect.ValueOf(i).Elem().FieldByName(name)
		}
		for _, part := range []any{&i.Inputs, i.Canary} {
			v := reflect.ValueOf(part).Elem()
			for n := range v.NumField() {
				all[v.Type().Name()+"."+v.Type().Field(n).Name] = v.Field(n)
			}
		}
		return all
	}
	for name := range fields(new(signedIntent(&Signer{}))) {
		t.Run(name, func(t *testing.T) {
			intent := signedIntent(&Signer{Key: oldKey})
			modify(t, fields(&intent)[name])
			got, err := intent.Authenticate(Keys{Current: oldKey})
			if !errors.Is(err, ErrForged) || got.needsSignature() {
				t.Errorf("Authenticate() = %+v, %v; want no signed field and ErrForged", got, err)
			}
		})
	}
}

func TestAuthenticate(t *testing.T) {
	signed := signedIntent(&Signer{Key: oldKey})
	for name, tc := range map[string]struct {
		intent Intent
		keys   Keys
		want   error
	}{
		"current key":    {signed, Keys{Current: oldKey}, nil},
		"previous key":   {signed, Keys{Current: newKey, Previous: oldKey}, nil},
		"another key":    {signed, Keys{Current: newKey}, ErrForged},
		"no key":         {signed, Keys{}, ErrNoKey},
		"unsigned":       {signedIntent(&Signer{}), Keys{Current: oldKey}, ErrUnsigned},
		"only an output": {Intent{PlanID: "plan", Checksum: "sum"}, Keys{}, nil},
	} {
		if got, err := tc.intent.Authenticate(tc.keys); !errors.Is(err, tc.want) || got.Output() != tc.intent.Output() {
			t.Errorf("%s: Authenticate() = %+v, %v; want the same output and %v", name, got, err, tc.want)
		}
	}
}

func TestSigner_SignsItsOwnIntentWithNewKey(t *testing.T) {
	s := &Signer{Key: oldKey}
	intent := signedIntent(s)
	s.Key = newKey
	s.SignAgain(&intent)
	if _, err := intent.Authenticate(Keys{Current: newKey}); err != nil {
		t.Errorf("the intent is not signed with the new key: %v", err)
	}
}

func TestSigner_SignsNoForgery(t *testing.T) {
	s := &Signer{Key: oldKey}
	forged := signedIntent(s)
	thief := &Signer{Key: oldKey}
	thief.Record(&forged, IntentUpdate{PlanID: "plan", Checksum: "sum", Inputs: InputRefs{Template: "forged"}})
	s.Key = newKey

	intent := forged
	s.SignAgain(&intent)
	if diff := cmp.Diff(forged, intent); diff != "" {
		t.Errorf("SignAgain changed the intent (-want +got):\n%s", diff)
	}
	s.SetCanary(&intent, &CanaryRecord{Template: "b"})
	if got, err := intent.Authenticate(Keys{Current: newKey}); err != nil || got.Inputs.Template != "" || got.Canary == nil {
		t.Errorf("after SetCanary, Authenticate() = %+v, %v; want only the canary", got, err)
	}
}

// Do not update this test to add a field. The previous release drops a field that it does not know, computes another
// signature, and distrusts the intent. Renaming or moving a field has the same effect. Give new data its own signature,
// as Origin has.
func TestSignature_SignedFieldsAreFrozen(t *testing.T) {
	want := map[string]string{
		"InputRefs": "template,omitempty formerTemplates,omitempty httpResources,omitempty index,omitempty override,omitempty " +
			"release,omitempty proven,omitempty planID,omitempty",
		"CanaryRecord": "template generation planID podName podUID since reason,omitempty probe,omitempty attempts,omitempty refusal,omitempty " +
			"withoutProbes,omitempty search,omitempty displaced,omitempty observed,omitempty lockout,omitzero release,omitempty spec,omitempty",
		"Lockout":  "podUID usualShare share usualRate",
		"Origin":   "position parent,omitzero delta,omitempty hmac,omitempty",
		"Position": "epoch sequence",
		"OutputID": "planID checksum",

		"OutputInputs": "output template,omitempty httpResources,omitempty index",

		"signedContent": `["holdfast-intent-v1","uid","plan","sum",{},null]`,
		"originContent": `["holdfast-origin-v1","uid","plan","sum",{"position":{"epoch":0,"sequence":0}}]`,
	}
	i := Intent{UID: "uid", PlanID: "plan", Checksum: "sum"}
	got := map[string]string{"signedContent": string(i.signedContent()), "originContent": string(i.originContent())}
	for _, signed := range []any{i.Inputs, CanaryRecord{}, CanaryRecord{}.Lockout, i.Origin, i.Origin.Position, i.Origin.Parent, OutputInputs{}} {
		var tags []string
		for _, field := range reflect.VisibleFields(reflect.TypeOf(signed)) {
			tags = append(tags, field.Tag.Get("json"))
		}
		got[reflect.TypeOf(signed).Name()] = strings.Join(tags, " ")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("signed fields (-want +got):\n%s", diff)
	}
}
