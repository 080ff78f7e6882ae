package plan

import "github.com/holdfast-project/holdfast/internal/util/jsonwrite"

// This file has the only encoder of plans. The JSON tags serve decoding, and a test compares the two for every field.

// Marshal returns the canonical encoding of the plan, including its current ID. It is that of encoding/json: fields in
// declaration order, sorted map keys and no whitespace.
func (p *Plan) Marshal() ([]byte, error) {
	w := jsonwrite.New(p.estimateSize())
	w.Begin()
	w.Int("schemaVersion", int64(p.SchemaVersion))
	w.String("id", p.ID)
	jsonwrite.List(w, "sections", p.Sections, Section.writeJSON)
	jsonwrite.Map(w, "backends", p.Backends, Backend.WriteJSON)
	jsonwrite.Map(w, "profiles", p.Profiles, Profile.writeJSON)
	jsonwrite.Map(w, "maps", p.Maps, Map.writeJSON)
	if len(p.CRTLists) > 0 {
		jsonwrite.Map(w, "crtLists", p.CRTLists, CRTList.writeJSON)
	}

	jsonwrite.List(w, "files", p.Files, File.writeJSON)
	if p.Routes != nil {
		w.Int("holdfastRoutes", int64(*p.Routes))
	}

	w.End()
	return w.Bytes(), nil
}

// estimateSize returns a little more than the usual size of the encoding in bytes. A result that is too low costs one copy.
// The numbers are the sizes of the field names and the short values.
func (p *Plan) estimateSize() int {
	size := 256 + 128*(len(p.Profiles)+len(p.Maps))
	for _, s := range p.Sections {
		size += 76 + len(s.Name)
	}

	for name, b := range p.Backends {
		size += len(name) + b.estimateSize()
	}

	for _, m := range p.Maps {
		for _, e := range m.Entries {
			size += 22 + len(e.Key) + len(e.Value)
		}
	}

	for _, f := range p.Files {
		size += 92 + len(f.Path) + len(f.Seal)
	}
	return size + size/64
}

func (b *Backend) estimateSize() int {
	return 184 + len(b.Name) + len(b.Profile) + 2*len(b.ShapeReason) + 80*len(b.Servers) + 48*len(b.DefaultServer)
}

func (s Section) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("kind", s.Kind)
	w.String("name", s.Name)
	w.String("textDigest", s.TextDigest)
	w.Int("length", s.Length)
	w.End()
}

// WriteJSON writes the canonical encoding of the backend.
func (b Backend) WriteJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("name", b.Name)
	w.OptionalString("profile", b.Profile)
	w.OptionalString("mode", b.Mode)
	w.OptionalString("guid", b.GUID)
	w.OptionalString("balance", b.Balance)
	w.OptionalString("hashType", b.HashType)
	w.String("shape", b.Shape)
	w.OptionalString("shapeReason", b.ShapeReason)
	jsonwrite.OptionalList(w, "servers", b.Servers, Server.writeJSON)
	jsonwrite.OptionalList(w, "defaultServer", b.DefaultServer, Keyword.writeJSON)
	w.String("bodyDigest", b.BodyDigest)
	w.String("commentsDigest", b.CommentsDigest)
	w.String("recordDigest", b.RecordDigest)
	w.String("textDigest", b.TextDigest)
	w.End()
}

func (s Server) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("name", s.Name)
	w.String("address", s.Address)
	w.Int("port", s.Port)
	if s.Weight != nil {
		w.Int("weight", *s.Weight)
	}

	w.OptionalBool("disabled", s.Disabled)
	w.OptionalString("guid", s.GUID)
	w.OptionalString("comment", s.Comment)
	jsonwrite.OptionalList(w, "extra", s.Extra, Keyword.writeJSON)
	w.OptionalInt("template", s.Template)
	w.End()
}

func (k Keyword) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("name", k.Name)
	w.OptionalStrings("args", k.Args)
	w.End()
}

func (p Profile) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("name", p.Name)
	w.String("bodyDigest", p.BodyDigest)
	w.OptionalBool("hasRules", p.HasRules)
	w.End()
}

func (m Map) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("path", m.Path)
	w.Bool("ordered", m.Ordered)
	jsonwrite.OptionalList(w, "entries", m.Entries, MapEntry.writeJSON)
	w.End()
}

func (e MapEntry) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("key", e.Key)
	w.String("value", e.Value)
	w.End()
}

func (l CRTList) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("path", l.Path)
	jsonwrite.OptionalList(w, "entries", l.Entries, CRTListEntry.writeJSON)
	w.End()
}

func (e CRTListEntry) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("cert", e.Cert)
	jsonwrite.OptionalList(w, "options", e.Options, Keyword.writeJSON)
	w.OptionalStrings("sniFilters", e.SNIFilters)
	w.End()
}

func (f File) writeJSON(w *jsonwrite.Writer) {
	w.Begin()
	w.String("path", f.Path)
	w.String("kind", f.Kind)
	w.Bool("reloadOnChange", f.ReloadOnChange)
	w.String("digest", f.Digest)
	w.Int("size", f.Size)
	w.OptionalString("seal", f.Seal)
	w.End()
}
