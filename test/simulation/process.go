package simulation

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// process is one run of a controller.
type process struct {
	// name is unique. pod is the identity in leader election, which processes may share.
	name, pod string
	stop      context.CancelFunc
	done      chan struct{}
	err       error
	// stopping is set by a graceful stop and crashed by a crash. disturbed is set if a fault
	// interfered with the graceful stop, so that its drain may fail.
	stopping, crashed, disturbed bool
	stopped                      time.Time // When the graceful stop began.
	paused                       bool
	release                      release
	// killed is the time of the crash, and exitReported is when the pod last reported an exit. Either may be zero.
	killed, exitReported time.Time
	// upgraded is true if the process has the new version of HAProxy.
	upgraded bool
	// sawDefaultMode is true if spec.recovery.strict was false at some time during the process's life.
	sawDefaultMode bool
	// sawStrictMode and sawNothingServed are true if the process may have had a reason to skip a canary.
	sawStrictMode, sawNothingServed bool
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// owns reports whether the Lease holder is this process or another process with the same pod name.
func (p *process) owns(holder string) bool { return strings.HasPrefix(holder, p.pod+"_") }

// start starts a controller with the given pod name. Several may run with the same name.
func (w *world) start(pod string) *process {
	w.starts[pod]++
	p := &process{name: fmt.Sprintf("%s.%d", pod, w.starts[pod]), pod: pod, done: make(chan struct{}), upgraded: w.upgraded > 0}
	p.release = w.release
	p.sawDefaultMode = !w.strict
	p.sawStrictMode = w.strict
	w.reportStart(p)
	config := w.server.Config(p.name)
	c, err := controller.Assemble(controller.Options{
		Namespace: namespace, Template: templateName, Identity: pod, AgentPort: agentPort, RecoveryOnly: pod == recoveryPod,
	}, controller.Parts{
		Config:  kubeconfig.WithRelistOnInterrupt(w.overNetwork(config, p.name)),
		Agents:  &agentClient{world: w, process: p.name},
		Checker: &fakeHAProxy{world: w, upgraded: p.upgraded},
		Library: &leader.Library{Release: cmp.Or(string(p.release), "custom"), Expand: p.release.expand},
	}, prometheus.NewRegistry())
	w.must(err)
	ctx, stop := context.WithCancel(klog.NewContext(context.Background(), w.logger(p.name)))
	p.stop = stop
	// A process that started in the same step may already be sending, and the checkers then read the list.
	w.fleetMu.Lock()
	w.processes = append(w.processes, p)
	w.fleetMu.Unlock()
	go func() {
		defer close(p.done)
		p.err = c.Work(ctx)
	}()
	w.noteNothingServed()
	return p
}

func (w *world) overNetwork(config *rest.Config, process string) *rest.Config {
	through := rest.CopyConfig(config)
	through.Transport = &transport{network: w.network, process: process, server: config.Transport, direct: w.server.Config(fakeapi.Admin).Transport}
	return through
}

// crash kills a process. If it has a pod, that reports the exit at once.
func (w *world) crash(p *process) {
	w.kill(p)
	w.reportExit(p, p.killed)
}

// kill stops a process without a drain. Only the requests that it has already sent can still have
// an effect.
func (w *world) kill(p *process) {
	p.crashed = true
	p.killed = time.Now()
	w.network.kill(p.name)
	p.stop()
}

func (w *world) process(name string) *process {
	for _, p := range w.processes {
		if p.name == name {
			return p
		}
	}
	return nil
}

// running returns the processes that have neither exited nor crashed.
func (w *world) running() []*process {
	var all []*process
	for _, p := range w.processes {
		if !p.ended() && !p.crashed {
			all = append(all, p)
		}
	}
	return all
}
