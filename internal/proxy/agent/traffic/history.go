package traffic

import (
	"sync"
	"time"
)

// History keeps the counts of the last minute. The zero value is empty, and it is safe for concurrent use.
type History struct {
	mu     sync.Mutex
	total  Counts
	minute Minute
	// current is the incomplete second that follows minute, and began is its start.
	current Counts
	began   time.Time
}

// Add counts requests in the current second.
func (h *History) Add(c Counts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance()
	h.current.add(c)
	h.total.add(c)
}

// Total returns the sum of all calls of Add.
func (h *History) Total() Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.total
}

// LastMinute returns the last complete seconds.
func (h *History) LastMinute() Minute {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance()
	return h.minute
}

// Rewind continues from an earlier result of LastMinute, as if no time had passed since. It keeps a failed trial from
// counting as usual in the next one.
func (h *History) Rewind(to Minute) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.minute = to
	h.current = Counts{}
	h.began = time.Now()
}

// advance moves the seconds that have ended into h.minute.
func (h *History) advance() {
	now := time.Now()
	elapsed := now.Sub(h.began)
	for range min(elapsed/time.Second, historySeconds+1) {
		copy(h.minute[:], h.minute[1:])
		h.minute[historySeconds-1] = h.current
		h.current = Counts{}
	}
	h.began = now.Add(-elapsed % time.Second)
}
