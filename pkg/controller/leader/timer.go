package leader

import "time"

const (
	// MinQuiet is how long inputs must be unchanged before they are read, because one change can arrive as
	// several events. If changes arrived while the loop was working, the wait grows to the duration of that work,
	// up to MaxQuiet.
	MinQuiet = 2 * time.Millisecond
	MaxQuiet = 100 * time.Millisecond
	// If the inputs keep changing, they are read after the duration of the last work, within these bounds. A busy tenant
	// then uses at most about half of a core, and delays the changes of others no more than that requires.
	minDelay = 250 * time.Millisecond
	maxDelay = time.Second
)

// timer fires when the loop should read its inputs: after a burst of changes, or for a retry.
//
// For example, a change that finds the loop idle is read after 2ms. If it arrives during 400ms of work, it is read once
// nothing has changed for 100ms, but no later than 400ms after that work.
type timer struct {
	*time.Timer
	// changedSince is the time of the first unread change, and readAt the end of its debounce. wake is the
	// earliest retry. Each is zero if there is none.
	changedSince, readAt, wake time.Time
	// quiet is the wait that was last asked for, before it was bounded.
	quiet time.Duration
	// idleSince is when the loop's last work ended, and took is its duration.
	idleSince time.Time
	took      time.Duration
}

// newTimer returns a timer that fires after MinQuiet. If it fired at once, the loop would choose randomly between it and
// a pending notification, and a simulation would not repeat.
func newTimer() timer { return timer{Timer: time.NewTimer(MinQuiet)} }

// inputsChanged restarts the wait for quiet. The first change of a burst chooses the length of that wait.
func (t *timer) inputsChanged() {
	if t.changedSince.IsZero() {
		t.quiet = MinQuiet
		// A notification that is received right after the work has ended was already waiting.
		arrivedDuringWork := time.Since(t.idleSince) < MinQuiet
		if arrivedDuringWork {
			t.quiet = t.took
		}
	}
	t.waitForQuiet(t.quiet)
}

// waitForQuiet makes the timer fire once the inputs have been unchanged for d, bounded by MinQuiet and MaxQuiet. If they
// keep changing, it fires d after the first unread change, bounded by minDelay and maxDelay.
func (t *timer) waitForQuiet(d time.Duration) {
	now := time.Now()
	if t.changedSince.IsZero() {
		t.changedSince = now
	}
	t.quiet = d
	quiet := min(max(MinQuiet, d), MaxQuiet)
	latest := t.changedSince.Add(min(max(minDelay, d), maxDelay))
	t.readAt = now.Add(min(quiet, latest.Sub(now)))
	t.arm()
}

// wakeAt makes the timer fire no later than at.
func (t *timer) wakeAt(at time.Time) {
	if t.wake.IsZero() || at.Before(t.wake) {
		t.wake = at
		t.arm()
	}
}

// arm sets the timer to the earlier of readAt and wake, ignoring one that is zero.
func (t *timer) arm() {
	at := t.wake
	readComesFirst := !t.readAt.IsZero() && t.readAt.Before(at)
	if at.IsZero() || readComesFirst {
		at = t.readAt
	}
	t.Reset(time.Until(at))
}

// fired forgets all schedules. Whoever still needs a retry asks for it again.
func (t *timer) fired() {
	t.changedSince = time.Time{}
	t.readAt = time.Time{}
	t.wake = time.Time{}
}

// worked notes that the loop has been busy since started.
func (t *timer) worked(started time.Time) {
	t.idleSince = time.Now()
	t.took = t.idleSince.Sub(started)
}
