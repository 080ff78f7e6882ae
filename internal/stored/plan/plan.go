package plan

// Values of Plan.SchemaVersion. Plans with another version are rejected, never partially decoded.
const (
	// SchemaVersion is HAPTIC's format, and that of every plan that pods receive.
	SchemaVersion = 1
	// PackedSchemaVersion is used only for storage. See Plan.OmitsMapEntries.
	PackedSchemaVersion = 2
	// ChunkedSchemaVersion replaces PackedSchemaVersion in a large fleet. See Plan.IsChunked.
	ChunkedSchemaVersion = 3
)

// MaxPathBytes limits the length of a runtime path.
const MaxPathBytes = 255

// ConfigPath is the runtime path of the configuration in every plan.
const ConfigPath = "haproxy.cfg"

// OutcomesPath is the runtime path of the file that says what became of each Ingress. HAProxy does not read it, and no
// template can declare a file there.
const OutcomesPath = "holdfast.outcomes"

// Values of Section.Kind. A core section is any text that is neither a profile nor a backend.
const (
	SectionCore    = "core"
	SectionProfile = "profile"
	SectionBackend = "backend"
)

// Values of Backend.Shape. A dynamic backend can be created and given servers through HAProxy's
// runtime API. Creating a structural backend needs a reload, but its servers may still be added at runtime.
const (
	ShapeDynamic    = "dynamic"
	ShapeStructural = "structural"
)

// Values of File.Kind.
const (
	FileConfig  = "config"
	FileMap     = "map"
	FileCert    = "cert"
	FileCA      = "ca"
	FileCRTList = "crtlist"
	FileGeneral = "general"
)

// Plan describes the structure of one output. The field order and JSON tags are part of the stored
// format, because the ID is a digest of the encoding. For the same reason, nil and empty
// collections are not interchangeable. A new field must also be added to marshal.go.
type Plan struct {
	SchemaVersion int                `json:"schemaVersion"`
	ID            string             `json:"id"`
	Sections      []Section          `json:"sections"`
	Backends      map[string]Backend `json:"backends"`
	Profiles      map[string]Profile `json:"profiles"`
	Maps          map[string]Map     `json:"maps"`
	CRTLists      map[string]CRTList `json:"crtLists,omitempty"`
	Files         []File             `json:"files"`
	// Routes is the number of routes in the omitted map entries. Only the plan of a packed checkpoint has it.
	Routes *int `json:"holdfastRoutes,omitempty"`
}

// HasCurrentSchema reports whether p is not nil and has SchemaVersion.
func (p *Plan) HasCurrentSchema() bool { return p != nil && p.SchemaVersion == SchemaVersion }

// OmitsMapEntries reports whether p is the plan of a packed checkpoint, whose map entries are only in the map files.
// Package pack restores them. HAPTIC may use the same version for another format, so the version alone is not enough.
func (p *Plan) OmitsMapEntries() bool {
	return (p.SchemaVersion == PackedSchemaVersion && p.Routes != nil) || p.IsChunked()
}

// IsChunked reports whether p is the packed plan of a large fleet. The Large limits apply to its checkpoint, whose
// large files are stored in chunks.
func (p *Plan) IsChunked() bool { return p.SchemaVersion == ChunkedSchemaVersion && p.Routes != nil }

// Section describes a contiguous part of the configuration. Concatenating all sections in order
// gives the whole configuration. Length is in bytes.
type Section struct {
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	TextDigest string `json:"textDigest"`
	Length     int64  `json:"length"`
}

// Backend is the record from which a backend section was generated.
type Backend struct {
	Name          string    `json:"name"`
	Profile       string    `json:"profile,omitempty"`
	Mode          string    `json:"mode,omitempty"`
	GUID          string    `json:"guid,omitempty"`
	Balance       string    `json:"balance,omitempty"`
	HashType      string    `json:"hashType,omitempty"`
	Shape         string    `json:"shape"`
	ShapeReason   string    `json:"shapeReason,omitempty"`
	Servers       []Server  `json:"servers,omitempty"`
	DefaultServer []Keyword `json:"defaultServer,omitempty"`

	// BodyDigest and CommentsDigest are the LinesDigest of the backend's own directives and of its comments.
	BodyDigest     string `json:"bodyDigest"`
	CommentsDigest string `json:"commentsDigest"`
	// RecordDigest covers all fields except itself and TextDigest. Verification recomputes it. See ComputeRecordDigest.
	RecordDigest string `json:"recordDigest"`
	// TextDigest is the digest of the backend's whole section in the configuration.
	TextDigest string `json:"textDigest"`
}

// Server describes one server line.
type Server struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Port    int64  `json:"port"`
	// Weight is nil if the line has no weight. Zero is a valid weight.
	Weight   *int64    `json:"weight,omitempty"`
	Disabled bool      `json:"disabled,omitempty"`
	GUID     string    `json:"guid,omitempty"`
	Comment  string    `json:"comment,omitempty"`
	Extra    []Keyword `json:"extra,omitempty"`
	// Template is the number of slots of a server-template line, or 0 for a server line.
	Template int64 `json:"template,omitempty"`
}

// Keyword is an HAProxy keyword with its arguments.
type Keyword struct {
	Name string   `json:"name"`
	Args []string `json:"args,omitempty"`
}

// Profile is a named defaults section that backends share.
type Profile struct {
	Name       string `json:"name"`
	BodyDigest string `json:"bodyDigest"`
	// HasRules is only stored and restored, because it is part of the plan's ID.
	HasRules bool `json:"hasRules,omitempty"`
}

// Map holds the entries of one map file, unless its plan omits them.
type Map struct {
	Path string `json:"path"`
	// Ordered means that the order of the entries matters. It is true for every map that Holdfast renders.
	Ordered bool       `json:"ordered"`
	Entries []MapEntry `json:"entries,omitempty"`
}

// MapEntry is one line of a map file: the key and the rest of the line.
type MapEntry struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// CRTList holds the entries of one crt-list file.
type CRTList struct {
	Path    string         `json:"path"`
	Entries []CRTListEntry `json:"entries,omitempty"`
}

// CRTListEntry is one line of a crt-list.
type CRTListEntry struct {
	Cert       string    `json:"cert"`
	Options    []Keyword `json:"options,omitempty"`
	SNIFilters []string  `json:"sniFilters,omitempty"`
}

// File describes one file of the output, which may be the configuration itself. Path is the
// runtime path, relative to the directory that holds all files. Size is in bytes.
type File struct {
	Path           string `json:"path"`
	Kind           string `json:"kind"`
	ReloadOnChange bool   `json:"reloadOnChange"`
	// Digest is empty if Seal is set.
	Digest string `json:"digest"`
	Size   int64  `json:"size"`
	// Seal is the keyed or salted hash of a secret file. See checkpoint.Descriptor.
	Seal string `json:"seal,omitempty"`
}
