package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// Names of the compared products.
const (
	holdfast       = "Holdfast"
	traefik        = "Traefik"
	nginx          = "nginx"
	minimalHAProxy = "minimal HAProxy"
	withoutFeature = "Without the feature"
)

// product is an ingress controller or a proxy. It serves HTTP on port 8080 and HTTPS on port 8443.
type product struct {
	name string
	// processes has the name prefixes of all processes whose CPU time and memory count.
	processes []string
	// start starts the product with one proxy, and returns the proxy's IP address. It need not serve
	// yet. The caller must call stop unless start fails.
	start func(ctx context.Context) (ip string, stop func() error, err error)
}

func (c *cluster) holdfast() product {
	return product{name: holdfast, processes: []string{"holdfast-", "haproxy"},
		start: func(ctx context.Context) (string, func() error, error) {
			pods, err := c.scaleFleet(ctx, firstFleet, 1)
			return pods.proxyIP(), func() error {
				_, err := c.scaleFleet(ctx, firstFleet, 0)
				return err
			}, err
		}}
}

// localProduct is a single process that listens on the loopback address.
func localProduct(name, program string, args ...string) product {
	return product{name: name, processes: []string{program},
		start: func(ctx context.Context) (string, func() error, error) {
			cmd := exec.CommandContext(ctx, program, args...)
			cmd.Stdout = os.Stderr
			cmd.Stderr = os.Stderr
			if err := cmd.Start(); err != nil {
				return "", nil, fmt.Errorf("starting %s: %w", name, err)
			}
			return "127.0.0.1", func() error {
				err := cmd.Process.Kill()
				_ = cmd.Wait() // reports the signal
				return err
			}, nil
		}}
}

// newTraefik returns Traefik with its default settings, except that it sends no requests to its
// vendor.
func newTraefik(provider ...string) product {
	args := []string{
		"--global.checknewversion=false", "--global.sendanonymoususage=false",
		"--entrypoints.web.address=127.0.0.1:8080", "--entrypoints.websecure.address=127.0.0.1:8443",
	}
	return localProduct(traefik, "traefik", append(args, provider...)...)
}
