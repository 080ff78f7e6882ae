package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
)

// setIDPrefix starts the content-addressed set IDs of ADR-0031. Older set IDs start with
// "sha256:", and recovery does not accept checkpoints that have one.
const setIDPrefix = "content-sha256:"

// SetIDForm identifies a version of the algorithm for the set ID, which is a digest of a
// checkpoint's auxiliary files. HAPTIC's loader accepts only the form that its own release writes.
type SetIDForm uint8

// The set ID forms, named after the number of file lists that they hash.
const (
	FiveLists SetIDForm = iota + 1
	SixLists
	SevenLists
	// SevenListsEarly was written by the first HAPTIC commits with seven lists. It differs from
	// SevenLists only if there are secret files.
	SevenListsEarly
)

// writtenForm is the form that Holdfast writes.
const writtenForm = SixLists

var releases = [...]string{
	"of an unknown release",
	FiveLists:       "0.5 to 0.9",
	SixLists:        "0.10",
	SevenLists:      "main after 0.12",
	SevenListsEarly: "main after 0.12, early commits",
}

// Releases describes the HAPTIC releases that write this form. They load no other form.
func (f SetIDForm) Releases() string { return releases[f] }

// setDocument is the JSON part of the set ID's input. Field names and order affect the hash, and
// an empty list must be encoded as null.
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

// setGeneralFile describes a general file. ReloadOnPush is null for a CA bundle.
type setGeneralFile struct {
	Filename     string
	Path         string
	IsCaFile     bool
	ReloadOnPush *bool
}

type setSealedFile struct {
	Path, Seal string
	// HAProxyReads is true if HAProxy itself reads the file. Only the SevenLists version of the
	// set ID includes this field; it is nil for the other versions.
	HAProxyReads *bool `json:",omitempty"`
}

// SetID returns the set ID of the artifacts in the form that Holdfast writes. checksums[i] must be
// the file checksum of descriptors[i].
func SetID(descriptors []Descriptor, checksums []string) string {
	return newFileSet(descriptors, checksums).id(writtenForm)
}

// fileSet holds the inputs of a set ID.
//
// A set ID is the SHA-256 of a JSON object that lists the files, directly followed by their checksums:
//
//	{"MapFiles":[{"Path":"maps/a.map"}],"SSLCertificates":null,...,"SecretFiles":null}sha256:1f...
//
// The forms differ in how the object ends. SixLists adds SecretFiles to the five lists of setDocument, SevenListsEarly
// also adds SensitiveMapFiles, and SevenLists also adds HAProxyReads to each secret file.
type fileSet struct {
	// fiveLists is the JSON of setDocument, which has the five file lists of the oldest set ID
	// form. Newer forms append fields to it.
	fiveLists                      []byte
	secretFiles, sensitiveMapFiles []setSealedFile
	checksums                      []byte
}

// newFileSet sorts the files into their lists and concatenates their checksums in the same order.
func newFileSet(descriptors []Descriptor, checksums []string) *fileSet {
	order := make([]int, len(descriptors))
	for i := range order {
		order[i] = i
	}

	slices.SortStableFunc(order, func(a, b int) int {
		return compareChecksumOrder(descriptors[a], descriptors[b])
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
			document.GeneralFiles = append(document.GeneralFiles, setGeneralFile{
				Filename:     d.Name,
				Path:         d.Path,
				ReloadOnPush: &d.ReloadOnChange,
			})
		case GeneralCA:
			document.GeneralFiles = append(document.GeneralFiles, setGeneralFile{Filename: d.Name, Path: d.Path, IsCaFile: true})
		case SecretFile:
			s.secretFiles = append(s.secretFiles, setSealedFile{Path: d.Path, Seal: d.Seal, HAProxyReads: &d.ReloadOnChange})
		case SensitiveMap:
			s.sensitiveMapFiles = append(s.sensitiveMapFiles, setSealedFile{Path: d.Path, Seal: d.Seal})
		}
	}

	s.fiveLists = mustMarshal(document)
	s.addChecksums(descriptors, checksums, order)
	return s
}

// addChecksums appends the files' checksums, list by list. order has the indexes of the files, sorted as within a list.
func (s *fileSet) addChecksums(descriptors []Descriptor, checksums []string, order []int) {
	for _, list := range []Family{Map, Certificate, CA, General, CRTList, SecretFile, SensitiveMap} {
		for _, i := range order {
			d := &descriptors[i]
			isListedAsGeneral := d.Family == GeneralCA && list == General
			if d.Family == list || isListedAsGeneral {
				s.checksums = append(s.checksums, d.IdentityChecksum(checksums[i])...)
			}
		}
	}
}

// ids returns the set ID in every form that can represent the files.
func (s *fileSet) ids() map[string]SetIDForm {
	ids := map[string]SetIDForm{s.id(SevenLists): SevenLists}
	haproxyReadsSecret := slices.ContainsFunc(s.secretFiles, func(f setSealedFile) bool { return *f.HAProxyReads })
	if len(s.sensitiveMapFiles) == 0 && !haproxyReadsSecret {
		ids[s.id(SixLists)] = SixLists
	}
	if len(s.secretFiles) > 0 {
		ids[s.id(SevenListsEarly)] = SevenListsEarly
	} else if len(s.sensitiveMapFiles) == 0 {
		ids[s.id(FiveLists)] = FiveLists
	}
	return ids
}

// id returns the set ID in one form. It inserts the lists that the form adds before the closing brace of fiveLists.
func (s *fileSet) id(form SetIDForm) string {
	var addedLists []byte
	if form != FiveLists {
		secrets := s.secretFiles
		if form != SevenLists {
			secrets = slices.Clone(secrets)
			for i := range secrets {
				secrets[i].HAProxyReads = nil
			}
		}

		addedLists = append(append(addedLists, `,"SecretFiles":`...), mustMarshal(secrets)...)
	}
	if form == SevenLists || form == SevenListsEarly {
		addedLists = append(append(addedLists, `,"SensitiveMapFiles":`...), mustMarshal(s.sensitiveMapFiles)...)
	}
	return setIDPrefix + hexDigest(bytes.TrimSuffix(s.fiveLists, []byte("}")), append(addedLists, '}'), s.checksums)
}

func mustMarshal(part any) []byte {
	raw, err := json.Marshal(part)
	if err != nil {
		panic(fmt.Sprintf("encoding the set ID input: %v", err))
	}
	return raw
}
