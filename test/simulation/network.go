package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
)

// A fate is what the network does with a waiting request, reply or watch event, such as delivering
// or dropping it.
const (
	fateDeliver = "deliver"
	// fateDrop loses the item. A dropped request has no effect, a dropped reply hides a request's
	// effect from its sender, and a dropped event ends its watch.
	fateDrop = "drop"
	// fateCut delivers a request and loses its reply.
	fateCut = "cut"
	// fateHoldReply delivers a request and queues its reply as a separate item.
	fateHoldReply = "hold reply"
	// fateExpired delivers a read of the leader-election Lease and makes the Lease appear expired,
	// as it would to a process whose clock jumped ahead.
	fateExpired = "expired"
	// fateSkip discards the items that are still waiting when a schedule ends.
	fateSkip = "skip"
)

// readElection is the target of a request that reads the leader-election Lease.
const readElection = "get leases " + electionName

// componentInputs is the component that stores the last known good inputs and the signing key.
const componentInputs = "inputstore"

// componentSender is the sender of endpoints. Its requests are delivered at once, so that the schedule's decisions go
// to the configuration path. Package streams simulates its faults.
const componentSender = "sender"

var errNetwork = errors.New("simulated network: connection lost")

// item is a request, reply or watch event that waits on the network until the schedule releases
// it.
type item struct {
	// key identifies the item. It is the same in every run of a schedule.
	key string
	// process is the controller process that sends or receives the item.
	process string
	// component is the part of the controller that sent a request.
	component string
	// class determines the possible fates.
	class itemClass
	// target describes a request as "verb resource name".
	target string
	// body is the request body of a write.
	body []byte
	// since is the step in which the item began to wait.
	since   int
	release chan string
}

// isRecovery reports whether the item is an apply from recovery, which alone uses render sequence
// 0.
func (i *item) isRecovery() bool {
	token, _, _ := strings.Cut(strings.TrimPrefix(i.target, "apply "), " ")
	return strings.HasPrefix(i.target, "apply ") && strings.HasSuffix(token, "/0")
}

// isInformerTraffic reports whether the item only updates a process's informer caches.
func (i *item) isInformerTraffic() bool {
	return i.class == classEvent || strings.HasPrefix(i.target, "watch ") ||
		i.target == "list pods " || i.target == "list haproxytemplateconfigs " || strings.HasSuffix(i.target, " "+allNamespaces)
}

type itemClass int

const (
	classRead itemClass = iota
	classWrite
	classReply
	classEvent
	classAgent
	classAgentReply
)

// network holds the waiting items of all processes.
type network struct {
	mu      sync.Mutex
	waiting map[string]*item
	counts  map[string]int
	events  int
	over    bool
	dead    map[string]bool
	// arrived is signaled when a new item begins to wait.
	arrived chan struct{}
	step    int
	// onSend and onReply notify the checkers of requests and responses.
	onSend   func(i *item)
	onReply  func(request *item, body []byte)
	inFlight sync.WaitGroup
}

func newNetwork() *network {
	return &network{
		waiting: map[string]*item{}, counts: map[string]int{}, dead: map[string]bool{}, arrived: make(chan struct{}, 1),
	}
}

// park blocks until the schedule releases the item, and returns its fate. If ctx is done first, it
// removes the item and returns fateDrop.
func (n *network) park(ctx context.Context, i *item) string {
	i.release = make(chan string, 1)
	n.mu.Lock()
	if n.over || n.dead[i.process] || ctx.Err() != nil {
		n.mu.Unlock()
		return fateDrop
	}
	n.counts[i.key]++
	i.key = fmt.Sprintf("%s #%d", i.key, n.counts[i.key])
	i.since = n.step
	n.waiting[i.key] = i
	n.mu.Unlock()
	if n.onSend != nil && i.class != classReply && i.class != classEvent && i.class != classAgentReply {
		n.onSend(i)
	}
	select {
	case n.arrived <- struct{}{}:
	default:
	}
	select {
	case fate := <-i.release:
		return fate
	case <-ctx.Done():
		n.mu.Lock()
		delete(n.waiting, i.key)
		n.mu.Unlock()
		select {
		case fate := <-i.release: // The item was released concurrently.
			return fate
		default:
			return fateDrop
		}
	}
}

// release releases the item with this key, and reports whether it was waiting.
func (n *network) release(key, fate string) (*item, bool) {
	n.mu.Lock()
	i, ok := n.waiting[key]
	delete(n.waiting, key)
	n.mu.Unlock()
	if ok {
		i.release <- fate
	}
	return i, ok
}

