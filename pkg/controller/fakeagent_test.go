package controller

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// harmfulLine makes a configuration fail every probe.
const harmfulLine = "  maxconn 0\n"

// proxyPod is a fake agent with a history of the outputs that it loaded.
type proxyPod struct {
	*fakeagent.Agent
	name string

	// mu is the agent's lock.
	mu sync.Mutex
	// canaries counts the canaries that arrived. lastCanary is the token of the last one, and
	// loadsBeforeCanary the number of outputs that the pod had loaded by then.
	canaries, loadsBeforeCanary int
	lastCanary                  api.Token
	// loads lists each applied plan as "rendered ID" or "recovered ID".
	loads []string
	// outputs are the files of each output that the pod loaded, by path, with the streamed servers of that moment.
	outputs []map[string][]byte
	// unfilled is the last output without them.
	unfilled map[string][]byte
}

func newProxyPod(name, uid string) *proxyPod {
	p := &proxyPod{name: name}
	p.Agent = fakeagent.New(name, uid, &p.mu)
	p.FailsProbes = func(o fakeagent.Output) bool { return o.Contains(harmfulLine) }
	p.OnApply = p.recordCanary
	p.OnLoad = p.recordLoad
	return p
}

func (p *proxyPod) recordCanary(m *api.Manifest) {
	if m.Canary != nil {
		p.canaries++
		p.lastCanary = m.Token
		p.loadsBeforeCanary = len(p.loads)
	}
}

func (p *proxyPod) recordLoad(m *api.Manifest, o fakeagent.Output) {
	kind := "rendered"
	if m.Token.RenderSeq == 0 {
		kind = "recovered"
	}
	p.outputs = append(p.outputs, p.FillLocked(o.Files))
	p.unfilled = o.Files
	p.loads = append(p.loads, kind+" "+m.PlanID)
}

// setDelay sets how long an apply takes.
func (p *proxyPod) setDelay(delay time.Duration) { p.With(func() { p.Delay = delay }) }

// loaded returns the applied plans, oldest first.
func (p *proxyPod) loaded() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.loads...)
}

// proxyPods are the agents of the fleet, by address.
type proxyPods struct {
	fakeagent.Client

	mu  sync.Mutex
	all map[string]*proxyPod
	// onApply, if set, is called before each apply.
	onApply func(planID string)
	// beforeApply is like onApply, but may be set while controllers run.
	beforeApply atomic.Pointer[func()]
}

func newProxyPods() *proxyPods {
	pods := &proxyPods{all: map[string]*proxyPod{}}
	pods.Client = pods.at
	return pods
}

func (a *proxyPods) at(address string) *fakeagent.Agent {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p, ok := a.all[address]; ok {
		return p.Agent
	}
	return nil
}

func (a *proxyPods) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	if a.onApply != nil {
		a.onApply(request.Manifest.PlanID)
	}
	if hook := a.beforeApply.Load(); hook != nil {
		(*hook)()
	}
	return a.Client.Apply(ctx, target, request)
}
