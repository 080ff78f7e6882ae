package record

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// MaxContentBytes bounds the encoded content of one record.
const MaxContentBytes = checkpoint.MaxTotalBytes

var (
	// ErrContentModified means that content does not have the digest that its record signs.
	ErrContentModified = errors.New("the content does not match the digest in its record")
	errMalformed       = errors.New("malformed data")
)

// Content is the part of a record that needs the permission to read configuration text.
type Content struct {
	// Checksum identifies the checkpoint that the content was taken from.
	Checksum string
	// Shape is a digest that is equal for outputs that differ only in servers.
	Shape string
	// Files is keyed by path. It must not have a file that is stored in a Secret.
	Files map[string][]byte
	// Routes lists all routes. It should be sorted, so that consecutive versions are similar.
	Routes []contents.Route
	// Certificates maps each TLS name to the fingerprint of its certificate.
	Certificates map[string]string
	// Versions maps the path of each file that is excluded from Files, such as a certificate, to a value that changes with the file.
	Versions map[string]string
	// Template is empty in the content of release 0.2.0 and earlier.
	Template TemplateKind
}

// TemplateKind says whether the maps of an output prove its protections. Only TemplateBuiltIn does. A release whose maps
// older readers would misjudge must therefore write a new value.
type TemplateKind string

// Values of TemplateKind.
const (
	TemplateBuiltIn TemplateKind = "built-in"
	TemplateCustom  TemplateKind = "custom"
)

// templateKey names the version row that stores Content.Template. No file has that path. A tag of its own would make
// release 0.2.0 reject the content.
const templateKey = "kind of template"

// Each row of encoded content is a tag, three fields of the form LENGTH:BYTES, and a newline. Files
// are not escaped. For example, the file "a.map" with the content "x y" is the row "F5:a.map0:3:x y".
const (
	tagHeader      = 'H'
	tagFile        = 'F'
	tagRoute       = 'R'
	tagCertificate = 'C'
	tagVersion     = 'V'
)

func appendField[T string | []byte](out []byte, field T) []byte {
	out = strconv.AppendInt(out, int64(len(field)), 10)
	return append(append(out, ':'), field...)
}

func appendRow[T string | []byte](out []byte, tag byte, a, b string, c T) []byte {
	out = appendField(append(out, tag), a)
	out = appendField(out, b)
	return append(appendField(out, c), '\n')
}

// Encode returns the bytes whose digest a record signs. The salt must be random, so that viewers
// cannot test guesses against that digest.
func (c *Content) Encode(salt [16]byte) []byte {
	const typicalRowBytes = 128
	size := typicalRowBytes * (1 + len(c.Files) + len(c.Routes) + len(c.Certificates) + len(c.Versions))
	for _, file := range c.Files {
		size += len(file)
	}

	out := appendRow(make([]byte, 0, size), tagHeader, c.Checksum, c.Shape, salt[:])
	if c.Template != "" {
		out = appendRow(out, tagVersion, templateKey, "", string(c.Template))
	}

	for _, path := range slices.Sorted(maps.Keys(c.Files)) {
		out = appendRow(out, tagFile, path, "", c.Files[path])
	}

	for _, route := range c.Routes {
		out = appendRow(out, tagRoute, route.Map, route.Key, route.Backend)
	}

	for _, name := range slices.Sorted(maps.Keys(c.Certificates)) {
		out = appendRow(out, tagCertificate, name, "", c.Certificates[name])
	}

	for _, path := range slices.Sorted(maps.Keys(c.Versions)) {
		out = appendRow(out, tagVersion, path, "", c.Versions[path])
	}
	return out
}

// DecodeContent checks raw against a record's digest and decodes it. The files share memory with raw.
func DecodeContent(raw []byte, digest string) (*Content, error) {
	return decodeContent(raw, digest, true)
}

// DecodeFiles is like DecodeContent, but omits Routes, Certificates and Versions, which have thousands of entries.
func DecodeFiles(raw []byte, digest string) (*Content, error) {
	return decodeContent(raw, digest, false)
}

func decodeContent(raw []byte, digest string, withLists bool) (*Content, error) {
	if len(raw) > MaxContentBytes || Digest(raw) != digest {
		return nil, ErrContentModified
	}

	c := &Content{Files: map[string][]byte{}, Certificates: map[string]string{}, Versions: map[string]string{}}
	for len(raw) > 0 {
		tag := raw[0]
		raw = raw[1:]
		var fields [3][]byte
		for i := range fields {
			length, rest, _ := bytes.Cut(raw, []byte(":"))
			n, err := strconv.Atoi(string(length))
			if err != nil || n < 0 || n >= len(rest) {
				return nil, errMalformed
			}

			fields[i] = rest[:n:n]
			raw = rest[n:]
		}

		raw = raw[len("\n"):]
		if tag == tagVersion && string(fields[0]) == templateKey {
			c.Template = TemplateKind(fields[2])
			continue
		}

		isListEntry := tag == tagRoute || tag == tagCertificate || tag == tagVersion
		if isListEntry && !withLists {
			break // Encode writes the lists last
		}

		switch tag {
		case tagHeader:
			c.Checksum = string(fields[0])
			c.Shape = string(fields[1])
		case tagFile:
			c.Files[string(fields[0])] = fields[2]
		case tagRoute:
			c.Routes = append(c.Routes, contents.Route{Map: string(fields[0]), Key: string(fields[1]), Backend: string(fields[2])})
		case tagCertificate:
			c.Certificates[string(fields[0])] = string(fields[2])
		case tagVersion:
			c.Versions[string(fields[0])] = string(fields[2])
		default:
			return nil, errMalformed
		}
	}
	return c, nil
}
