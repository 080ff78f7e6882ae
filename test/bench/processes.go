package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// clockTick is the unit of the CPU times in /proc.
const clockTick = 10 * time.Millisecond

// The kernel truncates process names to 15 bytes.
const (
	controllerProcess = "holdfast-contro" // includes the recovery controller
	serverProcess     = "holdfast-apiser"
)

// The parts of Holdfast. A controller includes its runs of haproxy -c.
const (
	partController = "controller"
	partRecovery   = "recovery controller"
	partAgent      = "agent"
	partHAProxy    = "HAProxy"
	partAuth       = "authentication helper"
	partServer     = "API server"
	partIssuers    = "both issuers"
)

var (
	parts      = []string{partController, partRecovery, partAgent, partHAProxy, partAuth, partServer, partIssuers}
	partByName = map[string]string{
		controllerProcess: partController, "holdfast-agent": partAgent, "haproxy": partHAProxy, logrelay.Program: partHAProxy,
		"holdfast-auth": partAuth, serverProcess: partServer, "holdfast-issuer": partIssuers,
	}
)

// processes is a snapshot of processes in the cluster's PID namespace.
type processes []procfs.ProcStat

// byPart groups the processes by the part of Holdfast to which they belong.
func (ps processes) byPart() map[string]processes {
	grouped := map[string]processes{}
	for _, p := range ps {
		owner := p
		if at := slices.IndexFunc(ps, func(o procfs.ProcStat) bool { return o.PID == p.PPID && o.Comm == controllerProcess }); at >= 0 {
			owner = ps[at]
		}
		part := partByName[owner.Comm]
		if part == partController && isRecoveryOnly(owner.PID) {
			part = partRecovery
		}
		grouped[part] = append(grouped[part], p)
	}
	return grouped
}

func isRecoveryOnly(pid int) bool {
	arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // the process may have exited
	return strings.Contains(string(arguments), "--recovery-only")
}

// findProcesses returns the processes whose name starts with one of the prefixes, and their
// children.
func findProcesses(prefixes ...string) (processes, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	var stats processes
	named := map[int]bool{}
	for _, p := range all {
		stat, err := p.Stat()
		if err != nil {
			continue // the process has exited
		}
		stats = append(stats, stat)
		named[stat.PID] = slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(stat.Comm, prefix) })
	}
	return slices.DeleteFunc(stats, func(s procfs.ProcStat) bool { return !named[s.PID] && !named[s.PPID] }), nil
}

// family returns a process, followed by its children.
func (ps processes) family(parent procfs.ProcStat) processes {
	children := slices.DeleteFunc(slices.Clone(ps), func(p procfs.ProcStat) bool { return p.PPID != parent.PID })
	return append(processes{parent}, children...)
}

// ofContainer returns the family of a container's main process, or nil. Probes run the same command, but start later.
func (ps processes) ofContainer(c *containerMemory) processes {
	candidates := slices.DeleteFunc(slices.Clone(ps), func(p procfs.ProcStat) bool { return containerOf(p, []*containerMemory{c}) == nil })
	if len(candidates) == 0 {
		return nil
	}
	return ps.family(slices.MinFunc(candidates, func(a, b procfs.ProcStat) int { return cmp.Compare(a.Starttime, b.Starttime) }))
}

// sendKill sends SIGKILL to the container with the name "pod/container".
func (c *cluster) sendKill(ctx context.Context, name string) error {
	containers, _, err := c.listContainers(ctx)
	if err != nil {
		return err
	}
	found, err := findProcesses("holdfast-")
	if err != nil {
		return err
	}
	for _, container := range containers {
		if container.name() != name {
			continue
		}
		if family := found.ofContainer(container); len(family) > 0 {
			return syscall.Kill(family[0].PID, syscall.SIGKILL)
		}
	}
	return fmt.Errorf("found no process of %s", name)
}

func (ps processes) openFiles() (total int) {
	for _, p := range ps {
		files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID)) // the process may have exited
		total += len(files)
	}
	return total
}

// cpu returns the CPU time of the processes, including that of their children that have exited.
func (ps processes) cpu() (total time.Duration) {
	for _, p := range ps {
		total += time.Duration(int(p.UTime+p.STime)+p.CUTime+p.CSTime) * clockTick
	}
	return total
}

// residentMiB returns the sum of the processes' resident memory.
func (ps processes) residentMiB() (total float64) {
	for _, p := range ps {
		// Until it executes its program, a controller's child reports the memory of its parent.
		isParent := func(other procfs.ProcStat) bool { return other.PID == p.PPID }
		if p.Comm != controllerProcess || !slices.ContainsFunc(ps, isParent) {
			total += float64(p.ResidentMemory()) / (1 << 20)
		}
	}
	return total
}

