package checkpoint

import (
	"path"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// Family is what kind of auxiliary file an artifact is. The number is part of
// the wire format; later releases may know more of them.
type Family int32

// The families that this package knows.
const (
	Map Family = iota + 1
	General
	Certificate
	CA
	CRTList
	GeneralCA
	// SecretFile and SensitiveMap are stored in Secrets alone. Everything else shows
	// their seal, a keyed digest, in place of a hash by which short content could be
	// guessed.
	SecretFile
	SensitiveMap
)

// Kinds of the objects that store artifacts and checkpoints.
const (
	KindTemplate    = "HAProxyTemplateConfig"
	KindCfg         = "HAProxyCfg"
	KindMapFile     = "HAProxyMapFile"
	KindGeneralFile = "HAProxyGeneralFile"
	KindCRTListFile = "HAProxyCRTListFile"
	KindSecret      = "Secret"
)

// Group is that of every stored kind but Secrets.
const Group = "haproxy-haptic.org"

// traits is what differs from family to family.
type traits struct {
	name, kind, fileKind string
	// stem begins the names of objects that store the family.
	stem               string
	ca, general, keyed bool
}

var families = [...]traits{
	0:            {name: "unknown"},
	Map:          {name: "Map", kind: KindMapFile, fileKind: plan.FileMap, stem: "map"},
	General:      {name: "General", kind: KindGeneralFile, fileKind: plan.FileGeneral, stem: "file", general: true},
	Certificate:  {name: "Certificate", kind: KindSecret, fileKind: plan.FileCert, stem: "cert"},
	CA:           {name: "CA", kind: KindSecret, fileKind: plan.FileCA, stem: "ca", ca: true},
	CRTList:      {name: "CRTList", kind: KindCRTListFile, fileKind: plan.FileCRTList, stem: "crtlist"},
	GeneralCA:    {name: "GeneralCA", kind: KindGeneralFile, fileKind: plan.FileCA, stem: "file", ca: true, general: true},
	SecretFile:   {name: "Secret", kind: KindSecret, fileKind: plan.FileGeneral, stem: "secret", keyed: true},
	SensitiveMap: {name: "SensitiveMap", kind: KindSecret, fileKind: plan.FileMap, stem: "smap", keyed: true},
}

// Valid tells whether this package knows the family.
func (f Family) Valid() bool { return f >= Map && f <= SensitiveMap }

func (f Family) traits() *traits {
	if !f.Valid() {
		return &families[0]
	}
	return &families[f]
}

// String is the family's name as views show it, or "unknown".
func (f Family) String() string { return f.traits().name }

// Kind is the kind of the object that stores the family, or nothing.
func (f Family) Kind() string { return f.traits().kind }

// FileKind is the kind of the family's files in a plan, or nothing.
func (f Family) FileKind() string { return f.traits().fileKind }

// IsCA tells whether the family holds certificate authorities, which is part of
// a child's content suffix.
func (f Family) IsCA() bool { return f.traits().ca }

// IsSecret tells whether the family is stored in Secrets.
func (f Family) IsSecret() bool { return f.Kind() == KindSecret }

// FamilyNamed is the family that views show by a name, and none of those above if it is
// not known.
func FamilyNamed(name string) Family {
	f := Map
	for f.Valid() && f.String() != name {
		f++
	}
	return f
}

// IsShown tells by a family's name whether its content may be shown to those who may read
// configurations. Certificates, keys and bundles never are, nor is what is not known.
func IsShown(family string) bool {
	return family == Map.String() || family == General.String() || family == CRTList.String()
}

// IsKeyed tells whether the family's content is known by a seal only.
func (f Family) IsKeyed() bool { return f.traits().keyed }

// List is the family whose reference list names the family's objects.
func (f Family) List() Family {
	switch f {
	case GeneralCA:
		return General
	case SensitiveMap:
		return SecretFile
	}
	return f
}

// NamedByFile tells whether the family's identity in the content checksum is
// the file name; otherwise it is the path.
func (f Family) NamedByFile() bool { return f.traits().general }

// Descriptor is what an output declares about one artifact. Its JSON members
// are the Go field names in this order: part of the wire format.
type Descriptor struct {
	Family         Family
	ReloadOnChange bool
	Name           string
	Path           string
	RuntimePath    string
	// Seal is the keyed digest of the content, of families that have one.
	Seal string `json:",omitempty"`
}

// settled is the descriptor as readers take it: a name that follows from the path,
// and a reload flag that follows from the family, are not the writer's to say.
func (d Descriptor) settled() Descriptor {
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

// hashed is what stands for the content in digests of the whole.
func (d Descriptor) hashed(content []byte) []byte {
	if d.Family.IsKeyed() {
		return []byte(d.Seal)
	}
	return content
}

// identityChecksum is what names and set IDs know the content by.
func (d Descriptor) identityChecksum(fileChecksum string) string {
	if d.Family.IsKeyed() {
		return sealPrefix + d.Seal
	}
	return fileChecksum
}

// sealPrefix marks a seal where a file checksum could stand.
const sealPrefix = "hmac-sha256:"

// identity is the text that enters the content checksum before the content.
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
