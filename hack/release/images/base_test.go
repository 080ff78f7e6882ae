package main

import (
	"archive/tar"
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func TestBuild_InheritsOnlyFilesAndEnvironment(t *testing.T) {
	requireNightly(t)
	o := fakeRelease(t)
	tag := o.base
	config := officialConfig
	config.Env = []string{"A=b", "PATH=/opt/bin"}
	pushBase(t, tag, "amd64", config, "opt/bin/haproxy", caBundle)
	pinned, err := resolve(tag, o.archs)
	must(t, err)
	pushBase(t, tag, "amd64", config, "the-tag-has-moved")
	o.base, err = resolve(pinned, o.archs)
	must(t, err)
	must(t, o.build())

	if got := read(t, o.out, "base.txt"); got != pinned+"\n" {
		t.Errorf("base.txt has %q, want %q", got, pinned)
	}
	inherited := []string{"PATH=/opt/bin:/usr/local/bin", "A=b"}
	for name, tc := range map[string]struct {
		command, stopSignal, base string
		env, files                []string
	}{
		"holdfast-haproxy": {command: "haproxy", stopSignal: "SIGUSR1", base: pinned, env: inherited, files: []string{caBundle, "opt/bin/haproxy"}},
		withHAProxy:        {command: withHAProxy, base: pinned, env: inherited, files: []string{"usr/local/bin/" + withHAProxy, caBundle, "opt/bin/haproxy"}},
		withAuth:           {command: withAuth, env: []string{"PATH=" + defaultPath}, files: []string{"usr/local/bin/" + withAuth, "usr/local/bin/" + logsBinary, "usr/local/bin/" + authBinary, caBundle}},
	} {
		t.Run(name, func(t *testing.T) {
			reference, err := resolve(o.registry+"/"+name+":"+o.version, o.archs)
			must(t, err)
			image, got, err := getImage(t.Context(), reference, "amd64")
			must(t, err)
			must(t, validate.Image(image))
			if label := got.Labels[baseLabel]; label != tc.base {
				t.Errorf("label %s is %q, want %q", baseLabel, label, tc.base)
			}
			want := v1.Config{User: "65532:65532", Entrypoint: []string{tc.command}, StopSignal: tc.stopSignal, Env: tc.env, Labels: got.Labels}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("configuration (-want +got):\n%s", diff)
			}

			content := mutate.Extract(image)
			defer content.Close()
			var files []string
			must(t, forEachFile(content, func(header *tar.Header, _ io.Reader) error {
				files = append(files, header.Name)
				return nil
			}))
			if diff := cmp.Diff(tc.files, files); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}

			manifest, err := image.Manifest()
			must(t, err)
			for _, layer := range manifest.Layers {
				if layer.MediaType != types.OCILayer {
					t.Errorf("the OCI image has a layer of type %s", layer.MediaType)
				}
			}
		})
	}
}

func TestBuild_RejectsUnusableBase(t *testing.T) {
	requireNightly(t)
	for name, tc := range map[string]struct {
		arch, want string
		files      []string
	}{
		"other architecture":   {arch: "arm64", files: []string{"usr/sbin/haproxy", caBundle}, want: "ARCHS includes amd64"},
		"haproxy outside PATH": {arch: "amd64", files: []string{"opt/haproxy", caBundle}, want: "haproxy on its PATH"},
		"no CA bundle":         {arch: "amd64", files: []string{"usr/sbin/haproxy"}, want: caBundle},
	} {
		t.Run(name, func(t *testing.T) {
			o := fakeRelease(t)
			pushBase(t, o.base, tc.arch, officialConfig, tc.files...)
			var err error
			o.base, err = resolve(o.base, o.archs)
			if err == nil {
				err = o.build()
			}
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error with %q", err, tc.want)
			}
		})
	}
}

// fakeRelease returns options with fake binaries and an empty registry.
func fakeRelease(t *testing.T) options {
	t.Helper()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	host := server.Listener.Addr().String()
	o := options{binaries: t.TempDir(), out: t.TempDir(), version: "v1", registry: host, base: host + "/haproxy:3.4", archs: []string{"amd64"}}
	must(t, os.Mkdir(filepath.Join(o.binaries, "amd64"), 0o755))
	for _, binary := range []string{withHAProxy, withAuth, authBinary, logsBinary} {
		must(t, os.WriteFile(filepath.Join(o.binaries, "amd64", binary), nil, 0o644))
	}
	return o
}

// pushBase pushes an image with Docker's media types and without an index.
func pushBase(t *testing.T, tag, arch string, config v1.Config, files ...string) {
	t.Helper()
	layer, err := newLayer(func(w *tar.Writer) (err error) {
		for _, file := range slices.Sorted(slices.Values(files)) {
			err = errors.Join(err, writeFile(w, file, 0o755, []byte("content")))
		}
		return err
	})
	must(t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch, Config: config})
	must(t, err)
	image, err = mutate.Append(image, mutate.Addendum{Layer: layer, MediaType: types.DockerLayer})
	must(t, err)
	ref, err := name.NewTag(tag)
	must(t, err)
	must(t, remote.Write(ref, image))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