// setStep sets the current step.
func (n *network) setStep(step int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.step = step
}

// snapshot returns the waiting items in no particular order.
func (n *network) snapshot() []*item {
	n.mu.Lock()
	defer n.mu.Unlock()
	items := make([]*item, 0, len(n.waiting))
	for _, i := range n.waiting {
		items = append(items, i)
	}
	return items
}

// kill disconnects a process. The writes and agent requests that it has already sent can still
// arrive.
func (n *network) kill(process string) {
	n.mu.Lock()
	n.dead[process] = true
	var gone []*item
	for key, i := range n.waiting {
		if i.process == process && i.class != classWrite && i.class != classAgent {
			gone = append(gone, i)
			delete(n.waiting, key)
		}
	}
	n.mu.Unlock()
	for _, i := range gone {
		i.release <- fateDrop
	}
}

// close discards all waiting items and waits for the writes in flight to return.
func (n *network) close() {
	n.mu.Lock()
	n.over = true
	waiting := n.waiting
	n.waiting = map[string]*item{}
	n.mu.Unlock()
	for _, i := range waiting {
		i.release <- fateSkip
	}
	n.inFlight.Wait()
}

func (n *network) isDead(process string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dead[process] || n.over
}

// transport connects one process to the API server through the simulated network.
type transport struct {
	*network
	process string
	server  http.RoundTripper
	// direct bypasses the schedule, also for watch events.
	direct http.RoundTripper
}

type roundTripResult struct {
	response *http.Response
	err      error
}

// RoundTrip sends a request over the simulated network. A write that was sent can take effect even
// after its sender has stopped waiting.
func (w *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	var body []byte
	if request.Body != nil {
		var err error
		body, err = io.ReadAll(request.Body)
		if closeErr := request.Body.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			return nil, err
		}
	}
	if w.isDead(w.process) {
		return nil, errNetwork
	}
	if err := request.Context().Err(); err != nil {
		return nil, err // The request is never sent.
	}
	i := &item{process: w.process, class: classRead, target: targetOf(request), body: body, component: callerComponent()}
	if i.component == componentSender {
		return w.direct.RoundTrip(request)
	}
	i.key = w.process + " " + i.component + " " + i.target
	if request.Method == http.MethodGet {
		return w.forward(request.Context(), request, i)
	}
	i.class = classWrite
	sender := request.Context()
	done := make(chan roundTripResult, 1)
	w.inFlight.Go(func() {
		growStack(0)
		response, err := w.forward(context.WithoutCancel(sender), request, i)
		done <- roundTripResult{response, err}
	})
	select {
	case a := <-done:
		return a.response, a.err
	case <-sender.Done():
		return nil, sender.Err()
	}
}

// growStack grows the stack of a new goroutine in one step, while it is still cheap to copy.
// Serving a write would otherwise copy a deep stack several times.
//
//go:noinline
func growStack(index int) byte {
	var frame [12 << 10]byte
	frame[index] = 1
	return frame[len(frame)-1-index]
}

// withUniqueName makes the name of an Event unique. Event names are derived from the current time,
// and virtual time may not advance between two Events.
func (w *transport) withUniqueName(body []byte) []byte {
	var event map[string]any
	if err := json.Unmarshal(body, &event); err != nil {
		return body
	}
	if meta, ok := event["metadata"].(map[string]any); ok {
		w.mu.Lock()
		w.events++
		meta["name"] = fmt.Sprintf("%v.%d", meta["name"], w.events)
		w.mu.Unlock()
	}
	raw, err := json.Marshal(event)
	if err != nil {
		return body
	}
	return raw
}

// forward delivers a request to the server and returns its response, subject to their fates.
func (w *transport) forward(ctx context.Context, request *http.Request, i *item) (*http.Response, error) {
	target := i.target
	body := i.body
	reply := i.key + " reply"
	fate := fateDeliver
	if !bypassesSchedule(target) {
		fate = w.park(ctx, i)
	}
	if fate == fateDrop || fate == fateSkip {
		return nil, errNetwork
	}
	if strings.HasPrefix(target, "create events ") {
		body = w.withUniqueName(body)
	}
	forward := request.WithContext(ctx)
	if body != nil {
		forward.Body = io.NopCloser(bytes.NewReader(body))
		forward.ContentLength = int64(len(body))
	}
	response, err := w.server.RoundTrip(forward)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(target, "watch ") {
		return response, nil
	}
	raw := make([]byte, response.ContentLength)
	_, err = io.ReadFull(response.Body, raw)
	if closeErr := response.Body.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return nil, err
	}
	if fate == fateHoldReply {
		if w.park(ctx, &item{key: reply, process: w.process, class: classReply, target: target}) != fateDeliver {
			return nil, errNetwork
		}
	}
	if fate == fateCut || w.isDead(w.process) {
		return nil, errNetwork
	}
	if fate == fateExpired {
		raw = expiredLease(raw)
	}
	if w.onReply != nil {
		w.onReply(i, raw)
	}
	response.Body = io.NopCloser(bytes.NewReader(raw))
	response.ContentLength = int64(len(raw))
	return response, nil
}

