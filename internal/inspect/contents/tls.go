package contents

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Certificate is the certificate that is served for a TLS name.
type Certificate struct {
	// Path is the path of its file in the plan.
	Path string
	// Fingerprint is the SHA-256 digest of the leaf certificate, in hex.
	Fingerprint string
	NotAfter    time.Time
}

// TLSNames yields the known TLS names with their certificates, in no particular order.
func (t *Table) TLSNames() iter.Seq2[string, Certificate] { return maps.All(t.orEmpty().tls.names) }

// Certificate returns the certificate of a TLS name. A wildcard matches only itself.
func (t *Table) Certificate(name string) (Certificate, bool) {
	c, ok := t.orEmpty().tls.names[name]
	return c, ok
}

// CertificatePaths returns the files of all certificates for a TLS name, such as an RSA and an ECDSA one.
func (t *Table) CertificatePaths(name string) []string {
	first, ok := t.Certificate(name)
	if !ok {
		return nil
	}
	return append([]string{first.Path}, t.tls.furtherPaths[name]...)
}

// KnowsTLSNames reports whether all certificates could be read. A plan alone names only their files.
func (t *Table) KnowsTLSNames() bool { return !t.orEmpty().tls.incomplete }

// CertificateFiles returns the number of certificate files in the plan.
func (t *Table) CertificateFiles() (count int) {
	for _, f := range t.orEmpty().plan.Files {
		if f.Kind == plan.FileCert {
			count++
		}
	}
	return count
}

// tlsTable holds the TLS names of a table, and the parsed files that they were computed from.
type tlsTable struct {
	names map[string]Certificate
	// furtherPaths has the certificates that follow the first one of a name.
	furtherPaths map[string][]string
	// incomplete is true if a file could not be read, so there may be more names.
	incomplete bool
	// sources is only a guess from the plan, unless sourcesKnown is true.
	sources      []source
	sourcesKnown bool
	// lists and leaves cache the parsed files. A key includes the digest, so a changed file is parsed again.
	lists  map[plan.File][]plan.CRTListEntry
	leaves map[plan.File]leaf
}

// source is a crt-list, a certificate or a directory of certificates, as a listener names it.
type source struct {
	name   string
	isList bool
}

// leaf is the first certificate of a file. It has no names if the file is malformed.
type leaf struct {
	Certificate
	names sets.Set[string]
}

// newTLSTable finds the TLS names by following the references from listeners to certificates:
//
//	bind :443 ssl crt-list files/sites   a listener names a source
//	ssl/a.pem [alpn h2] a.example        a line of that crt-list names a certificate and its SNI filters
//
// A filter becomes a TLS name if the certificate covers it. configuration and the results of content may be nil. What
// previous has parsed is reused, and if a file is available from neither, the table is incomplete.
func newTLSTable(p *plan.Plan, configuration []byte, content func(string) []byte, previous *Table) *tlsTable {
	t := &tlsTable{}
	before := previous.tls

	// 1. Find out what the listeners load.
	if configuration != nil {
		t.sources = listenerSources(configuration)
		t.sourcesKnown = true
	} else if before.sourcesKnown && slices.Equal(coreSections(p), coreSections(previous.plan)) {
		// Listeners are in the core sections, so they are unchanged too.
		t.sources = before.sources
		t.sourcesKnown = true
	} else {
		// Guess from the plan. A listener may also load certificates directly, so any certificate may add unknown names.
		t.sources = declaredLists(p)
		t.incomplete = slices.ContainsFunc(p.Files, func(f plan.File) bool { return f.Kind == plan.FileCert })
	}

	sameSources := t.sourcesKnown && before.sourcesKnown && slices.Equal(t.sources, before.sources)
	if sameSources && !before.incomplete && sameTLSFiles(p, previous.plan) {
		return before
	}

	// 2. Collect the names. The first certificate for a name wins.
	t.names = make(map[string]Certificate, len(before.names))
	t.furtherPaths = map[string][]string{}
	t.lists = map[plan.File][]plan.CRTListEntry{}
	t.leaves = make(map[plan.File]leaf, len(before.leaves))
	b := tlsBuilder{tlsTable: t, plan: p, content: content, before: before, files: indexFiles(p)}
	for _, s := range t.sources {
		for _, file := range b.files.resolve(s.name) {
			if s.isList {
				b.addList(file)
			} else {
				b.addCertificate(file, nil)
			}
		}
	}
	return t
}

