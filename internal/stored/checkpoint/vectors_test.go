package checkpoint

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// vectorFile is a file in testdata/values.json.
type vectorFile struct {
	Family                  Family
	Name, Path, RuntimePath string
	ReloadOnChange          bool
	Content, Seal           string
}

func (f vectorFile) artifact() Artifact {
	return Artifact{
		Descriptor{Family: f.Family, Name: f.Name, Path: f.Path, RuntimePath: f.RuntimePath, ReloadOnChange: f.ReloadOnChange, Seal: f.Seal},
		[]byte(f.Content),
	}
}

// vectorInput is the union of the inputs of all rules.
type vectorInput struct {
	Template, TemplateUID, Owner, OwnerUID, Name string
	Checksum, RetainedPlan                       string
	Kind, Path, IdentityChecksum                 string
	CA                                           bool
	File                                         vectorFile
	Files                                        []vectorFile
	Configuration, Canonical, Backend            string
	Form                                         int
	Lines                                        []string
	Content, Key                                 string
}

// rules maps each rule name in testdata/values.json to its implementation.
var rules = map[string]func(in *vectorInput) (any, error){
	"ordinary-name": func(in *vectorInput) (any, error) { return OrdinaryName(in.Template), nil },
	"checkpoint-name": func(in *vectorInput) (any, error) {
		return CheckpointName(in.Template, in.Checksum, in.RetainedPlan), nil
	},
	"retained-state-lease-name": func(in *vectorInput) (any, error) { return RetainedStateLeaseName(in.Template), nil },
	"label-value":               func(in *vectorInput) (any, error) { return LabelValue(in.Name), nil },
	"content-suffix": func(in *vectorInput) (any, error) {
		return ContentSuffix(in.Kind, in.Path, in.IdentityChecksum, in.CA), nil
	},
	"lines-digest": func(in *vectorInput) (any, error) { return plan.LinesDigest(in.Lines), nil },
	"map-entries":  func(in *vectorInput) (any, error) { return plan.MapEntries([]byte(in.Content)), nil },
	"shared-child-name": func(in *vectorInput) (any, error) {
		a := in.File.artifact()
		return SharedChildName(a.Descriptor, FileChecksum(a.Content), in.Template, in.TemplateUID), nil
	},
	"ordinary-child-name": func(in *vectorInput) (any, error) {
		a := in.File.artifact()
		return OrdinaryChildName(a.Descriptor, FileChecksum(a.Content), in.Owner, in.OwnerUID), nil
	},
	"content-checksum": func(in *vectorInput) (any, error) {
		var artifacts []Artifact
		for _, f := range in.Files {
			artifacts = append(artifacts, f.artifact())
		}
		return ContentChecksum([]byte(in.Configuration), artifacts), nil
	},
	"set-id": func(in *vectorInput) (any, error) {
		var descriptors []Descriptor
		var checksums []string
		for _, f := range in.Files {
			descriptors = append(descriptors, f.artifact().Descriptor)
			checksums = append(checksums, FileChecksum([]byte(f.Content)))
		}
		return newFileSet(descriptors, checksums).id(map[int]SetIDForm{5: FiveLists, 6: SixLists, 7: SevenLists}[in.Form]), nil
	},
	"plan-id": func(in *vectorInput) (any, error) {
		decoded, err := plan.Decode([]byte(in.Canonical))
		if err != nil {
			return nil, err
		}
		return decoded.ComputedID, nil
	},
	"backend-record-digest": func(in *vectorInput) (any, error) {
		var backend plan.Backend
		if err := json.Unmarshal([]byte(in.Backend), &backend); err != nil {
			return nil, err
		}
		return backend.ComputeRecordDigest()
	},
	"seal": func(in *vectorInput) (any, error) { return refSealWith(in.Key, in.Content), nil },
}

// The expected values come from an independent implementation of HAPTIC's format.
func TestFormat_MatchesHAPTICVectors(t *testing.T) {
	raw, err := os.ReadFile("testdata/values.json")
	if err != nil {
		t.Fatal(err)
	}
	var values struct {
		Vectors []struct {
			ID, Rule string
			Input    vectorInput
			Expected json.RawMessage
		}
	}
	if err := json.Unmarshal(raw, &values); err != nil {
		t.Fatal(err)
	}
	for _, v := range values.Vectors {
		t.Run(v.ID, func(t *testing.T) {
			got, err := rules[v.Rule](&v.Input)
			if err != nil {
				t.Fatal(err)
			}
			text, err := json.Marshal(got)
			if err != nil {
				t.Fatal(err)
			}
			var want strings.Builder
			if err := json.NewEncoder(&want).Encode(v.Expected); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(strings.TrimSpace(want.String()), string(text)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
