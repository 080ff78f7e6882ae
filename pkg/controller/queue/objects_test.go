package queue

import "testing"

func TestContentHash_KeepsStoredValue(t *testing.T) {
	o := &Object{Object: map[string]any{"kind": "<a>"}}
	if got, want := ContentHash(o), "3127fee09f218a5789bccbaa3f3c331f"; got != want {
		t.Errorf("ContentHash() = %s, want %s", got, want)
	}
}

func TestSameContent_AgreesWithContentHash(t *testing.T) {
	with := func(value any) *Object { return &Object{Object: map[string]any{"spec": []any{value}}} }
	objects := []*Object{
		nil, with(nil), with("1"), with(int64(1)), with(1.0), with([]any{}), with(map[string]any{}),
		NewStub(Key{}, "", "", ContentHash(with("1"))), NewStub(Key{}, "", "", ""),
	}
	for _, a := range objects {
		for _, b := range objects {
			if want := ContentHash(a) == ContentHash(b); SameContent(a, b) != want {
				t.Errorf("SameContent(%v, %v) is not %t", a, b, want)
			}
		}
	}
}
