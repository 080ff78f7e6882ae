package follower

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// maxLag is how long the followed sender may lack a change that another sender has.
const maxLag = 10 * time.Second

// sender is one connected sender.
type sender struct {
	name     string
	progress stream.Progress
	// relist is the value for Subscription.Relist. It is zero if the sender must list again before it is followed.
	relist uint64
	// lead is the progress that this sender had at leadSince. It is not updated while the followed sender is behind it,
	// so leadSince tells for how long that sender has lagged.
	lead      stream.Progress
	leadSince time.Time
	// outdated is raised when the sender needs a new subscription.
	outdated wakeup.Signal
}

func (s *sender) resubscribe() { s.outdated.Raise() }

// senders decides which of the connected senders to follow.
//
// Every controller process connects as a sender, and the agent accepts answers from only one. The rules are:
//
//   - If the followed sender disconnects or can read nothing, the most advanced sender replaces it at once.
//   - Otherwise it is replaced only after it has lacked a change of another sender for maxLag.
//   - A switch must not bring back old addresses. The new sender therefore lists Services and EndpointSlices again,
//     unless the agent has accepted nothing from another sender since it last asked this one to list.
type senders struct {
	// all is ordered by the time of the connection or of the last choice, so that senders take turns.
	all      []*sender
	followed *sender
	// serial counts the changes of followed.
	serial uint64
}

// choose returns the sender to follow. It is nil only if none is connected.
func (c *senders) choose(now time.Time) *sender {
	// Without a followed sender that can read anything, switch at once to the most advanced one.
	if c.followed == nil || len(c.followed.progress) == 0 {
		return c.mostAdvanced()
	}

	// Otherwise switch only to a sender that has been ahead for maxLag.
	for _, s := range c.all {
		stillBehind := c.followed.progress.Behind(s.lead) && c.followed.progress.Behind(s.progress)
		if !stillBehind {
			s.lead = s.progress
			s.leadSince = now
		} else if now.Sub(s.leadSince) >= maxLag {
			return s
		}
	}
	return c.followed
}

// mostAdvanced returns the sender with the most progress. In a tie it prefers the followed sender, and then the first.
func (c *senders) mostAdvanced() *sender {
	best := c.followed
	for _, s := range c.all {
		if best == nil || best.progress.Behind(s.progress) {
			best = s
		}
	}
	return best
}

// follow switches to next. The previous sender gets an empty subscription, and next gets the full one.
func (c *senders) follow(next *sender) {
	if c.followed != nil {
		c.followed.resubscribe()
	}

	c.remove(next)
	c.all = append(c.all, next)
	c.followed = next
	c.serial++
	for _, s := range c.all {
		s.lead = nil
	}

	if next.relist == 0 {
		next.relist = c.serial // A value that the sender has not seen makes it list again.
	}

	next.resubscribe()
}

// requireRelistOfOthers records that the agent has accepted an answer which the other senders may not have seen yet.
func (c *senders) requireRelistOfOthers() {
	for _, s := range c.all {
		if s != c.followed {
			s.relist = 0
		}
	}
}

func (c *senders) remove(gone *sender) {
	c.all = slices.DeleteFunc(c.all, func(s *sender) bool { return s == gone })
	if c.followed == gone {
		c.followed = nil
	}
}
