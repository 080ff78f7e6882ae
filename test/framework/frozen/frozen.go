// Package frozen finds the data that each release wrote, in test/compatibility/testdata, and checks its samples.
//
// A sample is the JSON of a stored or transmitted type with every field set, so it also covers the fields that
// a running fleet rarely writes. Only test/compatibility/freeze/freeze.sh writes samples. -update does not.
package frozen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
)

// freezeVariable names the release whose missing samples are written.
const freezeVariable = "HOLDFAST_FREEZE"

// Releases returns the directory of each release.
func Releases(t testing.TB) []string {
	t.Helper()
	_, source, _, _ := runtime.Caller(0)
	dirs, err := filepath.Glob(filepath.Join(filepath.Dir(source), "../../compatibility/testdata/v*"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("found no frozen release: %v", err)
	}
	return dirs
}

// CheckType fails unless each release's sample decodes as a T, and keeps all of its fields when it is encoded again.
func CheckType[T any](t *testing.T, name string) {
	t.Helper()
	check(t, name, func() any { return filled[T]() }, func(sample []byte) (any, error) {
		value := new(T)
		return value, json.Unmarshal(sample, value)
	})
}

// CheckValues fails unless the values in each release's sample are unchanged. More can be added.
func CheckValues(t *testing.T, name string, values map[string]any) {
	t.Helper()
	check(t, name, func() any { return values }, func([]byte) (any, error) { return values, nil })
}

func check(t *testing.T, name string, create func() any, read func(sample []byte) (any, error)) {
	t.Helper()
	found := false
	for _, release := range Releases(t) {
		version := filepath.Base(release)
		path := filepath.Join(release, "samples", name+".json")
		sample, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			if os.Getenv(freezeVariable) != version {
				continue // the type is newer than this release
			}
			sample, err = write(path, create())
		}
		if err != nil {
			t.Fatal(err)
		}

		found = true
		value, err := read(sample)
		if err != nil {
			t.Errorf("decoding the sample %s of %s: %v", name, version, err)
			continue
		}
		for _, lost := range losses(name, tree(t, json.RawMessage(sample)), tree(t, value)) {
			t.Errorf("%s wrote %s", version, lost)
		}
	}

	if !found {
		t.Errorf("no release has the sample %s; add its check when you freeze the first release that writes it", name)
	}
}

func write(path string, value any) ([]byte, error) {
	sample, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	return sample, os.WriteFile(path, append(sample, '\n'), 0o644)
}

// tree returns the JSON of a value as maps, slices and scalars.
func tree(t *testing.T, value any) (result any) {
	t.Helper()
	raw, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}

	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	if err := decoder.Decode(&result); err != nil {
		t.Fatal(err)
	}
	return result
}

// losses describes each scalar of the tree want that the tree got lacks, or has with another value.
func losses(path string, want, got any) (all []string) {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			all = append(all, losses(path+"."+key, want[key], fields[key])...)
		}
	case []any:
		items, _ := got.([]any)
		items = append(items, make([]any, len(want))...)
		for i := range want {
			all = append(all, losses(fmt.Sprintf("%s[%d]", path, i), want[i], items[i])...)
		}
	default:
		if want != got {
			all = append(all, fmt.Sprintf("%s = %v, which is now %v", path, want, got))
		}
	}
	return all
}
