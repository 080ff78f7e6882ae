package controllertest

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// HarmfulLine makes a configuration fail every probe.
const HarmfulLine = "  maxconn 0\n"

// ProxyPod is a fake agent with a history of the outputs that it loaded.
type ProxyPod struct {
	*fakeagent.Agent
	Name string

	// Mu is the agent's lock.
	Mu sync.Mutex
	// Canaries counts the canaries that arrived. LastCanary is the token of the last one, and
	// LoadsBeforeCanary the number of outputs that the pod had loaded by then.
	Canaries, LoadsBeforeCanary int
	LastCanary                  api.Token
	// loads lists each applied plan as "rendered ID" or "recovered ID".
	loads []string
	// Outputs are the files of each output that the pod loaded, by path, with the streamed servers of that moment.
	Outputs []map[string][]byte
	// unfilled is the last output without them.
	unfilled map[string][]byte
}

func newProxyPod(name, uid string) *ProxyPod {
	p := &ProxyPod{Name: name}
	p.Agent = fakeagent.New(name, uid, &p.Mu)
	p.FailsProbes = func(o fakeagent.Output) bool { return o.Contains(HarmfulLine) }
	p.OnApply = p.recordCanary
	p.OnLoad = p.recordLoad
	return p
}

func (p *ProxyPod) recordCanary(m *api.Manifest) {
	if m.Canary != nil {
		p.Canaries++
		p.LastCanary = m.Token
		p.LoadsBeforeCanary = len(p.loads)
	}
}

func (p *ProxyPod) recordLoad(m *api.Manifest, o fakeagent.Output) {
	kind := "rendered"
	if m.Token.RenderSeq == 0 {
		kind = "recovered"
	}
	p.Outputs = append(p.Outputs, p.FillLocked(o.Files))
	p.unfilled = o.Files
	p.loads = append(p.loads, kind+" "+m.PlanID)
}

// SetDelay sets how long an apply takes.
func (p *ProxyPod) SetDelay(delay time.Duration) { p.With(func() { p.Delay = delay }) }

// Loaded returns the applied plans, oldest first.
func (p *ProxyPod) Loaded() []string {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	return append([]string{}, p.loads...)
}

// proxyPods are the agents of the fleet, by address.
type proxyPods struct {
	fakeagent.Client

	Mu  sync.Mutex
	All map[string]*ProxyPod
	// onApply, if set, is called before each apply.
	onApply func(planID string)
	// BeforeApply is like onApply, but may be set while controllers run.
	BeforeApply atomic.Pointer[func()]
}

func newProxyPods() *proxyPods {
	pods := &proxyPods{All: map[string]*ProxyPod{}}
	pods.Client = pods.at
	return pods
}

func (a *proxyPods) at(address string) *fakeagent.Agent {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	if p, ok := a.All[address]; ok {
		return p.Agent
	}
	return nil
}

func (a *proxyPods) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	if a.onApply != nil {
		a.onApply(request.Manifest.PlanID)
	}
	if hook := a.BeforeApply.Load(); hook != nil {
		(*hook)()
	}
	return a.Client.Apply(ctx, target, request)
}
