package checkpoint

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Family is the type of an artifact. The numeric values are part of the stored format. Newer
// releases may add families.
type Family int32

// The known families. GeneralCA is a CA bundle stored as a general file, whereas CA is stored in a
// Secret.
const (
	Map Family = iota + 1
	General
	Certificate
	CA
	CRTList
	GeneralCA
	// SecretFile and SensitiveMap are the sealed families. Their content and its hash are stored
	// only in Secrets. All other objects hold a seal (see Descriptor.Seal) instead, because short content
	// could be guessed from a plain hash.
	SecretFile
	SensitiveMap
)

// Kubernetes kinds of the objects that store templates, checkpoints and artifacts.
const (
	KindTemplate    = "HAProxyTemplateConfig"
	KindCfg         = "HAProxyCfg"
	KindMapFile     = "HAProxyMapFile"
	KindGeneralFile = "HAProxyGeneralFile"
	KindCRTListFile = "HAProxyCRTListFile"
	KindSecret      = "Secret"
)

// Group is the API group of all these kinds except Secret.
const Group = "haproxy-haptic.org"

// familyInfo holds the properties of one family.
type familyInfo struct {
	name, kind, fileKind string
	// stem follows "haproxy-" in the names of the family's children.
	stem                string
	ca, general, sealed bool
}

var families = [...]familyInfo{
	0:            {name: "unknown"},
	Map:          {name: "Map", kind: KindMapFile, fileKind: plan.FileMap, stem: "map"},
	General:      {name: "General", kind: KindGeneralFile, fileKind: plan.FileGeneral, stem: "file", general: true},
	Certificate:  {name: "Certificate", kind: KindSecret, fileKind: plan.FileCert, stem: "cert"},
	CA:           {name: "CA", kind: KindSecret, fileKind: plan.FileCA, stem: "ca", ca: true},
	CRTList:      {name: "CRTList", kind: KindCRTListFile, fileKind: plan.FileCRTList, stem: "crtlist"},
	GeneralCA:    {name: "GeneralCA", kind: KindGeneralFile, fileKind: plan.FileCA, stem: "file", ca: true, general: true},
	SecretFile:   {name: "Secret", kind: KindSecret, fileKind: plan.FileGeneral, stem: "secret", sealed: true},
	SensitiveMap: {name: "SensitiveMap", kind: KindSecret, fileKind: plan.FileMap, stem: "smap", sealed: true},
}

// Valid reports whether this release knows the family.
func (f Family) Valid() bool { return f >= Map && f <= SensitiveMap }

func (f Family) info() *familyInfo {
	if !f.Valid() {
		return &families[0]
	}
	return &families[f]
}

// String returns the name that the aggregated API shows for the family, or "unknown".
func (f Family) String() string { return f.info().name }

// Kind returns the Kubernetes kind that stores the family, or "" for an unknown family.
func (f Family) Kind() string { return f.info().kind }

// FileKind returns the plan.File kind of the family, or "" for an unknown family.
func (f Family) FileKind() string { return f.info().fileKind }

// IsCA reports whether the family holds CA certificates. This flag is hashed into the names of
// children.
func (f Family) IsCA() bool { return f.info().ca }

// IsSecret reports whether the family is stored in Secrets.
func (f Family) IsSecret() bool { return f.Kind() == KindSecret }

// ParseFamily is the inverse of Family.String. For an unknown name it returns a family that is not
// Valid.
func ParseFamily(name string) Family {
	f := Map
	for f.Valid() && f.String() != name {
		f++
	}
	return f
}

// IsContentViewable reports whether files of the named family may be shown to users who are
// allowed to read configurations. It is false for certificates, keys, CA bundles, secret files and
// unknown families.
func IsContentViewable(family string) bool {
	return family == Map.String() || family == General.String() || family == CRTList.String()
}

// IsSealed reports whether the family's content is identified by a seal instead of a plain hash.
func (f Family) IsSealed() bool { return f.info().sealed }

// ReferenceList returns the family whose list in status.auxiliaryFiles references the children of
// f.
func (f Family) ReferenceList() Family {
	switch f {
	case GeneralCA:
		return General
	case SensitiveMap:
		return SecretFile
	}
	return f
}

// NamedByFile reports whether artifacts of the family are identified by file name in the content
// checksum. All other families are identified by path.
func (f Family) NamedByFile() bool { return f.info().general }

// Descriptor describes one artifact without its content. The Go field names and their order are
// part of the stored JSON format.
type Descriptor struct {
	Family         Family
	ReloadOnChange bool
	Name           string
	Path           string
	RuntimePath    string
	// Seal identifies the content of a sealed family without allowing it to be guessed. It is empty for other
	// families. There are two kinds:
	//   - HAPTIC writes an HMAC, which cannot be verified without its key.
	//   - Holdfast writes "salted-" and a plain SHA-256. See SaltedSeal.
	Seal string `json:",omitempty"`
}

// normalized returns the descriptor as HAPTIC's loader interprets it. For most families the loader
// derives the name from the path and ignores the reload flag, regardless of the stored values.
func (d Descriptor) normalized() Descriptor {
	switch d.Family {
	case General, GeneralCA:
	case Map, SensitiveMap:
		d.Name = d.Path
	case Certificate, CA, CRTList, SecretFile:
		d.Name = path.Base(d.Path)
	}
	d.ReloadOnChange = d.ReloadOnChange && (d.Family == General || d.Family == SecretFile)
	return d
}

// hashInput returns the bytes that represent the artifact in the content checksum and the evidence
// digest: the seal of a secret file, and the content of any other file.
func (d Descriptor) hashInput(content []byte) []byte {
	if d.Family.IsSealed() {
		return []byte(d.Seal)
	}
	return content
}

// IdentityChecksum returns the checksum used in child names and set IDs: sealPrefix and the seal
// for a secret file, and the file checksum for any other file.
func (d Descriptor) IdentityChecksum(fileChecksum string) string {
	if d.Family.IsSealed() {
		return sealPrefix + d.Seal
	}
	return fileChecksum
}

// sealPrefix distinguishes a seal from a file checksum in fields that can hold either. Despite its text, it
// precedes both kinds of seal.
const sealPrefix = "hmac-sha256:"

// saltedPrefix starts the result of SaltedSeal.
const saltedPrefix = "salted-"

// SaltedSeal returns Holdfast's seal of a file. It adds no salt: the content must already include an unguessable value,
// such as a private key, which makes its plain hash safe to show. Everyone who may read the content can verify the seal.
func SaltedSeal(content []byte) string {
	return fmt.Sprintf("%s%x", saltedPrefix, sha256.Sum256(content))
}

func isSalted(seal string) bool { return strings.HasPrefix(seal, saltedPrefix) }

// identity returns the file name or path that precedes the content in the content checksum.
func (d Descriptor) identity() string {
	if d.Family.NamedByFile() {
		return d.Name
	}
	return d.Path
}

// Artifact is one auxiliary file of an output.
type Artifact struct {
	Descriptor
	Content []byte
}
