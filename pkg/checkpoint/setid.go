package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
)

// setIDPrefix marks the set IDs of ADR-0031. Older ones start with sha256: and
// belong to no checkpoint that recovery accepts.
const setIDPrefix = "content-sha256:"

// SetIDForm is a form of the set ID. HAPTIC's loader accepts only the one of its own
// release.
type SetIDForm uint8

// The forms of the set ID, by the number of file lists that it covers.
const (
	FiveLists SetIDForm = iota + 1
	SixLists
	SevenLists
	// SevenListsEarly is of the first commits with seven lists, and differs from
	// SevenLists only where there are secret files.
	SevenListsEarly
)

// writtenForm is the form in which set IDs are written.
const writtenForm = SixLists

var releases = [...]string{
	"of an unknown release",
	FiveLists:       "0.5 to 0.9",
	SixLists:        "0.10",
	SevenLists:      "main after 0.12",
	SevenListsEarly: "main after 0.12, early commits",
}

// Releases are the releases of HAPTIC that write the form and load no other.
func (f SetIDForm) Releases() string { return releases[f] }

// setDocument is the JSON half of the set ID's input. Member names and order
// are part of the hash, and so is null for a list that never had a file.
type setDocument struct {
	MapFiles        []setFile
	SSLCertificates []setFile
	SSLCaFiles      []setFile
	GeneralFiles    []setGeneralFile
	CRTListFiles    []setFile
}

type setFile struct {
	Path string
}

// setGeneralFile has no reload flag (null) when it is a CA bundle.
type setGeneralFile struct {
	Filename     string
	Path         string
	IsCaFile     bool
	ReloadOnPush *bool
}

type setSealed struct {
	Path, Seal string
	// HAProxyReads is a member of SevenLists alone.
	HAProxyReads *bool `json:",omitempty"`
}

// SetID is the set ID of the artifacts in the form that is written. The file
// checksums are parallel to the descriptors.
func SetID(descriptors []Descriptor, checksums []string) string {
	return newFileSet(descriptors, checksums).id(writtenForm)
}

// fileSet is what a set ID is computed from.
type fileSet struct {
	// fiveLists is the encoded setDocument. Later forms have more members behind it.
	fiveLists                      []byte
	secretFiles, sensitiveMapFiles []setSealed
	checksums                      []byte
}

// newFileSet lists the files, each list in its order, and behind them all the
// checksums in the order of the lists.
func newFileSet(descriptors []Descriptor, checksums []string) *fileSet {
	order := make([]int, len(descriptors))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return compareStreamed(descriptors[a], descriptors[b])
	})
	s := &fileSet{checksums: make([]byte, 0, len(checksums)*(len(sealPrefix)+2*sha256.Size))}
	var document setDocument
	for _, i := range order {
		switch d := &descriptors[i]; d.Family {
		case Map:
			document.MapFiles = append(document.MapFiles, setFile{d.Path})
		case Certificate:
			document.SSLCertificates = append(document.SSLCertificates, setFile{d.Path})
		case CA:
			document.SSLCaFiles = append(document.SSLCaFiles, setFile{d.Path})
		case CRTList:
			document.CRTListFiles = append(document.CRTListFiles, setFile{d.Path})
		case General:
			document.GeneralFiles = append(document.GeneralFiles, setGeneralFile{Filename: d.Name, Path: d.Path, ReloadOnPush: &d.ReloadOnChange})
		case GeneralCA:
			document.GeneralFiles = append(document.GeneralFiles, setGeneralFile{Filename: d.Name, Path: d.Path, IsCaFile: true})
		case SecretFile:
			s.secretFiles = append(s.secretFiles, setSealed{Path: d.Path, Seal: d.Seal, HAProxyReads: &d.ReloadOnChange})
		case SensitiveMap:
			s.sensitiveMapFiles = append(s.sensitiveMapFiles, setSealed{Path: d.Path, Seal: d.Seal})
		}
	}
	s.fiveLists = encodedSet(document)
	for _, list := range []Family{Map, Certificate, CA, General, CRTList, SecretFile, SensitiveMap} {
		for _, i := range order {
			if d := &descriptors[i]; d.Family == list || d.Family == GeneralCA && list == General {
				s.checksums = append(s.checksums, d.identityChecksum(checksums[i])...)
			}
		}
	}
	return s
}

// ids are the set IDs in all forms that can hold the set.
func (s *fileSet) ids() map[string]SetIDForm {
	ids := map[string]SetIDForm{s.id(SevenLists): SevenLists}
	reads := slices.ContainsFunc(s.secretFiles, func(f setSealed) bool { return *f.HAProxyReads })
	if len(s.sensitiveMapFiles) == 0 && !reads {
		ids[s.id(SixLists)] = SixLists
	}
	if len(s.secretFiles) > 0 {
		ids[s.id(SevenListsEarly)] = SevenListsEarly
	} else if len(s.sensitiveMapFiles) == 0 {
		ids[s.id(FiveLists)] = FiveLists
	}
	return ids
}

func (s *fileSet) id(form SetIDForm) string {
	var text []byte
	if form != FiveLists {
		secrets := s.secretFiles
		if form != SevenLists {
			secrets = slices.Clone(secrets)
			for i := range secrets {
				secrets[i].HAProxyReads = nil
			}
		}
		text = append(append(text, `,"SecretFiles":`...), encodedSet(secrets)...)
	}
	if form == SevenLists || form == SevenListsEarly {
		text = append(append(text, `,"SensitiveMapFiles":`...), encodedSet(s.sensitiveMapFiles)...)
	}
	return setIDPrefix + hexDigest(bytes.TrimSuffix(s.fiveLists, []byte("}")), append(text, '}'), s.checksums)
}

func encodedSet(part any) []byte {
	raw, err := json.Marshal(part)
	if err != nil {
		panic(fmt.Sprintf("a document of strings and flags did not encode: %v", err))
	}
	return raw
}
