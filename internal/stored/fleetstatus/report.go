package fleetstatus

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

const (
	// Annotation holds the encoded LeaderReport on the report Lease.
	Annotation = "haproxy-haptic.org/report"
	// Interval is the longest time between two reports of a leader.
	Interval = 15 * time.Second
	// MaxAge is the age from which a report is too old to be trusted. It allows for two failed writes.
	MaxAge = 3 * Interval

	// MaxListed bounds the pods and the held inputs of a report or a view.
	MaxListed = 50

	// maxMessageBytes bounds the message of a verdict, and maxDetailBytes any text about a pod or an input.
	maxMessageBytes = 4608
	maxDetailBytes  = 384
	// maxReportBytes is the limit of Kubernetes for the annotations of an object.
	maxReportBytes = 256 << 10
)

// LeaderReport is what a leader says about its fleet. It has no content of any configuration or Secret.
type LeaderReport struct {
	TemplateUID string `json:"templateUID"`
	// Holder identifies the controller that wrote the report.
	Holder string `json:"holder"`
	// Generation is the template's generation that the report is about.
	Generation int64 `json:"generation"`

	// Rendering says whether changes are deployed, Serving whether the pods follow, and InUse whether they run
	// Generation. InUse is False only if that generation is rejected.
	Rendering Verdict `json:"rendering"`
	Serving   Verdict `json:"serving"`
	InUse     Verdict `json:"inUse"`
	// Source is where a new pod would get its output now. It is empty while the leader is starting.
	Source Source `json:"source,omitempty"`
	// Pin is zero unless the writer acts on a pin.
	Pin Pin `json:"pin,omitzero"`

	// Pods has the order of SortPods. The counts include the pods that the list omits.
	Pods        []Pod `json:"pods,omitempty"`
	OmittedPods int   `json:"omittedPods,omitempty"`
	ReadyPods   int   `json:"readyPods"`
	TotalPods   int   `json:"totalPods"`
	// Evidence says which outputs the omitted pods, and those that are created later, could be running. Its time is no
	// later than the reading of Pods.
	Evidence Evidence `json:"evidence,omitzero"`
	// UnlabeledPods means that some pods lack ProxyLabel, so the API server does not see the whole fleet.
	UnlabeledPods bool `json:"unlabeledPods,omitempty"`

	// Routing and Held describe the intended output. Routing is nil if no leader has reported one.
	Routing     *Routing     `json:"routing,omitempty"`
	Held        []HeldChange `json:"held,omitempty"`
	OmittedHeld int          `json:"omittedHeld,omitempty"`
	// Waiting names the changes that have no verdict yet. It is set only while Rendering is False.
	Waiting        []string `json:"waiting,omitempty"`
	OmittedWaiting int      `json:"omittedWaiting,omitempty"`

	// UnknownNamespaces and LimitedNamespaces combine the lists in the endpoints.Status of all Ready pods. They can
	// follow from endpoint changes, so they wait for the next periodic report.
	UnknownNamespaces []string `json:"unknownNamespaces,omitempty"`
	LimitedNamespaces []string `json:"limitedNamespaces,omitempty"`

	// EmptyBackends names the backends without endpoints, within maxBackendBytes. It also waits for the next periodic report.
	EmptyBackends []string `json:"emptyBackends,omitempty"`
	// Unreachable sums the lists of the Ready pods, and waits for the next periodic report too. Ignore it once the report has expired.
	Unreachable unreachable.List `json:"unreachable,omitzero"`
	// Failing is like Unreachable, for the lists in endpoints.Status.Failing.
	Failing unreachable.List `json:"failing,omitzero"`

	// Drift lists the recent findings of the agents, oldest first.
	Drift []Drift `json:"drift,omitempty"`

	// Rehearsal is the last rehearsal of this leader or a predecessor, or nil.
	Rehearsal *fencing.Rehearsal `json:"rehearsal,omitempty"`
}

// Source says where a new pod gets its output.
type Source string