// privateMiB returns the processes' anonymous resident memory. Unlike the pages of program files, the kernel can
// neither drop it nor share it with other pods.
func (ps processes) privateMiB() (total float64) {
	for _, stat := range ps {
		p, err := procfs.NewProc(stat.PID)
		if err != nil {
			continue // the process has exited
		}

		status, err := p.NewStatus()
		if err == nil {
			total += float64(status.RssAnon) / (1 << 20)
		}
	}
	return total
}

// volumeMiB returns the size of the files in the agents' in-memory volumes. Kubernetes counts them as the pod's memory,
// but they are in no process's resident set.
func (ps processes) volumeMiB() (total float64) {
	counted := map[any]bool{} // probes run the agent's program with the same volume
	for _, p := range ps {
		if partByName[p.Comm] != partAgent {
			continue
		}

		volume := fmt.Sprintf("/proc/%d/root/var/lib/holdfast", p.PID)
		var file syscall.Stat_t
		var usage syscall.Statfs_t
		if syscall.Stat(volume, &file) != nil || syscall.Statfs(volume, &usage) != nil || counted[file.Dev] {
			continue // the process may have exited
		}

		counted[file.Dev] = true
		total += float64(usage.Blocks-usage.Bfree) * float64(usage.Bsize) / (1 << 20)
	}
	return total
}

// memoryMiB and privateMemoryMiB add the in-memory volumes to residentMiB and privateMiB.
func (ps processes) memoryMiB() float64        { return ps.residentMiB() + ps.volumeMiB() }
func (ps processes) privateMemoryMiB() float64 { return ps.privateMiB() + ps.volumeMiB() }

// newestWorker returns the PID of the most recently started HAProxy worker, or 0 if there is none.
// A worker is an HAProxy process whose parent is one, too.
func (ps processes) newestWorker() (pid int) {
	var started uint64
	for _, p := range ps {
		isParent := func(other procfs.ProcStat) bool { return other.PID == p.PPID && other.Comm == "haproxy" }
		if p.Comm == "haproxy" && p.Starttime >= started && slices.ContainsFunc(ps, isParent) {
			pid = p.PID
			started = p.Starttime
		}
	}
	return pid
}

// memoryPeaks has the highest samples of processes.memoryMiB.
type memoryPeaks struct {
	total, proxyPod float64
	byPart          map[string]float64
}

// sampleMemory samples the memory of the product until ctx is done.
func (p product) sampleMemory(ctx context.Context) memoryPeaks {
	peaks := memoryPeaks{byPart: map[string]float64{}}
	for wait(ctx, 200*time.Millisecond) == nil {
		found, err := findProcesses(p.processes...)
		if err != nil {
			continue
		}
		grouped := found.byPart()
		peaks.total = max(peaks.total, found.memoryMiB())
		peaks.proxyPod = max(peaks.proxyPod, slices.Concat(grouped[partAgent], grouped[partHAProxy], grouped[partAuth]).memoryMiB())
		for part, members := range grouped {
			peaks.byPart[part] = max(peaks.byPart[part], members.memoryMiB())
		}
	}
	return peaks
}

const etcdURL = "https://127.0.0.1:2379"

// etcdBytesWritten returns the total size of the keys and values that were put into the
// development cluster's etcd.
func etcdBytesWritten(ctx context.Context) (float64, error) {
	return etcdMetric(ctx, "etcd_debugging_mvcc_total_put_size_in_bytes")
}

// compactEtcd drops all history. kube-apiserver keeps five to ten minutes of it, which would hide the growth of the live data.
func compactEtcd(ctx context.Context, etcdctl string) error {
	revision, err := etcdMetric(ctx, "etcd_debugging_mvcc_current_revision")
	if err != nil {
		return err
	}
	pki := filepath.Dir(os.Getenv("KUBECONFIG"))
	output, err := exec.CommandContext(ctx, etcdctl, "--endpoints="+etcdURL, "--dial-timeout=1m", "--command-timeout=1m",
		"--cacert="+pki+"/etcd-ca.crt", "--cert="+pki+"/etcd-client.crt", "--key="+pki+"/etcd-client.key",
		"compaction", "--physical", fmt.Sprintf("%.0f", revision)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("compacting etcd: %w: %s", err, output)
	}
	return nil
}

func etcdMetric(ctx context.Context, name string) (float64, error) {
	pki := filepath.Dir(os.Getenv("KUBECONFIG"))
	pair, err := tls.LoadX509KeyPair(filepath.Join(pki, "etcd-client.crt"), filepath.Join(pki, "etcd-client.key"))
	if err != nil {
		return 0, fmt.Errorf("loading the etcd client certificate: %w", err)
	}
	ca, err := os.ReadFile(filepath.Join(pki, "etcd-ca.crt"))
	if err != nil {
		return 0, fmt.Errorf("loading the etcd CA: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}}
	metrics, err := owncluster.GetOK(ctx, transport.RoundTrip, etcdURL+"/metrics", "")
	if err != nil {
		return 0, fmt.Errorf("reading the metrics of etcd: %w", err)
	}
	return owncluster.SumMetric(metrics, name)
}

func wait(ctx context.Context, delay time.Duration) error {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