// callerComponent returns the controller component that is sending the current request, based on
// the call stack. It is part of an item's key, because two components can send the same request,
// and their keys must not depend on which was first.
func callerComponent() string {
	var counters [48]uintptr
	found := runtime.Callers(4, counters[:])
	componentCache.Lock()
	defer componentCache.Unlock()
	for _, counter := range counters[:found] {
		part, known := componentCache.parts[counter]
		if !known {
			part = componentAt(counter)
			componentCache.parts[counter] = part
		}
		if part != "" {
			return part
		}
	}
	return "election"
}

// componentCache caches componentAt, which is slow.
var componentCache = struct {
	sync.Mutex
	parts map[uintptr]string
}{parts: map[uintptr]string{}}

// componentAt returns the controller component that contains the function at a program counter, or
// "". It depends on package and type names in pkg/controller.
func componentAt(counter uintptr) string {
	frames := runtime.CallersFrames([]uintptr{counter})
	for {
		frame, more := frames.Next()
		if strings.Contains(frame.Function, "/endpoints/sender.") {
			return componentSender
		}
		if strings.Contains(frame.Function, "(*ReportWriter)") {
			return "report"
		}
		if _, rest, ours := strings.Cut(frame.Function, "/pkg/controller/"); ours && !isSharedCode(rest) {
			part, _, _ := strings.Cut(rest, ".")
			return part
		}
		if !more {
			return ""
		}
	}
}

// isSharedCode reports whether a function below pkg/controller connects or serves several components, and so does not
// identify one.
func isSharedCode(function string) bool {
	for _, prefix := range []string{"election.(*", "leader.", "replica.", "recoveryonly."} {
		if strings.HasPrefix(function, prefix) {
			return true
		}
	}
	return false
}

// bypassesSchedule reports whether a request is irrelevant to the simulation and is delivered
// immediately.
func bypassesSchedule(target string) bool {
	return strings.Contains(target, " events ") || strings.HasPrefix(target, "discover ")
}

// targetOf describes a request as "verb resource[/subresource] name".
func targetOf(request *http.Request) string {
	verb := map[string]string{
		http.MethodGet: "get", http.MethodPost: "create", http.MethodPut: "update", http.MethodPatch: "patch", http.MethodDelete: "delete",
	}[request.Method]
	path := request.URL.Path
	_, rest, ok := strings.Cut(path, "/namespaces/")
	switch last := path[strings.LastIndex(path, "/")+1:]; last {
	case resourceTenants, resourceEndpoints, resourceIngresses, resourceSecrets, resourceGateways, resourceHTTPRoutes, resourceGrants, "grpcroutes", "tlsroutes", "listenersets", "backendtlspolicies", "gatewayclasses", "services":
		if !ok {
			return readVerb(request) + " " + last + " " + allNamespaces
		}
	}
	if !ok {
		return "discover " + path + " "
	}
	parts := strings.Split(rest, "/")[1:] // Skip the namespace.
	resource := parts[0]
	name := ""
	if len(parts) > 1 {
		name = parts[1]
	}
	if len(parts) > 2 {
		resource += "/" + parts[2]
	}
	if verb == "get" && name == "" {
		verb = readVerb(request)
	}
	if _, isFile := childResources[resource]; isFile && verb == "list" {
		// Reading one file by name tells a process nothing about the others.
		_, name, _ = strings.Cut(request.URL.Query().Get("fieldSelector"), "metadata.name=")
	}
	return verb + " " + resource + " " + name
}

// allNamespaces takes the place of the name in the target of a request for all namespaces.
const allNamespaces = "*"

// readVerb returns the verb of a GET request for a collection.
func readVerb(request *http.Request) string {
	if watch := request.URL.Query().Get("watch"); watch == "true" || watch == "1" {
		return "watch"
	}
	return "list"
}
