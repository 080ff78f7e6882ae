package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

const (
	// rehearsalPause is the least time between two rehearsals, each of which reads
	// everything that is stored, and from the term's beginning to its first.
	rehearsalPause = 5 * time.Second
	// retentionTime is what pods and the publisher take from a deployment to its
	// checkpoint, beside the pause between two checkpoints.
	retentionTime = 10 * time.Second
)

// Rehearse keeps the answer to one question current until ctx ends, which is the end of
// the term: if nothing could be rendered now, would a replacement pod start? It runs beside
// Run, so that neither a deployment nor a recovery waits for it.
func (f *Fleet) Rehearse(ctx context.Context) {
	defer f.metrics.Ready.Reset()
	pause := rehearsalPause // a fleet without pods has no change that would bring the first
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(rehearsalPause):
		}
		select {
		case <-ctx.Done():
			return
		case <-f.changed:
		case <-f.parts.Promoted:
		case <-time.After(pause - rehearsalPause):
		}
		pause = f.rehearseOnce(ctx)
	}
}

// rehearseOnce takes recovery's own decision, all but the applies, and returns how long
// the answer is good if nothing changes.
func (f *Fleet) rehearseOnce(ctx context.Context) time.Duration {
	// 1. What recovery would do with the fleet and the store as they are.
	fleet := f.read(ctx)
	answer, err := f.wouldStart(ctx, fleet)
	refusal, refused := errors.AsType[*selection.Refusal](err)
	if ctx.Err() != nil || err != nil && !refused {
		return f.settings.DriftInterval // a lost term ends by itself
	}

	// 2. The last answer stands while a refusal passes by itself: a pod is starting, or the
	// checkpoint of a deployed output is on its way within its normal time.
	f.mu.Lock()
	normal := time.Until(f.underway.Add(f.settings.PublishInterval + retentionTime))
	stands := refused && (refusal.Quiet || refusal.Reason == checkpoint.ReasonSnapshotChanged || normal > 0)
	if !stands {
		f.underway = time.Time{}
	}
	f.mu.Unlock()
	if stands {
		return max(normal, rehearsalPause)
	}

	// 3. The answer is made known. What could not be read may be there for another leader.
	answer.Since = time.Now().UTC().Truncate(time.Second)
	if refused {
		answer.Answer, answer.Reason, answer.Pods = fencing.AnswerFalse, string(refusal.Reason), refusal.Pods
		answer.Checksum, answer.Message = refusal.Checksum, Cut(refusal.Text()+also(refusal), MaxNoteBytes)
		switch refusal.Reason {
		case checkpoint.ReasonIntentUnreadable, checkpoint.ReasonStoreUnreadable, checkpoint.ReasonGateUnknown:
			answer.Answer = fencing.AnswerUnknown
		}
	}
	switch answer.Answer {
	case fencing.AnswerTrue:
		f.metrics.Ready.WithLabelValues().Set(1)
	case fencing.AnswerFalse:
		f.metrics.Ready.WithLabelValues().Set(0)
	default:
		f.metrics.Ready.Reset()
	}
	if err := f.parts.Term.Rehearse(ctx, answer); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Info("Could not write whether a recovery would work", "answer", answer.Answer, "reason", answer.Reason, "err", err)
		return rehearsalPause
	}
	return f.settings.DriftInterval
}

// wouldStart is the answer if one more pod would be started now, with what could not be
// read for want of a right or an answer. Its error is as decide's.
func (f *Fleet) wouldStart(ctx context.Context, fleet []observation) (fencing.Rehearsal, error) {
	d, err := f.decide(ctx, fleet, gate.Rehearsal)
	if err != nil {
		return fencing.Rehearsal{}, err
	}
	one := "" // any will do
	for _, o := range fleet {
		// The next pod would refuse the checkpoint as well.
		if rejected, ok := errors.AsType[*rejectedError](d.refusalIn(o.state, nil)); ok && o.state.IsBootstrap() {
			return fencing.Rehearsal{}, d.rejection(o.pod, rejected)
		}
		one = max(one, o.pod.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	waits, unread := f.waiting(ctx)
	refusal := waits
	if one != "" {
		// A pod that waits beside others may wait for a place that a replacement has.
		refusal, err = f.hindrance(ctx, one)
		unread = errors.Join(unread, err)
	}
	answer := fencing.Rehearsal{Answer: fencing.AnswerTrue, Reason: string(checkpoint.ReasonRecoverable), Checksum: d.Checksum()}
	doubt := ""
	switch {
	case refusal != nil:
		refusal.Checksum = d.Checksum()
		return fencing.Rehearsal{}, refusal
	case waits != nil:
		answer.Pods, doubt = waits.Pods, "; but one is waiting: "+waits.Message
	case unread != nil:
		doubt = "; but not known is whether they can be created: " + brief(unread.Error())
	case one == "":
		doubt = "; but whether any can be created is not known without a pod"
	}
	answer.Message = "Replacement pods would be started from checkpoint " + d.choice.Name + doubt
	if pods, text := d.otherHAProxy(fleet); len(pods) > 0 {
		answer.Reason, answer.Pods, answer.Message = string(checkpoint.ReasonHAProxyDiffers), pods, text+doubt
	}
	return answer, nil
}

// otherHAProxy names the first pods with another version of HAProxy than the one that
// accepts outputs: theirs may refuse them all the same. Builds of one version are equal.
func (d *decision) otherHAProxy(fleet []observation) (pods []string, text string) {
	checks, _, _ := strings.Cut(d.haproxy, "-")
	runs := map[string]string{}
	for _, o := range fleet {
		if version := o.state.HAProxy.Version; version != "" && version != checks {
			runs[o.pod.Name] = version
		}
	}
	if len(runs) == 0 {
		return nil, ""
	}
	pods = slices.Sorted(maps.Keys(runs))
	return pods[:min(len(pods), maxPods)], fmt.Sprintf("%d of %d pods run another HAProxy than %s, by which the controller checks outputs: %s runs %s",
		len(pods), len(fleet), checks, pods[0], runs[pods[0]])
}
