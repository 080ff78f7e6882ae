package main

import (
	"archive/tar"
	"os"
	"path/filepath"
	"testing"

	"github.com/blakesmith/ar"
)

// Grype finds no Debian package in a layer that has the status files but no entry for their
// directory. A scan would then pass without having checked HAProxy or OpenSSL.
func TestLayer_ListsPackageDirectoryForScanners(t *testing.T) {
	cache := t.TempDir()
	empty := []byte(ar.GLOBAL_HEADER)
	if err := os.WriteFile(filepath.Join(cache, "empty.deb"), empty, 0o644); err != nil {
		t.Fatal(err)
	}
	layer, err := options{cache: cache}.packageLayer([]pkg{{name: "empty", path: "empty.deb", sha256: hexSum(empty)}})
	if err != nil {
		t.Fatal(err)
	}
	content, err := layer.Uncompressed()
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	for archive := tar.NewReader(content); ; {
		header, err := archive.Next()
		if err != nil {
			t.Fatalf("looking for the directory var/lib/dpkg/status.d: %v", err)
		}
		if header.Name == "var/lib/dpkg/status.d/" && header.Typeflag == tar.TypeDir {
			return
		}
	}
}
