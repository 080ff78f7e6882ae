package leader

import (
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// gatewayStatus holds back the status of an output until the proxies serve it, because clients send requests as soon
// as a route is Accepted.
type gatewayStatus struct {
	// loaded is the sequence number that the proxies have reached.
	loaded uint64
	served *gateway.Status
	// awaited belongs to an output that they have not reached, or is nil. Newer outputs do not replace it, or steady
	// changes would postpone every write.
	awaited         *gateway.Status
	awaitedSequence uint64
}

// onPodsReported waits for one pod, and for all Ready pods except those that have failed their last output.
func (g *gatewayStatus) onPodsReported(pods []fleet.PodResult) {
	for _, pod := range pods {
		g.loaded = max(g.loaded, pod.Loaded)
	}
	for _, pod := range pods {
		if pod.Ready && pod.Answered <= pod.Loaded {
			g.loaded = min(g.loaded, pod.Loaded)
		}
	}
}

// advance takes the status of the recorded output, and returns the newest one that is served, or nil.
func (g *gatewayStatus) advance(recorded *gateway.Status, sequence uint64) *gateway.Status {
	if g.awaited != nil && g.awaitedSequence <= g.loaded {
		g.served = g.awaited
		g.awaited = nil
	}

	if sequence <= g.loaded {
		g.served = recorded
	} else if g.awaited == nil {
		g.awaited = recorded
		g.awaitedSequence = sequence
	}
	return g.served
}

// gatewayStatusOf returns the status of the intended output, or nil. The repair of a held object is rendered as held
// until its retry, but it has not failed, so it counts as waiting.
func gatewayStatusOf(report *queue.QueueReport) *gateway.Status {
	rendered := report.Output.Routes.GatewayAPI
	var untried []model.Object
	for _, h := range report.Held {
		if h.Hash == "" && h.New != nil {
			untried = append(untried, model.Object{Kind: h.New.GetKind(), Namespace: h.Key.Namespace, Name: h.Key.Name})
		}
	}

	if rendered == nil || len(untried) == 0 {
		return rendered
	}

	status := *rendered
	status.Waiting = rendered.Waiting.Clone().Insert(untried...)
	return &status
}
