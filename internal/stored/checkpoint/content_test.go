package checkpoint

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFamilies(t *testing.T) {
	type row struct {
		Name, Kind, FileKind           string
		Valid, CA, Secret, NamedByFile bool
	}
	want := map[Family]row{
		0: {Name: "unknown"},
		1: {"Map", "HAProxyMapFile", "map", true, false, false, false},
		2: {"General", "HAProxyGeneralFile", "general", true, false, false, true},
		3: {"Certificate", "Secret", "cert", true, false, true, false},
		4: {"CA", "Secret", "ca", true, true, true, false},
		5: {"CRTList", "HAProxyCRTListFile", "crtlist", true, false, false, false},
		6: {"GeneralCA", "HAProxyGeneralFile", "ca", true, true, false, true},
		7: {"Secret", "Secret", "general", true, false, true, false},
		8: {"SensitiveMap", "Secret", "map", true, false, true, false},
		9: {Name: "unknown"},
	}
	for f, w := range want {
		got := row{f.String(), f.Kind(), f.FileKind(), f.Valid(), f.IsCA(), f.IsSecret(), f.NamedByFile()}
		if diff := cmp.Diff(w, got); diff != "" {
			t.Errorf("family %d (-want +got):\n%s", f, diff)
		}
	}
}

func TestNewSum(t *testing.T) {
	if diff := cmp.Diff(abcChecksum, NewSum([]byte("abc")).FileChecksum()); diff != "" {
		t.Errorf("file checksum of a sum (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(abcChecksum, FileChecksum([]byte("abc"))); diff != "" {
		t.Errorf("FileChecksum (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff("sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", FileChecksum(nil)); diff != "" {
		t.Errorf("FileChecksum(nil) (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff("44bc2cf5ad770999", NewSum([]byte("abc")).PlanDigest); diff != "" {
		t.Errorf("plan digest of a sum (-want +got):\n%s", diff)
	}
}

// The expected value is the checksum of
// config503.httpGENbundle.pemGCA/m/a.mapMA/m/b.mapMB/s/c.pemCERT/s/ca.pemCA/s/l.txtLIST.
func TestContentChecksum_OrdersByGroupAndIdentity(t *testing.T) {
	artifacts := []Artifact{
		{Descriptor{Family: GeneralCA, Name: "bundle.pem", Path: "/g/1"}, []byte("GCA")},
		{Descriptor{Family: CRTList, Name: "l.txt", Path: "/s/l.txt"}, []byte("LIST")},
		{Descriptor{Family: CA, Name: "ca.pem", Path: "/s/ca.pem"}, []byte("CA")},
		{Descriptor{Family: Map, Name: "/m/b.map", Path: "/m/b.map"}, []byte("MB")},
		{Descriptor{Family: General, Name: "503.http", Path: "/g/2"}, []byte("GEN")},
		{Descriptor{Family: Certificate, Name: "c.pem", Path: "/s/c.pem"}, []byte("CERT")},
		{Descriptor{Family: Map, Name: "/m/a.map", Path: "/m/a.map"}, []byte("MA")},
	}
	const want = "79dd69a24202195c"
	if diff := cmp.Diff(want, ContentChecksum([]byte("config"), artifacts)); diff != "" {
		t.Errorf("ContentChecksum (-want +got):\n%s", diff)
	}

	summary := summaryOf(&StoredCheckpoint{Content: "config"})
	contents := map[Descriptor][]byte{}
	for _, a := range artifacts {
		summary.Descriptors = append(summary.Descriptors, a.Descriptor)
		contents[a.Descriptor] = a.Content
	}
	got, err := StreamContentChecksum(summary, func(d Descriptor) ([]byte, error) { return contents[d], nil })
	if err != nil {
		t.Fatalf("StreamContentChecksum: %v", err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("StreamContentChecksum (-want +got):\n%s", diff)
	}

	gone := errors.New("gone")
	if _, err := StreamContentChecksum(summary, func(Descriptor) ([]byte, error) { return nil, gone }); !errors.Is(err, gone) {
		t.Errorf("StreamContentChecksum error: %v", err)
	}
}

// The content checksum does not delimit its inputs, so it cannot detect bytes that move between
// adjacent inputs. The digest that Evidence returns must detect them.
func TestEvidence_DetectsBytesMovedBetweenInputs(t *testing.T) {
	one := []Artifact{{Descriptor{Family: Map, Path: "/m"}, []byte("ab")}}
	two := []Artifact{{Descriptor{Family: Map, Path: "c/m"}, []byte("ab")}}
	if ContentChecksum([]byte("xc"), one) != ContentChecksum([]byte("x"), two) {
		t.Fatal("test precondition failed: the content checksums differ")
	}
	evidence := func(configuration string, a Artifact) string {
		return Evidence(NewSum([]byte(configuration)), Sum{}, []ArtifactSum{{a.Descriptor, NewSum(a.Content)}})
	}
	if evidence("xc", one[0]) == evidence("x", two[0]) {
		t.Error("different outputs have the same evidence")
	}
}
