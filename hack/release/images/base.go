package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

const (
	// caBundle is where Go programs look for the public CA certificates.
	caBundle = "etc/ssl/certs/ca-certificates.crt"
	// defaultPath is the PATH that container runtimes use for an image that sets none.
	defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// resolveTimeout ends the wait for a registry behind a firewall that drops packets.
	resolveTimeout = time.Minute
)

// base is the third-party software of an image, for one architecture. The zero value is an empty image.
type base struct {
	reference  string // the base image with its digest, if there is one
	layers     []v1.Layer
	env        []string
	publicCAs  v1.Layer // only caBundle, for images without HAProxy
	components []cdx.Component
}

// resolve returns the image's reference with its current digest. It fails if an architecture is missing.
func resolve(image string, archs []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", err
	}
	manifest, err := remote.Get(ref, loggedIn, remote.WithContext(ctx))
	if err != nil {
		return "", err
	}
	tagged, _, _ := strings.Cut(image, "@")
	pinned := tagged + "@" + manifest.Digest.String()
	for _, arch := range archs {
		if _, _, err := getImage(ctx, pinned, arch); err != nil {
			return "", err
		}
	}
	return pinned, nil
}

// pullBase reads a base image. The reference must have a digest.
func pullBase(reference, arch string) (base, error) {
	image, config, err := getImage(context.Background(), reference, arch)
	if err != nil {
		return base{}, err
	}
	b := base{reference: reference, env: config.Env}
	b.layers, err = image.Layers()
	if err != nil {
		return base{}, err
	}
	bundle, err := inspect(image, b.searchPath())
	if err != nil {
		return base{}, err
	}
	tagged, digest, _ := strings.Cut(reference, "@")
	b.components = []cdx.Component{{Type: cdx.ComponentTypeContainer, Name: tagged, Version: digest}}
	b.publicCAs, err = newLayer(func(w *tar.Writer) error { return writeFile(w, caBundle, 0o644, bundle) })
	return b, err
}

// getImage returns the Linux image for an architecture. Its layers are downloaded when they are read.
func getImage(ctx context.Context, reference, arch string) (v1.Image, v1.Config, error) {
	ref, err := name.NewDigest(reference)
	if err != nil {
		return nil, v1.Config{}, err
	}
	platform := v1.Platform{OS: "linux", Architecture: arch}
	image, err := remote.Image(ref, loggedIn, remote.WithContext(ctx), remote.WithPlatform(platform))
	if err != nil {
		return nil, v1.Config{}, err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, v1.Config{}, err
	}
	// remote.Image ignores the platform unless the reference names an index.
	if file.OS != platform.OS || file.Architecture != arch {
		return nil, v1.Config{}, fmt.Errorf("the image is for %s/%s, but ARCHS includes %s", file.OS, file.Architecture, arch)
	}
	return image, file.Config, nil
}

// inspect checks that the image has haproxy in a directory of searchPath, and returns its CA bundle.
func inspect(image v1.Image, searchPath []string) ([]byte, error) {
	content := mutate.Extract(image)
	defer content.Close()
	var bundle []byte
	hasHAProxy := false
	err := forEachFile(content, func(header *tar.Header, file io.Reader) (err error) {
		absolute := path.Join("/", header.Name)
		if path.Base(absolute) == "haproxy" && slices.Contains(searchPath, path.Dir(absolute)) {
			hasHAProxy = true
		}
		if absolute == "/"+caBundle {
			bundle, err = io.ReadAll(file)
		}
		return err
	})
	if err == nil {
		// Extract may report a failed download or a wrong digest only after the end of the archive.
		_, err = io.Copy(io.Discard, content)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading the layers: %w", err)
	case !hasHAProxy:
		return nil, errors.New("the image must have haproxy on its PATH")
	case len(bundle) == 0:
		return nil, fmt.Errorf("the image must have CA certificates in the regular file /%s", caBundle)
	}
	return bundle, nil
}

// searchPath returns the directories of the base's PATH, and binaryDirectory.
func (b base) searchPath() []string {
	value := defaultPath
	if i := slices.IndexFunc(b.env, isPath); i >= 0 {
		value = strings.TrimPrefix(b.env[i], "PATH=")
	}
	directories := strings.Split(value, ":")
	if !slices.Contains(directories, "/"+binaryDirectory) {
		directories = append(directories, "/"+binaryDirectory)
	}
	return directories
}

// environment returns the base's environment variables, with searchPath as PATH.
func (b base) environment() []string {
	others := slices.DeleteFunc(slices.Clone(b.env), isPath)
	return append([]string{"PATH=" + strings.Join(b.searchPath(), ":")}, others...)
}

func isPath(variable string) bool { return strings.HasPrefix(variable, "PATH=") }

// writeSBOM writes a CycloneDX SBOM of the base.
func (b base) writeSBOM(file string) error {
	bom := cdx.NewBOM()
	bom.Components = &b.components
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer out.Close()
	return cdx.NewBOMEncoder(out, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
}
