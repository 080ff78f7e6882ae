package convert

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// installation holds the objects of one template from an export.
type installation struct {
	template checkpoint.TemplateRef
	outputs  map[string]*v1alpha1.HAProxyCfg
	children []*checkpoint.StoredChild
}

// objectsOf returns each object in an export file as JSON.
func objectsOf(t testing.TB, file string) (objects [][]byte) {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var list struct{ Items []json.RawMessage }
	if err := yaml.Unmarshal(raw, &list); err != nil {
		t.Fatal(err)
	}
	for _, item := range list.Items {
		objects = append(objects, item)
	}
	return objects
}

// parseInstallation decodes the objects and skips any that are invalid.
func parseInstallation(objects [][]byte) *installation {
	in := &installation{outputs: map[string]*v1alpha1.HAProxyCfg{}}
	for _, raw := range objects {
		var m metav1.PartialObjectMetadata
		if json.Unmarshal(raw, &m) != nil {
			continue
		}
		switch m.Kind {
		case v1alpha1.KindTemplateConfig:
			in.template = checkpoint.TemplateRef{Namespace: m.Namespace, Name: m.Name, UID: string(m.UID)}
		case v1alpha1.KindCfg:
			cfg := new(v1alpha1.HAProxyCfg)
			if json.Unmarshal(raw, cfg) == nil {
				in.outputs[cfg.Name] = cfg
			}
		case v1alpha1.KindMapFile:
			in.children = appendChild(in.children, raw, MapFile)
		case v1alpha1.KindGeneralFile:
			in.children = appendChild(in.children, raw, GeneralFile)
		case v1alpha1.KindCRTListFile:
			in.children = appendChild(in.children, raw, CRTListFile)
		case v1alpha1.KindSecret:
			in.children = appendChild(in.children, raw, Secret)
		}
	}
	return in
}

func appendChild[T any](children []*checkpoint.StoredChild, raw []byte, convert func(*T) *checkpoint.StoredChild) []*checkpoint.StoredChild {
	object := new(T)
	if json.Unmarshal(raw, object) != nil {
		return children
	}
	return append(children, convert(object))
}

// verifyAll verifies each promoted checkpoint that exists, newest first, and passes the result to
// visit.
func (in *installation) verifyAll(visit func(checkpoint.Verification, *checkpoint.Output)) {
	ordinary := in.outputs[checkpoint.OrdinaryName(in.template.Name)]
	if ordinary == nil {
		return
	}
	pointers, _ := PointersAndPods(ordinary)
	for i := range pointers {
		if cfg := in.outputs[pointers[i].Name]; cfg != nil {
			visit(checkpoint.Bundle{Template: in.template, Checkpoint: Checkpoint(cfg), Children: in.children, Pointer: &pointers[i]}.Verify())
		}
	}
}