// Values of Source.
const (
	SourceFreshRender  Source = "FreshRender"
	SourceProvenInputs Source = "ProvenInputs"
	// SourceLastOutput is the output that the leader rendered before rendering failed. It is lost when that
	// leader exits.
	SourceLastOutput Source = "LastOutput"
	SourceCheckpoint Source = "Checkpoint"
)

// Routing has the counts of a routing table.
type Routing struct {
	Routes                   int32 `json:"routes"`
	Backends                 int32 `json:"backends"`
	BackendsWithoutEndpoints int32 `json:"backendsWithoutEndpoints"`
}

// HeldChange is an input whose newest revision is not in use.
type HeldChange struct {
	// Input is "template", or the name of a watched resource followed by that of an object.
	Input  string    `json:"input"`
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	// EarlierRevision is true if the last known good revision is used, and false if the input is omitted.
	EarlierRevision bool `json:"earlierRevision,omitempty"`
}

// Drift is a difference between a pod and its output. PodUID and Found identify it, also across leaders.
type Drift struct {
	Pod    string `json:"pod"`
	PodUID string `json:"podUID"`
	// Reason names the agent's invariant that was violated. Detail names the file or server, and never quotes content.
	Reason string `json:"reason"`
	Detail string `json:"detail,omitempty"`
	// Found is from the pod's clock. Repaired is zero until the leader has seen the pod repaired or deleted.
	Found    time.Time `json:"found"`
	Repaired time.Time `json:"repaired,omitzero"`
}

// SetPods stores all pods of the fleet, and the verdict about them. It sorts pods.
func (r *LeaderReport) SetPods(pods []Pod) {
	SortPods(pods)
	r.Serving = Serving(pods)
	r.ReadyPods, r.TotalPods = Count(pods)
	r.Pods = pods
}

// Follow prepares r to replace the stored report, which may be nil. A verdict with the same status, and an input that
// is still held, keep their Since. The others get now. A leader that has no output yet keeps the stored Routing,
// EmptyBackends and Held, and one without a rehearsal keeps the stored one. The lists and texts are cut to their bounds.
func (r *LeaderReport) Follow(stored *LeaderReport, now time.Time) {
	if stored == nil || stored.TemplateUID != r.TemplateUID {
		stored = &LeaderReport{}
	}

	now = now.UTC().Truncate(time.Second)
	before := stored.verdicts()
	for i, v := range r.verdicts() {
		v.Since = now
		if v.Status == before[i].Status {
			v.Since = before[i].Since
		}
	}

	if hasOutput := r.Routing != nil; !hasOutput {
		r.Routing = stored.Routing
		r.EmptyBackends = stored.EmptyBackends
		r.Held = stored.Held
		r.OmittedHeld = stored.OmittedHeld
	}

	r.bound()
	for i := range r.Pods {
		if now.Sub(r.Pods[i].AuthRestarted) > restartMemory {
			r.Pods[i].AuthRestarted = time.Time{}
		}
		if r.Pods[i].Checksum == "" {
			r.Pods[i].LastChecksum = stored.lastChecksumOf(r.Pods[i].UID)
		}
	}

	for i := range r.Held {
		r.Held[i].Since = stored.heldSince(r.Held[i].Input, now)
	}

	if r.Rehearsal == nil {
		r.Rehearsal = stored.Rehearsal
	} else {
		r.Rehearsal = r.Rehearsal.WithSinceFrom(stored.Rehearsal)
	}
}

// lastChecksumOf returns the last known output of a pod, or "".
func (r *LeaderReport) lastChecksumOf(uid string) string {
	for i := range r.Pods {
		if p := &r.Pods[i]; p.UID == uid {
			return cmp.Or(p.Checksum, p.LastChecksum)
		}
	}
	return ""
}

// heldSince returns the time since which r lists an input as held, or now if it does not list it.
func (r *LeaderReport) heldSince(input string, now time.Time) time.Time {
	for _, held := range r.Held {
		if held.Input == input {
			return held.Since
		}
	}
	return now
}

