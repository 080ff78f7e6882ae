// Command images builds reproducible OCI images from static binaries and, where needed, Debian's
// HAProxy packages. It needs neither a Docker daemon nor a base image.
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// withHAProxy is the binary whose image also contains HAProxy, to run `haproxy -c`.
const withHAProxy = "holdfast-controller"

// authBinary has no image of its own. It is in the image of withAuth, together with the public CA certificates.
const (
	authBinary = "holdfast-auth"
	withAuth   = "holdfast-agent"
)

type options struct {
	binaries, out, version, registry string
	created                          int64
	lock, mirror, cache              string
}

func main() {
	var o options
	flag.StringVar(&o.binaries, "binaries", "", "directory with one subdirectory of binaries per architecture")
	flag.StringVar(&o.out, "out", "", "output directory for layout/, digests.txt and sbom/")
	flag.StringVar(&o.version, "version", "", "tag of the images")
	flag.Int64Var(&o.created, "created", 0, "image creation time, in seconds since the Unix epoch")
	flag.StringVar(&o.registry, "registry", "", "registry to push to; if empty, nothing is pushed")
	flag.StringVar(&o.lock, "haproxy", "", "lock file with the packages of HAProxy")
	flag.StringVar(&o.mirror, "mirror", "", "base URL of a Debian mirror that serves debian/ and debian-security/")
	flag.StringVar(&o.cache, "cache", "", "directory for downloaded packages")
	flag.Parse()
	if err := o.run(); err != nil {
		log.Print("images: ", err)
		if errors.Is(err, errGone) {
			os.Exit(3)
		}
		os.Exit(1)
	}
}

func (o options) run() error {
	packages, err := readLock(o.lock)
	if err != nil {
		return err
	}
	archs, err := os.ReadDir(o.binaries)
	if err != nil {
		return err
	}
	images := map[string]v1.ImageIndex{} // by name, with one manifest for each architecture
	add := func(name, arch string, layers ...v1.Layer) error {
		image, err := o.image(name, arch, layers)
		if err != nil {
			return fmt.Errorf("image %s for %s: %w", name, arch, err)
		}
		if images[name] == nil {
			images[name] = mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
		}
		images[name] = mutate.AppendManifests(images[name], mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
		return nil
	}
	for _, dir := range archs {
		arch := dir.Name()
		haproxy, err := o.haproxy(packages[arch])
		if err != nil {
			return fmt.Errorf("HAProxy for %s: %w", arch, err)
		}
		if err := add("holdfast-haproxy", arch, haproxy); err != nil {
			return err
		}
		binaries, err := filepath.Glob(filepath.Join(o.binaries, arch, "*"))
		if err != nil {
			return err
		}
		for _, binary := range binaries {
			command := filepath.Base(binary)
			layer, err := binaryLayer(binary)
			if err != nil {
				return err
			}
			layers := []v1.Layer{layer}
			switch command {
			case authBinary:
				continue
			case withHAProxy:
				layers = []v1.Layer{haproxy, layer}
			case withAuth:
				auth, err := o.authLayers(arch, packages[arch])
				if err != nil {
					return fmt.Errorf("%s for %s: %w", authBinary, arch, err)
				}
				layers = append(auth, layer)
			}
			if err := add(command, arch, layers...); err != nil {
				return err
			}
		}
		if err := writeSBOM(filepath.Join(o.out, "sbom", "haproxy-"+arch+".cdx.json"), packages[arch]); err != nil {
			return err
		}
	}
	return o.write(images)
}

func (o options) authLayers(arch string, packages []pkg) ([]v1.Layer, error) {
	bundle, err := o.haproxy(slices.DeleteFunc(slices.Clone(packages), func(p pkg) bool { return p.name != "ca-certificates" }))
	if err != nil {
		return nil, err
	}
	binary, err := binaryLayer(filepath.Join(o.binaries, arch, authBinary))
	return []v1.Layer{bundle, binary}, err
}

// image builds a non-root image whose entrypoint is the command of the same name.
func (o options) image(name, arch string, layers []v1.Layer) (v1.Image, error) {
	command := name
	stopSignal := ""
	if name == "holdfast-haproxy" {
		// HAProxy closes all connections on SIGTERM, the default stop signal. On
		// SIGUSR1 it stops listening and lets requests in flight finish.
		command = "haproxy"
		stopSignal = "SIGUSR1"
	}
	image, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: time.Unix(o.created, 0).UTC()},
		RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       "65532:65532",
			Env:        []string{"PATH=/usr/local/bin:/usr/sbin"},
			Entrypoint: []string{command},
			StopSignal: stopSignal,
			Labels: map[string]string{
				"org.opencontainers.image.source":  "https://github.com/holdfast-project/holdfast",
				"org.opencontainers.image.version": o.version,
			},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(mutate.ConfigMediaType(image, types.OCIConfigJSON), layers...)
}

// write writes the OCI layout and digests.txt, and pushes the images if a registry is set.
func (o options) write(images map[string]v1.ImageIndex) error {
	dir := filepath.Join(o.out, "layout")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	var digests bytes.Buffer
	for _, image := range sortedKeys(images) {
		tagged := image + ":" + o.version
		if o.registry != "" {
			tagged = o.registry + "/" + tagged
		}
		ref, err := name.NewTag(tagged)
		if err != nil {
			return err
		}
		if err := path.AppendIndex(images[image], layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": tagged})); err != nil {
			return fmt.Errorf("write %s: %w", tagged, err)
		}
		digest, err := images[image].Digest()
		if err != nil {
			return err
		}
		fmt.Fprintf(&digests, "%s@%s\n", tagged, digest)
		if o.registry == "" {
			continue
		}
		if err := remote.WriteIndex(ref, images[image], remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
			return fmt.Errorf("push %s: %w", tagged, err)
		}
	}
	_, _ = os.Stdout.Write(digests.Bytes())
	return os.WriteFile(filepath.Join(o.out, "digests.txt"), digests.Bytes(), 0o644)
}

func binaryLayer(file string) (v1.Layer, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return newLayer(func(w *tar.Writer) error {
		return writeFile(w, "usr/local/bin/"+filepath.Base(file), 0o755, content)
	})
}

// newLayer returns a layer with the files that write adds.
func newLayer(write func(*tar.Writer) error) (v1.Layer, error) {
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	if err := write(w); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(content.Bytes())), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// writeFile adds a file with a fixed owner and time, so that layers are reproducible.
func writeFile(w *tar.Writer, name string, mode int64, content []byte) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content)), ModTime: time.Unix(0, 0)}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}
