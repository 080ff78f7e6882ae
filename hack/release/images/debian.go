package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/blakesmith/ar"
	"github.com/ulikunitz/xz"
)

// errGone reports that the mirror no longer has a pinned package.
var errGone = errors.New("replaced by a newer package")

// pkg is a Debian package pinned by hack/setup/haproxy-lock.sh.
type pkg struct{ arch, name, version, sha256, path string }

// readLock parses a lock file into packages by architecture.
func readLock(file string) (map[string][]pkg, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	packages := map[string][]pkg{}
	for line := range strings.Lines(string(raw)) {
		f := strings.Fields(line)
		if len(f) != 5 {
			return nil, fmt.Errorf("%s: found %q, expected architecture, name, version, SHA-256 and path", file, line)
		}
		packages[f[0]] = append(packages[f[0]], pkg{arch: f[0], name: f[1], version: f[2], sha256: f[3], path: f[4]})
	}
	return packages, nil
}

// These patterns select HAProxy's libraries and licenses, and the public CA certificates.
var (
	needed      = regexp.MustCompile(`^(usr/)?lib(64)?((/[^/]+)?/[^/]+\.so[.0-9]*)?$|^usr/lib/os-release$|^usr/share/doc/[^/]+(/copyright)?$`)
	authorities = regexp.MustCompile(`^usr/share/ca-certificates/.*\.crt$`)
)

// writePackages adds HAProxy, its libraries, a shell and the public CA bundle to a layer.
func (o options) writePackages(w *tar.Writer, packages []pkg) error {
	if len(packages) == 0 {
		return fmt.Errorf("%s pins no packages for this architecture", o.lock)
	}

	var trusted bytes.Buffer
	for _, p := range packages {
		deb, err := o.fetch(p)
		if err != nil {
			return fmt.Errorf("package %s %s: %w", p.name, p.version, err)
		}
		if err := unpack(w, deb, &trusted); err != nil {
			return fmt.Errorf("unpack %s %s: %w", p.name, p.version, err)
		}
	}

	if err := writeFile(w, caBundle, 0o644, trusted.Bytes()); err != nil {
		return err
	}
	// OpenSSL's default certificate directory.
	return w.WriteHeader(&tar.Header{Name: "usr/lib/ssl/certs", Typeflag: tar.TypeSymlink, Linkname: "/etc/ssl/certs", Mode: 0o777, ModTime: time.Unix(0, 0)})
}

// fetch returns a package from the cache or the mirror and verifies its checksum.
func (o options) fetch(p pkg) ([]byte, error) {
	file := filepath.Join(o.cache, path.Base(p.path))
	if deb, err := os.ReadFile(file); err == nil && hexSum(deb) == p.sha256 {
		return deb, nil
	}
	url := strings.TrimSuffix(o.mirror, "/") + "/" + p.path
	response, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%s: %w", url, errGone)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, response.Status)
	}
	deb, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if found := hexSum(deb); found != p.sha256 {
		return nil, fmt.Errorf("%s: SHA-256 is %s, expected %s", url, found, p.sha256)
	}
	if err := os.MkdirAll(o.cache, 0o755); err != nil {
		return nil, err
	}
	return deb, os.WriteFile(file, deb, 0o644)
}

func hexSum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// unpack writes the needed files of a package to w and appends its CA certificates to trusted.
func unpack(w *tar.Writer, deb []byte, trusted *bytes.Buffer) error {
	members := ar.NewReader(bytes.NewReader(deb))
	for {
		member, err := members.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if member.Name != "data.tar.xz" {
			continue
		}
		archive, err := xz.NewReader(members)
		if err != nil {
			return fmt.Errorf("%s: %w", member.Name, err)
		}
		if err := unpackArchive(w, archive, trusted); err != nil {
			return fmt.Errorf("%s: %w", member.Name, err)
		}
	}
}

func unpackArchive(w *tar.Writer, archive io.Reader, trusted *bytes.Buffer) error {
	return forEachFile(archive, func(header *tar.Header, file io.Reader) error {
		name := path.Clean(header.Name)
		link := header.Typeflag == tar.TypeSymlink
		if header.Typeflag != tar.TypeReg && !link {
			return nil
		}
		content, err := io.ReadAll(file)
		if err != nil {
			return err
		}
		switch {
		case name == "usr/sbin/haproxy":
			err = writeFile(w, officialBinary, header.Mode, withoutJemalloc(content))
		case name == "usr/bin/dash":
			err = writeFile(w, "bin/sh", header.Mode, content)
		case authorities.MatchString(name):
			_, err = trusted.Write(content)
		case needed.MatchString(name) && link:
			err = w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: header.Linkname, Mode: 0o777, ModTime: time.Unix(0, 0)})
		case needed.MatchString(name):
			err = writeFile(w, name, header.Mode, content)
		}
		return err
	})
}

// withoutJemalloc makes an executable use glibc's allocator, as the official image does. It renames the required
// library to libc, which is loaded anyway. The new name is padded, so that no offset in the file changes.
func withoutJemalloc(executable []byte) []byte {
	jemalloc := []byte("libjemalloc.so.2")
	libc := make([]byte, len(jemalloc))
	copy(libc, "libc.so.6")
	return bytes.ReplaceAll(executable, jemalloc, libc)
}