// AuthRestarts describes the recent restarts of holdfast-auth, or returns "" if there are none. r may be nil.
func (r *LeaderReport) AuthRestarts() string {
	if r == nil {
		return ""
	}
	restarted := filter(r.Pods, func(p Pod) bool { return !p.AuthRestarted.IsZero() })
	if len(restarted) == 0 {
		return ""
	}
	return fmt.Sprintf("the container %s hung or exited in the last %.0f minutes, so routes with authentication responded with 503 on %s",
		authContainer, restartMemory.Minutes(), describePods(restarted))
}

// Expire drops the verdicts of a report that is older than MaxAge. Readers have seen them as Unknown in the meantime,
// so Follow must give the next verdicts a new transition time.
func (r *LeaderReport) Expire() {
	for _, v := range r.verdicts() {
		*v = Verdict{}
	}
}

// Supersedes reports whether r must be written before the next periodic report. Messages, counts and the outputs of
// pods can wait, so an endpoint change that reaches all pods in time causes no write.
func (r *LeaderReport) Supersedes(stored *LeaderReport) bool {
	if stored == nil || slices.ContainsFunc(stored.Pods, r.clearsErrorOf) {
		return true
	}

	sameVerdicts := slices.EqualFunc(r.verdicts(), stored.verdicts(), func(a, b *Verdict) bool {
		return a.Status == b.Status && a.Reason == b.Reason
	})
	samePin := r.Pin == stored.Pin
	sameHeld := slices.EqualFunc(r.Held, stored.Held, func(a, b HeldChange) bool { return a.Input == b.Input && a.Reason == b.Reason })
	sameWaiting := slices.Equal(r.Waiting, stored.Waiting)
	sameFleet := r.Holder == stored.Holder && r.Generation == stored.Generation && r.Source == stored.Source &&
		r.UnlabeledPods == stored.UnlabeledPods
	newRehearsal := r.Rehearsal != nil && r.Rehearsal.Supersedes(stored.Rehearsal)
	sameDrift := slices.Equal(r.Drift, stored.Drift)

	isUnchanged := sameVerdicts && samePin && sameHeld && sameWaiting && sameFleet && sameDrift
	return !isUnchanged || newRehearsal
}

// clearsErrorOf reports whether a pod of an earlier report had an error, and has none in r.
func (r *LeaderReport) clearsErrorOf(earlier Pod) bool {
	return earlier.Error != "" && slices.ContainsFunc(r.Pods, func(p Pod) bool { return p.UID == earlier.UID && p.Error == "" })
}

func (r *LeaderReport) verdicts() []*Verdict { return []*Verdict{&r.Rendering, &r.Serving, &r.InUse} }

// bound cuts the lists and texts to their limits. It does not modify the elements of the original lists.
func (r *LeaderReport) bound() {
	if len(r.Evidence.Checksums) > MaxListed {
		r.Evidence.Checksums = []string{""} // any output
	}

	// Before pods are cut from the list, add the outputs that they could be running to Evidence.
	for i := MaxListed; i < len(r.Pods); i++ {
		r.Evidence = r.Evidence.With(&r.Pods[i])
	}

	r.Pods = firstListed(r.Pods, &r.OmittedPods)
	r.Held = firstListed(r.Held, &r.OmittedHeld)
	r.Waiting = firstListed(r.Waiting, &r.OmittedWaiting)
	r.EmptyBackends = firstBackends(r.EmptyBackends)
	r.Unreachable = r.Unreachable.Bounded()
	r.Failing = r.Failing.Bounded()
	r.UnknownNamespaces = firstNamespaces(r.UnknownNamespaces)
	r.LimitedNamespaces = firstNamespaces(r.LimitedNamespaces)
	r.Drift = slices.Clone(r.Drift[max(0, len(r.Drift)-MaxListed):])
	r.Drift = slices.DeleteFunc(r.Drift, func(d Drift) bool { return !isEncodable(d.Found) || !isEncodable(d.Repaired) })
	if r.Rehearsal != nil {
		r.Rehearsal = new(*r.Rehearsal)
		r.Rehearsal.Ignored = r.Rehearsal.Ignored[:min(len(r.Rehearsal.Ignored), MaxListed)]
	}

	r.truncateTexts()
}

