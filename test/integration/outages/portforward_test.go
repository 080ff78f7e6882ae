//go:build integration

package outages

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
)

// portForwards reaches the pods of an existing cluster through kubectl port-forward.
type portForwards struct {
	// ctx ends the kubectl processes.
	ctx       context.Context
	processes sync.WaitGroup

	mu sync.Mutex
	// addresses has the local address for each "pod:port" whose process is running.
	addresses map[string]string
}

func (p *portForwards) dial(ctx context.Context, pod string, port int) (net.Conn, error) {
	address, err := p.address(pod, port)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// address returns the local address of a pod's port. It starts kubectl if needed, also after an
// earlier process has exited, which kubectl does when the pod refuses a connection.
func (p *portForwards) address(pod string, port int) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := pod + ":" + strconv.Itoa(port)
	if address, ok := p.addresses[key]; ok {
		return address, nil
	}
	cmd := kubectlCommand(p.ctx, "-n", fleetNamespace, "port-forward", "--address=127.0.0.1", pod, ":"+strconv.Itoa(port))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	output := bufio.NewReader(stdout)
	var address string
	if _, err := fmt.Fscanf(output, "Forwarding from %s", &address); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return "", fmt.Errorf("forwarding to %s: %w: %s", key, err, stderr.String())
	}
	p.addresses[key] = address
	p.processes.Go(func() {
		_, _ = io.Copy(io.Discard, output)
		_ = cmd.Wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.addresses, key)
	})
	return address, nil
}
