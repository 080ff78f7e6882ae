package agenttest

import "github.com/holdfast-project/holdfast/internal/proxy/agent/client"

// Apply sends a request that a controller has built, and fails the test unless the agent accepts it.
func (a *Agent) Apply(request client.ApplyRequest) {
	a.t.Helper()
	result, err := a.client.Apply(a.t.Context(), a.Target(), request)
	check(a.t, err)
	if !result.OK {
		a.t.Fatalf("the agent rejected the output: %+v", result.Error)
	}
}