// firstListed returns a copy of the first MaxListed items, and adds the number of the others to omitted.
func firstListed[T any](items []T, omitted *int) []T {
	*omitted += max(0, len(items)-MaxListed)
	return slices.Clone(items[:min(len(items), MaxListed)])
}

// truncateTexts cuts the texts in place, so the lists and the rehearsal must not be shared with another report.
func (r *LeaderReport) truncateTexts() {
	for _, v := range r.verdicts() {
		v.Message = textutil.Truncate(v.Message, maxMessageBytes)
	}

	if r.Rehearsal != nil {
		r.Rehearsal.Message = textutil.Truncate(r.Rehearsal.Message, 2*maxMessageBytes)
	}

	r.Pin.Message = textutil.Truncate(r.Pin.Message, maxMessageBytes)
	truncateDetails(&r.Pin.Value, (*string)(&r.Pin.State), &r.Pin.Checkpoint, &r.Pin.Checksum)
	for i := range r.Pods {
		p := &r.Pods[i]
		truncateDetails(&p.Name, &p.Checksum, &p.LastChecksum, &p.StartError, &p.Error)
	}

	for i := range r.Held {
		truncateDetails(&r.Held[i].Input)
	}

	for i := range r.Waiting {
		truncateDetails(&r.Waiting[i])
	}

	for i := range r.Drift {
		d := &r.Drift[i]
		truncateDetails(&d.Pod, &d.PodUID, &d.Reason, &d.Detail)
	}
}

func truncateDetails(texts ...*string) {
	for _, text := range texts {
		*text = textutil.Truncate(*text, maxDetailBytes)
	}
}

// Encode returns the value of Annotation.
func (r *LeaderReport) Encode() string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(r); err != nil {
		panic(fmt.Sprintf("encoding a report: %v", err)) // only a time outside the years 0 to 9999 can fail
	}
	return strings.TrimSpace(text.String())
}

// reasonSyntax matches a reason that is valid in a condition and in the label of a metric.
var reasonSyntax = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]{0,63}$`)

// Decode parses the value of Annotation. It returns nil if the text is empty, malformed or too large. That is not an
// error, because the next report overwrites it. Anyone who may write the Lease controls the text, so the result is
// bounded again.
func Decode(text string) *LeaderReport {
	var r LeaderReport
	if len(text) > maxReportBytes || json.Unmarshal([]byte(text), &r) != nil || !r.isValid() {
		return nil
	}
	r.bound()
	return &r
}

// isValid reports whether a decoded report is safe to use: its statuses and reasons are valid in conditions, and the
// times of its verdicts, held changes and pod creations can be encoded again.
func (r *LeaderReport) isValid() bool {
	verdicts := r.verdicts()
	if rehearsal := r.Rehearsal; rehearsal != nil {
		verdicts = append(verdicts, new(RehearsalVerdict(rehearsal)))
	}

	for _, v := range verdicts {
		knownStatus := v.IsTrue() || v.IsFalse() || v.Status == metav1.ConditionUnknown
		if !knownStatus || !reasonSyntax.MatchString(string(v.Reason)) || !isEncodable(v.Since) {
			return false
		}
	}

	isInvalidHold := func(h HeldChange) bool { return !reasonSyntax.MatchString(h.Reason) || !isEncodable(h.Since) }
	isInvalidPod := func(p Pod) bool { return !isEncodable(p.Created) }
	return !slices.ContainsFunc(r.Held, isInvalidHold) && !slices.ContainsFunc(r.Pods, isInvalidPod)
}

// RehearsalVerdict converts the result of a rehearsal.
func RehearsalVerdict(r *fencing.Rehearsal) Verdict {
	return Verdict{Status: metav1.ConditionStatus(r.Answer), Reason: checkpoint.Reason(r.Reason), Message: r.Message, Since: r.Since}
}

// isEncodable reports whether RFC 3339 can express the time in UTC.
func isEncodable(t time.Time) bool { return t.UTC().Year() >= 1 && t.UTC().Year() <= 9999 }
