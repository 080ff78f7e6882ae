package follower

import (
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

func TestTopics_OversizedOutputLeavesAnsweredKeysSubscribed(t *testing.T) {
	references := make([]endpoints.Reference, 2*stream.MaxTopics)
	running := map[endpoints.Key]endpoints.Answer{}
	for i := range references {
		references[i].Service = strconv.Itoa(i)
	}
	for _, r := range references[:100] {
		running[r.Key] = endpoints.Answer{State: endpoints.Known}
	}
	answers := newTable(running, time.Time{})
	answers.subscribe(references)
	topics := answers.topics()
	for _, topic := range topics {
		delete(running, topic.Key)
	}
	if len(topics) != stream.MaxTopics || len(running) > 0 {
		t.Errorf("%d topics lack %d answered keys, want %d that lack none", len(topics), len(running), stream.MaxTopics)
	}
}
