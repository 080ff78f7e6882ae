// Command images builds reproducible OCI images from static binaries, without a Docker daemon. HAProxy
// comes from a base image.
//
//	images FLAGS resolve   print the base image's reference with its digest
//	images FLAGS build     build the images
//	images FLAGS stand-in  push a base image for tests
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// proxyImage contains HAProxy and none of Holdfast's binaries.
const proxyImage = "holdfast-haproxy"

// withHAProxy is the binary whose image also contains HAProxy, to run `haproxy -c`.
const withHAProxy = "holdfast-controller"

// authBinary and logsBinary have no image of their own. They are in the image of withAuth, together with the public CA certificates.
const (
	authBinary = "holdfast-auth"
	logsBinary = "holdfast-logs"
	withAuth   = "holdfast-agent"
)

// binaryDirectory holds Holdfast's binaries in the images.
const binaryDirectory = "usr/local/bin"

// baseLabel names an image's base image, with its digest.
const baseLabel = "org.opencontainers.image.base.name"

// loggedIn uses the credentials that "docker login" or "make registry-login" has stored.
var loggedIn = remote.WithAuthFromKeychain(authn.DefaultKeychain)

type options struct {
	base                             string
	archs                            []string
	binaries, out, version, registry string
	created                          int64
	lock, mirror, cache              string
}

func main() {
	var o options
	archs := flag.String("archs", "", "architectures, separated by spaces")
	flag.StringVar(&o.base, "base", "", "image that contains HAProxy")
	flag.StringVar(&o.binaries, "binaries", "", "directory with one subdirectory of binaries per architecture")
	flag.StringVar(&o.out, "out", "", "output directory for layout/, digests.txt, base.txt and sbom/")
	flag.StringVar(&o.version, "version", "", "tag of the images")
	flag.Int64Var(&o.created, "created", 0, "image creation time, in seconds since the Unix epoch")
	flag.StringVar(&o.registry, "registry", "", "registry to push to; if empty, nothing is pushed")
	flag.StringVar(&o.lock, "haproxy", "", "lock file with the packages of the stand-in")
	flag.StringVar(&o.mirror, "mirror", "", "base URL of a Debian mirror that serves debian/ and debian-security/")
	flag.StringVar(&o.cache, "cache", "", "directory for downloaded packages")
	flag.Parse()
	o.archs = strings.Fields(*archs)
	log.SetFlags(0)
	if err := o.run(flag.Arg(0)); err != nil {
		log.Print("images: ", err)
		if errors.Is(err, errGone) {
			os.Exit(3)
		}
		os.Exit(1)
	}
}

func (o options) run(command string) error {
	switch command {
	case "resolve":
		pinned, err := resolve(o.base, o.archs)
		if err != nil {
			return fmt.Errorf("base image %s: %w", o.base, err)
		}
		_, err = fmt.Fprintln(os.Stdout, pinned)
		return err
	case "build":
		return o.build()
	case "stand-in":
		return o.pushStandIn()
	}
	return fmt.Errorf("unknown command %q: use resolve, build or stand-in", command)
}

func (o options) build() error {
	images := map[string]v1.ImageIndex{} // by name, with one manifest for each architecture
	for _, arch := range o.archs {
		haproxy, err := pullBase(o.base, arch)
		if err != nil {
			return fmt.Errorf("HAProxy for %s from %s: %w", arch, o.base, err)
		}
		binaries, err := os.ReadDir(filepath.Join(o.binaries, arch))
		if err != nil {
			return err
		}
		names := []string{proxyImage}
		for _, binary := range binaries {
			if binary.Name() != authBinary && binary.Name() != logsBinary {
				names = append(names, binary.Name())
			}
		}
		for _, name := range names {
			image, err := o.image(name, arch, haproxy)
			if err != nil {
				return fmt.Errorf("image %s for %s: %w", name, arch, err)
			}
			images[name] = appendImage(images[name], arch, image)
		}
		if err := haproxy.writeSBOM(filepath.Join(o.out, "sbom", "haproxy-"+arch+".cdx.json")); err != nil {
			return err
		}
	}
	if err := o.write(images); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(o.out, "base.txt"), []byte(o.base+"\n"), 0o644)
}

// image builds a non-root image whose entrypoint is the command of the same name.
//
// It inherits only files and environment variables from a base image. The official image's other settings
// do not fit: runAsNonRoot needs a numeric user, and the controller does not stop on SIGUSR1.
func (o options) image(name, arch string, haproxy base) (v1.Image, error) {
	config := v1.Config{
		User:       "65532:65532",
		Entrypoint: []string{name},
		Labels: map[string]string{
			"org.opencontainers.image.source":  "https://github.com/holdfast-project/holdfast",
			"org.opencontainers.image.version": o.version,
		},
	}
	var from base
	binaries := []string{name}
	switch name {
	case proxyImage:
		from = haproxy
		binaries = nil
		config.Entrypoint = []string{"haproxy"}
		// HAProxy closes all connections on SIGTERM, the default stop signal. On
		// SIGUSR1 it stops listening and lets requests in flight finish.
		config.StopSignal = "SIGUSR1"
	case withHAProxy:
		from = haproxy
	case withAuth:
		from = base{layers: []v1.Layer{haproxy.publicCAs}}
		binaries = []string{authBinary, logsBinary, name}
	}
	config.Env = from.environment()
	if from.reference != "" {
		config.Labels[baseLabel] = from.reference
	}

	layers := slices.Clone(from.layers)
	for _, binary := range binaries {
		layer, err := binaryLayer(filepath.Join(o.binaries, arch, binary))
		if err != nil {
			return nil, err
		}
		layers = append(layers, layer)
	}
	return o.newImage(arch, config, layers...)
}

// newImage assembles an OCI image for Linux.
func (o options) newImage(arch string, config v1.Config, layers ...v1.Layer) (v1.Image, error) {
	image, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: time.Unix(o.created, 0).UTC()},
		RootFS: v1.RootFS{Type: "layers"},
		Config: config,
	})
	if err != nil {
		return nil, err
	}
	additions := make([]mutate.Addendum, 0, len(layers))
	for _, layer := range layers {
		mediaType, err := layer.MediaType()
		if err != nil {
			return nil, err
		}
		// The two formats are the same, but some tools reject Docker's media type in an OCI image.
		if mediaType == types.DockerLayer {
			mediaType = types.OCILayer
		}
		additions = append(additions, mutate.Addendum{Layer: layer, MediaType: mediaType})
	}
	return mutate.Append(mutate.ConfigMediaType(image, types.OCIConfigJSON), additions...)
}

// appendImage adds an architecture's image to an index, which may be nil.
func appendImage(index v1.ImageIndex, arch string, image v1.Image) v1.ImageIndex {
	if index == nil {
		index = mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	}
	return mutate.AppendManifests(index, mutate.IndexAddendum{
		Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
	})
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
	for _, image := range slices.Sorted(maps.Keys(images)) {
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
		if err := remote.WriteIndex(ref, images[image], loggedIn); err != nil {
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
		return writeFile(w, binaryDirectory+"/"+filepath.Base(file), 0o755, content)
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

// forEachFile calls visit with the header and the content of each entry of a tar archive.
func forEachFile(archive io.Reader, visit func(*tar.Header, io.Reader) error) error {
	files := tar.NewReader(archive)
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := visit(header, files); err != nil {
			return err
		}
	}
}

// writeFile adds a file with a fixed owner and time, so that layers are reproducible.
func writeFile(w *tar.Writer, name string, mode int64, content []byte) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content)), ModTime: time.Unix(0, 0)}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}