// sameTLSFiles compares the records of all files that can be certificates or crt-lists.
func sameTLSFiles(a, b *plan.Plan) bool {
	return slices.EqualFunc(a.Files, b.Files, func(x, y plan.File) bool {
		areOutcomes := x.Path == plan.OutcomesPath && y.Path == plan.OutcomesPath
		isUnrelated := x.Kind == plan.FileConfig || x.Kind == plan.FileMap || areOutcomes
		return x.Kind == y.Kind && (isUnrelated || x == y)
	})
}

// coreSections returns the sections that can contain listeners.
func coreSections(p *plan.Plan) (core []plan.Section) {
	for _, s := range p.Sections {
		if s.Kind == plan.SectionCore && !s.IsClientStore() {
			core = append(core, s)
		}
	}
	return core
}

// declaredLists returns the files that the plan itself identifies as crt-lists.
func declaredLists(p *plan.Plan) (sources []source) {
	for _, file := range p.Files {
		if _, listed := p.CRTLists[file.Path]; listed || file.Kind == plan.FileCRTList {
			sources = append(sources, source{name: file.Path, isList: true})
		}
	}
	return sources
}

// listenerSources returns what the bind and ssl-f-use lines of a configuration load. For speed, it parses only the
// lines that contain "crt".
func listenerSources(configuration []byte) (sources []source) {
	for rest := configuration; ; {
		at := bytes.Index(rest, []byte("crt"))
		if at < 0 {
			return sources
		}

		lineStart := bytes.LastIndexByte(rest[:at], '\n') + 1
		var line []byte
		line, rest, _ = bytes.Cut(rest[lineStart:], []byte("\n"))
		words := syntax.Words(string(line))
		isListener := len(words) > 0 && (words[0] == "bind" || words[0] == "ssl-f-use")
		if !isListener {
			continue
		}

		for i, keyword := range words[:len(words)-1] {
			s := source{name: words[i+1], isList: keyword == "crt-list"}
			loadsCertificates := s.isList || keyword == "crt" || keyword == "default-crt"
			if loadsCertificates && !slices.Contains(sources, s) {
				sources = append(sources, s)
			}
		}
	}
}

// fileIndex finds the files that a configuration refers to.
type fileIndex struct {
	files []plan.File
	// byPath and byName have indexes of files.
	byPath, byName map[string]int
	// byDirectory has the indexes of the certificates, by the last element of their directory.
	byDirectory map[string][]int
}

func indexFiles(p *plan.Plan) fileIndex {
	index := fileIndex{
		files:       p.Files,
		byPath:      make(map[string]int, len(p.Files)),
		byName:      make(map[string]int, len(p.Files)),
		byDirectory: map[string][]int{},
	}
	for i, file := range p.Files {
		if file.Kind == plan.FileConfig || file.Kind == plan.FileMap {
			continue
		}

		directory, name := path.Split(file.Path)
		index.byPath[file.Path] = i
		if other, taken := index.byName[name]; !taken || p.Files[other].Kind != plan.FileCert {
			index.byName[name] = i
		}
		if file.Kind == plan.FileCert {
			directory = path.Base(directory)
			index.byDirectory[directory] = append(index.byDirectory[directory], i)
		}
	}
	return index
}

// resolve returns the file with the given path, or the certificates of a directory. It falls back to the last
// element of the path, because a configuration can use absolute paths, crt-base or a crt-store.
func (x fileIndex) resolve(name string) (files []plan.File) {
	if i, ok := x.byPath[name]; ok {
		return x.files[i : i+1]
	}
	if i, ok := x.byName[path.Base(name)]; ok {
		return x.files[i : i+1]
	}

	for _, i := range x.byDirectory[path.Base(name)] {
		files = append(files, x.files[i])
	}
	return files
}

