package main

import (
	"archive/tar"
	"errors"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// officialBinary is the path of HAProxy in the official image.
const officialBinary = "usr/local/sbin/haproxy"

// officialConfig has the settings of the official HAProxy image.
var officialConfig = v1.Config{
	User:       "haproxy",
	Env:        []string{"PATH=" + defaultPath},
	Entrypoint: []string{"docker-entrypoint.sh"},
	Cmd:        []string{"haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"},
	WorkingDir: "/var/lib/haproxy",
	StopSignal: "SIGUSR1",
}

// pushStandIn pushes an image that tests use instead of the official one, under the name o.base. It has
// Debian's HAProxy with the official image's paths, settings and allocator.
func (o options) pushStandIn() error {
	ref, err := name.NewTag(o.base)
	if err != nil {
		return err
	}
	packages, err := readLock(o.lock)
	if err != nil {
		return err
	}
	var index v1.ImageIndex
	for _, arch := range o.archs {
		layer, err := o.standInLayer(packages[arch])
		if err != nil {
			return fmt.Errorf("stand-in for %s: %w", arch, err)
		}
		image, err := o.newImage(arch, officialConfig, layer)
		if err != nil {
			return err
		}
		index = appendImage(index, arch, image)
	}
	return remote.WriteIndex(ref, index, loggedIn)
}

func (o options) standInLayer(packages []pkg) (v1.Layer, error) {
	return newLayer(func(w *tar.Writer) error {
		return errors.Join(
			o.writePackages(w, packages),
			writeFile(w, "etc/passwd", 0o644, []byte("root:x:0:0::/root:\nhaproxy:x:99:99::/var/lib/haproxy:\n")),
			writeFile(w, "etc/group", 0o644, []byte("root:x:0:\nhaproxy:x:99:\n")),
			w.WriteHeader(&tar.Header{Name: "var/lib/haproxy/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: 99, Gid: 99}),
			// An image that inherits this entrypoint fails to start.
			writeFile(w, "usr/local/bin/docker-entrypoint.sh", 0o755, []byte("#!/bin/sh\nexit 1\n")),
		)
	})
}
