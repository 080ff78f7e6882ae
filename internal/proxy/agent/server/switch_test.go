package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// startWithMixedSets starts HAProxy with the configuration of one set and the nonce of another,
// like a container that starts during a switch. Its next reload reads the current set.
func (p *pod) startWithMixedSets(set, nonceOfSet string) error {
	config := filepath.Join(p.dir, "torn")
	nonce := filepath.Join(p.dir, "torn.cfg")
	files, err := filepath.Abs(filepath.Join(p.layout.Dir, set))
	if err == nil {
		err = os.Symlink(files, config)
	}
	if err == nil {
		err = os.Symlink(filepath.Join(p.layout.Dir, nonceOfSet, "..", filestore.NonceFile), nonce)
	}
	if err != nil {
		return err
	}
	p.haproxy = exec.Command(requires.HAProxy(p.t), "-W", "-dr", "-S", p.layout.MasterSocket()+",level,admin",
		"-f", filepath.Join(config, api.ConfigPath), "-f", nonce)
	p.haproxy.Env = append(os.Environ(), "POD_IP=127.0.0.1")
	p.haproxy.Stdout = p.log
	p.haproxy.Stderr = p.log
	if err := p.haproxy.Start(); err != nil {
		return err
	}
	s := &haproxy.Client{MasterSocket: p.layout.MasterSocket(), WorkerSocket: p.layout.WorkerSocket()}
	for {
		if seen, err := s.ObserveBoth(p.t.Context()); err == nil && seen.MasterPID == int64(p.haproxy.Process.Pid) {
			break
		}
		if err := backoff.Sleep(p.t.Context(), haproxy.PollStart); err != nil {
			return err
		}
	}
	for link, target := range map[string]string{config: p.layout.Current(), nonce: p.layout.Nonce()} {
		_ = os.Remove(link)
		if err := os.Symlink(target, link); err != nil {
			return err
		}
	}
	return nil
}

// HAProxy opens its files one by one, so a container that starts during a switch can combine the
// new nonce with old maps. The agent must reload it despite the matching nonce.
func TestReload_HAProxyRestartDuringSwitch(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.richOutput("start"))
	next := p.richOutput("next").with("maps/hosts.map", "other rows\n")
	torn := false
	p.agent.disk.Intercept(func(step string) error {
		if torn || step != "rename "+p.layout.Current() {
			return nil
		}
		torn = true
		old, err := os.Readlink(p.layout.Current())
		must(t, err)
		staged, err := os.Readlink(p.layout.ForwardLink())
		must(t, err)
		p.killHAProxy()
		return p.startWithMixedSets(old, staged)
	})
	result := p.apply(next)
	if !torn || result.Mode != api.OutcomeReload || p.served() != "next" {
		t.Fatalf("apply outcome %s, frontend serves %q", result.Mode, p.served())
	}
	p.mustRun(next, "after HAProxy restarted during the switch")
}

// A container that starts during a restore can combine the restored nonce with the rejected
// files. The agent must reload it.
func TestReload_HAProxyRestartDuringRestore(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	p.mustLoad(start)
	taken := p.richOutput("rejected").with("maps/hosts.map", "other rows\n")
	taken[api.ConfigPath] += "    server broken\n"
	renames := 0
	p.agent.disk.Intercept(func(step string) error {
		if step != "rename "+p.layout.Current() {
			return nil
		}
		if renames++; renames != 2 {
			return nil
		}
		rejected, err := os.Readlink(p.layout.Current())
		must(t, err)
		previous, err := os.Readlink(p.layout.RestoreLink())
		must(t, err)
		// Make the rejected configuration valid, so that HAProxy can start from it.
		config := filepath.Join(p.layout.Dir, rejected, api.ConfigPath)
		writeFile(t, config, strings.Replace(taken[api.ConfigPath], "    server broken\n", "", 1))
		p.killHAProxy()
		return p.startWithMixedSets(rejected, previous)
	})
	if result := p.apply(taken); result.Mode != api.OutcomeRejected || renames != 2 {
		t.Fatalf("apply outcome %s after %d switches", result.Mode, renames)
	}
	if got := p.served(); got != "start" {
		t.Errorf("frontend serves %q", got)
	}
	p.mustRun(start, "after HAProxy restarted during the restore")
}
