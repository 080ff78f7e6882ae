package simulation

import (
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Coverage counts notable events in schedules. It shows whether the simulation exercises the
// behavior that it claims to check.
type Coverage struct {
	// Outages counts the moments at which the fleet must not have been Ready.
	Outages                                                   int
	Claims, Intents, Loads, Recoveries, Promotions, Collected int
	// RehearsedYes and RehearsedNo count the leader's predictions that recovery would and would
	// not work, where the prediction was tested with a real outage.
	RehearsedYes, RehearsedNo int
	Restores                  int
	// Canaries counts the canaries that reached a pod, and Rejections the recorded rejections.
	Canaries, Rejections int
	// Patches counts the loads whose content the pod reconstructed from a patch.
	Patches int
	// Blocked and Held count the blocked leaders and the held changes of converged fleets.
	Blocked, Held int
	// Rollbacks counts the pinned checkpoints that were recorded as the intent.
	Rollbacks int
	// ResumeTests counts the runs of testResume, and HeldOnResume those in which the pinned revision replaced the typo.
	ResumeTests, HeldOnResume int
	// Rebuilt counts the recoveries from a delta.
	Rebuilt int
	// Upgrades counts the intents that replaced the built-in template.
	Upgrades int
	// Revocations counts the loads with which a pod obeyed the revocation of a grant.
	Revocations int
	// ExitTakeovers and FalseTakeovers count the Leases that were acquired early after a true and a false report of
	// their holder's exit. LateExits counts the exits that were reported late.
	ExitTakeovers, FalseTakeovers, LateExits int
}

// Add adds the counts of o to c.
func (c *Coverage) Add(o Coverage) {
	c.Outages += o.Outages
	c.Claims += o.Claims
	c.Intents += o.Intents
	c.Loads += o.Loads
	c.Recoveries += o.Recoveries
	c.Promotions += o.Promotions
	c.Collected += o.Collected
	c.RehearsedYes += o.RehearsedYes
	c.RehearsedNo += o.RehearsedNo
	c.Restores += o.Restores
	c.Blocked += o.Blocked
	c.Rollbacks += o.Rollbacks
	c.ResumeTests += o.ResumeTests
	c.HeldOnResume += o.HeldOnResume
	c.Rebuilt += o.Rebuilt
	c.Upgrades += o.Upgrades
	c.Revocations += o.Revocations
	c.ExitTakeovers += o.ExitTakeovers
	c.FalseTakeovers += o.FalseTakeovers
	c.LateExits += o.LateExits
	c.Held += o.Held
	c.Patches += o.Patches
	c.Canaries += o.Canaries
	c.Rejections += o.Rejections
}

// coverageCounter is a checker that computes the Coverage of a schedule.
type coverageCounter struct {
	noopChecker
	leases   *leaseHistory
	pointers *pointerChecker
	Coverage
	claim, plan string
	rejected    bool
	newest      checkpoint.Pointer
}

func (c *coverageCounter) onChange(change fakeapi.Change) {
	intent := c.leases.intent()
	if intent.Claim != c.claim {
		c.Claims++
	} else if intent.PlanID != c.plan {
		c.Intents++
	}
	if intent.Canary.IsRejected() && !c.rejected {
		c.Rejections++
	}
	c.claim = intent.Claim
	c.plan = intent.PlanID
	c.rejected = intent.Canary.IsRejected()
	if newest := c.pointers.newest(); newest != c.newest {
		c.newest = newest
		c.Promotions++
	}
	if _, child := childResources[change.GVR.Resource]; child && change.Type == "DELETED" {
		c.Collected++
	}
}

func (c *coverageCounter) onApply(_, _ string, m *api.Manifest) {
	if m.Canary != nil {
		c.Canaries++
	}
}

func (c *coverageCounter) onLoad(l load) {
	c.Loads++
	if l.patched {
		c.Patches++
	}
	if l.token.RenderSeq == 0 {
		c.Recoveries++
		if !c.leases.w.isRecoverable(c.leases.intent()) {
			c.Rebuilt++
		}
	}
}