// The exports in testdata use the formats of several HAPTIC releases and of Holdfast. Each is
// either intact or has one modification. The expected verdicts are listed newest checkpoint first.
func TestExports_VerdictsMatchHAPTIC(t *testing.T) {
	type result struct {
		State checkpoint.State
		Cause checkpoint.Cause
		Form  checkpoint.SetIDForm
		// Kind is the kind of the object named in the verdict's message.
		Kind string
	}
	valid := func(forms ...checkpoint.SetIDForm) (want []result) {
		for _, form := range forms {
			want = append(want, result{State: checkpoint.Verified, Cause: checkpoint.CauseVerified, Form: form})
		}
		return want
	}
	damaged := func(kind string, cause checkpoint.Cause) []result {
		return []result{{State: checkpoint.Damaged, Cause: cause, Kind: kind}}
	}
	const cfg, secret = v1alpha1.KindCfg, v1alpha1.KindSecret
	tests := map[string][]result{
		"01-minimal":                                    valid(checkpoint.SevenLists),
		"02-all-families":                               valid(checkpoint.SevenLists),
		"04-compressed":                                 valid(checkpoint.SevenLists),
		"11-secret-file-0.10":                           valid(checkpoint.SixLists),
		"13-era-0.5-own-children":                       valid(checkpoint.FiveLists),
		"14-era-0.6-shared":                             valid(checkpoint.FiveLists),
		"16-blob-reference":                             valid(checkpoint.SevenLists),
		"19-main-early-commits":                         valid(checkpoint.SevenListsEarly),
		"18-upgraded-0.9-to-main":                       valid(checkpoint.SevenLists, checkpoint.FiveLists),
		"h01-written-by-holdfast":                       valid(checkpoint.SixLists, checkpoint.SixLists),
		"d01-configuration-byte":                        damaged(cfg, checkpoint.CausePlanDigestMismatch),
		"d05-map-byte":                                  damaged(v1alpha1.KindMapFile, checkpoint.CauseChecksumMismatch),
		"d11-retained-for-label-of-shared-map":          damaged(v1alpha1.KindMapFile, checkpoint.CauseChildLabelMismatch),
		"d15-secret-file-byte":                          damaged(secret, checkpoint.CauseChecksumMismatch),
		"f-backend-server-address-changed-digests-kept": damaged(cfg, checkpoint.CauseBackendRecordMismatch),
		"f-plan-file-kind-map-general":                  damaged(cfg, checkpoint.CauseFileKindMismatch),
		"f-set-id-replaced-in-annotation-and-status-alike-0-6": {
			{State: checkpoint.Unknown, Cause: checkpoint.CauseUnsupportedSetID, Kind: cfg},
		},
	}
	files, err := filepath.Glob("testdata/exports/*")
	if err != nil || len(files) != len(tests) {
		t.Fatalf("%d exports and %d expectations: %v", len(files), len(tests), err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
		t.Run(name, func(t *testing.T) {
			var got []result
			parseInstallation(objectsOf(t, file)).verifyAll(func(v checkpoint.Verification, _ *checkpoint.Output) {
				kind, _, _ := strings.Cut(v.Message, "/")
				got = append(got, result{v.State, v.Cause, v.SetIDForm, kind})
				if !v.Acknowledged {
					t.Error("no receipt was found")
				}
			})
			if diff := cmp.Diff(tests[name], got); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
		})
	}
}

// HAPTIC releases compute the set ID in different formats, and each loads only its own. An
// upgrade therefore disables recovery until the checkpoints are rewritten. The verdicts must
// report both a checkpoint's format and the format that the running release writes.
func TestExports_UpgradeExposesSetIDForms(t *testing.T) {
	in := parseInstallation(objectsOf(t, "testdata/exports/18-upgraded-0.9-to-main.yaml"))
	running := in.outputs[checkpoint.OrdinaryName(in.template.Name)].Annotations[v1alpha1.AnnotationAuxiliarySetID]
	var stored []checkpoint.SetIDForm
	in.verifyAll(func(v checkpoint.Verification, _ *checkpoint.Output) {
		if stored = append(stored, v.SetIDForm); len(stored) == 1 && v.SetIDs[running] != checkpoint.SevenLists {
			t.Errorf("the running release writes form %d, want SevenLists", v.SetIDs[running])
		}
	})
	if diff := cmp.Diff([]checkpoint.SetIDForm{checkpoint.SevenLists, checkpoint.FiveLists}, stored); diff != "" {
		t.Errorf("forms of the checkpoints (-want +got):\n%s", diff)
	}
}

// Verdicts must not reveal the content, hash or size of a secret file, because short content can
// be guessed from them.
func TestExports_SecretFilesAreVerifiedButNotRevealed(t *testing.T) {
	for _, name := range []string{"11-secret-file-0.10", "d15-secret-file-byte"} {
		parseInstallation(objectsOf(t, "testdata/exports/"+name+".yaml")).verifyAll(func(v checkpoint.Verification, _ *checkpoint.Output) {
			at := slices.IndexFunc(v.Artifacts, func(a checkpoint.ArtifactVerdict) bool { return a.Family == checkpoint.SecretFile })
			if at < 0 || v.Artifacts[at].Size != nil || !strings.HasPrefix(v.Artifacts[at].Checksum, "hmac-sha256:") {
				t.Errorf("%s: artifact %d of %+v", name, at, v.Artifacts)
			}
			raw, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			for _, content := range []string{"hunter2", "hunaer2"} {
				if sum := checkpoint.FileChecksum([]byte(content)); bytes.Contains(raw, []byte(content)) || bytes.Contains(raw, []byte(sum[7:])) {
					t.Errorf("the verdict for %s reveals %s or its hash", name, content)
				}
			}
		})
	}
}

var changes = flag.Int("changes", 400, "number of random single-byte modifications to test")

// After any single byte of a stored object changes, a checkpoint must either fail verification or
// restore its original content.
func TestExports_ModifiedContentNeverVerifies(t *testing.T) {
	for shard, name := range []string{"02-all-families.yaml", "04-compressed.yaml", "11-secret-file-0.10.yaml", "h01-written-by-holdfast.json"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			objects := objectsOf(t, "testdata/exports/"+name)
			valid := map[string]string{}
			parseInstallation(objects).verifyAll(func(v checkpoint.Verification, o *checkpoint.Output) { valid[v.Checksum] = contentOf(o) })
			random := rand.New(rand.NewPCG(uint64(shard), uint64(*changes)))
			verified := 0
			for range *changes / 4 {
				n := random.IntN(len(objects))
				before := objects[n]
				changed := bytes.Clone(before)
				at := random.IntN(len(changed))
				changed[at] = byte(' ' + random.IntN('~'-' '))
				objects[n] = changed
				parseInstallation(objects).verifyAll(func(v checkpoint.Verification, o *checkpoint.Output) {
					if v.State != checkpoint.Verified {
						return
					}
					verified++
					if contentOf(o) != valid[v.Checksum] {
						t.Errorf("verified with different content after byte %d of object %d became %q: ...%s", at, n, changed[at], before[max(0, at-60):at])
					}
				})
				objects[n] = before
			}
			if verified == 0 {
				t.Error("no checkpoint was ever verified, so the test checked nothing")
			}
		})
	}
}

// contentOf serializes everything in an output that would be applied to a pod.
func contentOf(o *checkpoint.Output) string {
	var all strings.Builder
	fmt.Fprintf(&all, "%q", o.Configuration)
	for _, a := range o.Artifacts {
		fmt.Fprintf(&all, "%s %q %t", a.RuntimePath, a.Content, a.ReloadOnChange)
	}
	return all.String()
}
