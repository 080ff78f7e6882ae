package fleet

import (
	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// fakeAgent is a discovered pod with its agent.
type fakeAgent struct {
	*fakeagent.Agent
	pod Pod
}

func (a *fakeAgent) applyCount() (applies int) {
	a.With(func() { applies = a.Applies })
	return applies
}

func (a *fakeAgent) token() (token api.Token) {
	a.With(func() { token = a.Fence })
	return token
}

func (a *fakeAgent) plan() (id string) {
	a.With(func() { id = a.State.AppliedPlanID })
	return id
}