// tlsBuilder fills a tlsTable.
type tlsBuilder struct {
	*tlsTable
	plan    *plan.Plan
	content func(string) []byte
	before  *tlsTable
	files   fileIndex
}

func (b *tlsBuilder) addList(file plan.File) {
	entries, ok := b.readList(file)
	if !ok {
		b.incomplete = true
		return
	}

	b.lists[file] = entries
	for _, entry := range entries {
		for _, certificate := range b.files.resolve(entry.Cert) {
			b.addCertificate(certificate, entry.SNIFilters)
		}
	}
}

// readList returns the entries of a crt-list, or false if its content is not available.
func (b *tlsBuilder) readList(file plan.File) ([]plan.CRTListEntry, bool) {
	if list, ok := b.plan.CRTLists[file.Path]; ok {
		return list.Entries, true
	}
	if entries, ok := b.before.lists[file]; ok {
		return entries, true
	}
	content := b.content(file.Path)
	return ParseCRTList(string(content)), content != nil || file.Size == 0
}

// ParseCRTList returns the entries of a crt-list, without their options.
func ParseCRTList(content string) (entries []plan.CRTListEntry) {
	for text := range strings.Lines(content) {
		if line := syntax.ParseCRTListLine(text); line.Certificate != "" {
			entries = append(entries, plan.CRTListEntry{Cert: line.Certificate, SNIFilters: line.Filters})
		}
	}
	return entries
}

// addCertificate adds the filters that the certificate covers. Without a positive filter, HAProxy uses the
// certificate's own names.
func (b *tlsBuilder) addCertificate(file plan.File, filters []string) {
	l, ok := b.readLeaf(file)
	if !ok {
		b.incomplete = true
		return
	}

	b.leaves[file] = l

	isPositive := func(filter string) bool { return !strings.HasPrefix(filter, "!") }
	if slices.ContainsFunc(filters, isPositive) {
		for _, filter := range filters {
			if isPositive(filter) {
				b.addName(strings.ToLower(filter), l)
			}
		}
		return
	}

	for name := range l.names {
		if !slices.Contains(filters, "!"+name) {
			b.addName(name, l)
		}
	}
}

// addName records a certificate for a TLS name, provided that it covers the name.
func (b *tlsBuilder) addName(name string, l leaf) {
	if !l.covers(name) {
		return
	}
	switch first, taken := b.names[name]; {
	case !taken:
		b.names[name] = l.Certificate
	case first.Path != l.Path:
		b.furtherPaths[name] = append(b.furtherPaths[name], l.Path)
	}
}

// readLeaf returns the first certificate of a file, or false if its content is not available.
func (b *tlsBuilder) readLeaf(file plan.File) (leaf, bool) {
	if l, ok := b.leaves[file]; ok {
		return l, true
	}
	if l, ok := b.before.leaves[file]; ok {
		return l, true
	}
	content := b.content(file.Path)
	return parseLeaf(file.Path, content), content != nil || file.Size == 0
}

// ParseCertificate parses the first certificate of a PEM file, and leaves its Path empty. names are its DNS names,
// or its common name if it has none. ok is false if that certificate is missing or malformed.
func ParseCertificate(content []byte) (c Certificate, names []string, ok bool) {
	block, rest := pem.Decode(content)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}

	if block == nil {
		return Certificate{}, nil, false
	}

	parsed, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return Certificate{}, nil, false
	}

	names = parsed.DNSNames
	if len(names) == 0 && parsed.Subject.CommonName != "" {
		names = []string{parsed.Subject.CommonName}
	}

	sum := sha256.Sum256(block.Bytes)
	return Certificate{Fingerprint: hex.EncodeToString(sum[:]), NotAfter: parsed.NotAfter}, names, true
}

func parseLeaf(path string, content []byte) leaf {
	certificate, names, ok := ParseCertificate(content)
	if !ok {
		return leaf{}
	}
	certificate.Path = path
	l := leaf{Certificate: certificate, names: sets.New[string]()}
	for _, name := range names {
		l.names.Insert(strings.ToLower(name))
	}
	return l
}

func (l leaf) covers(name string) bool {
	return l.names.HasAny(name, model.WildcardOf(name))
}
