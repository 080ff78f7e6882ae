package fakeagent

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/follower"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
)

// Stream opens an endpoint stream to a pod.
func (c Client) Stream(_ context.Context, target client.Target) (stream.SenderEnd, error) {
	a, err := c.lock(target)
	if err != nil {
		return nil, err
	}
	defer a.Unlock()
	return a.StreamLocked(target, func() bool { return true })
}

// StreamLocked connects a sender to the agent's real follower. The stream breaks if the agent is down or hangs, or if
// reachable, which is called with the lock held, returns false. The caller must hold the lock, and close the stream.
func (a *Agent) StreamLocked(target client.Target, reachable func() bool) (stream.SenderEnd, error) {
	up := func() bool { return a.Down == nil && !a.Hang && !a.RefuseStreams && reachable() }
	if !up() || target.PodUID != a.uid {
		return nil, errRefused
	}
	senderEnd, agentEnd, ended := Pipe()
	f := a.followerLocked()
	ended = klog.NewContext(ended, logr.Discard())
	go f.Run(ended)
	go func() { _ = f.Serve(ended, agentEnd) }() // the sender sees the stream end
	return breakable{SenderEnd: senderEnd, agent: a, up: up}, nil
}

type breakable struct {
	stream.SenderEnd
	agent *Agent
	up    func() bool
}

func (b breakable) Send(ctx context.Context, update stream.Update) error {
	b.agent.Lock()
	up := b.up()
	b.agent.Unlock()
	if !up {
		return errReset
	}
	return b.SenderEnd.Send(ctx, update)
}

// followerLocked creates the follower on first use, because its channels must belong to the caller's synctest bubble.
func (a *Agent) followerLocked() *follower.Follower {
	if a.follower == nil {
		a.follower = follower.New(follower.Config{})
	}
	return a.follower
}

// Servers returns the ready addresses, as host:port, of a backend of the applied output. streamed is false unless that
// backend names a Service port.
func (a *Agent) Servers(backend string) (servers []string, streamed bool) {
	a.Lock()
	defer a.Unlock()
	r, streamed := referencesOf(a.Applied.Files)[backend]
	if !streamed {
		return nil, false
	}
	for _, at := range a.followerLocked().Answer(r.Key).Ready {
		servers = append(servers, at.String())
	}
	return servers, true
}

// FillLocked returns a copy of an output's files with the ready streamed servers. The caller must hold the lock.
func (a *Agent) FillLocked(files map[string][]byte) map[string][]byte {
	unfilled := files[api.ConfigPath]
	var config []byte
	copied := 0
	err := endpoints.Scan(unfilled, func(_ string, r endpoints.Reference, end int) {
		config = append(config, unfilled[copied:end]...)
		copied = end
		for _, at := range a.followerLocked().Answer(r.Key).Ready {
			config = append(config, "    server "+endpoints.ServerName(at)+" "+at.String()+"\n"...)
		}
	})
	config = append(config, unfilled[copied:]...)
	if err != nil {
		panic(err)
	}
	filled := maps.Clone(files)
	filled[api.ConfigPath] = config
	return filled
}

func referencesOf(files map[string][]byte) map[string]endpoints.Reference {
	references, err := endpoints.References(files[api.ConfigPath])
	if err != nil {
		panic(err)
	}
	return references
}

// subscribe subscribes to the Service ports of the applied output and of the applies that wait for answers.
func (a *Agent) subscribe() {
	all := slices.Collect(maps.Values(referencesOf(a.Applied.Files)))
	for _, references := range a.incoming {
		all = append(all, references...)
	}
	if a.follower != nil || len(all) > 0 {
		a.followerLocked().Subscribe(all)
	}
}

// awaitEndpoints releases the lock until the Service ports of an apply have answers. Call done when the apply has ended.
func (a *Agent) awaitEndpoints(ctx context.Context, request *client.ApplyRequest) (done func(), _ error) {
	references := slices.Collect(maps.Values(referencesOf(request.Parts)))
	if len(references) == 0 {
		return a.subscribe, nil
	}
	a.incoming[request] = references
	a.subscribe()
	done = func() {
		delete(a.incoming, request)
		a.subscribe()
	}
	f := a.follower
	onLoad := a.OnLoad
	a.Unlock()
	err := f.Await(ctx, references)
	a.Lock()
	a.OnLoad = onLoad
	isKnown := func(r endpoints.Reference) bool { return f.Answer(r.Key).State != endpoints.Unknown }
	if err != nil || a.State.Phase == api.PhaseBootstrap && !slices.ContainsFunc(references, isKnown) {
		return done, &client.StatusError{Pod: a.name, Status: http.StatusServiceUnavailable, Detail: api.ErrorDetail{Stage: api.StageEndpoints, Message: "simulated"}}
	}
	return done, nil
}
