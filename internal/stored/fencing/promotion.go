package fencing

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// DescribePromotion returns the Change of a pointer that takes the first place from replaced. That is the first cause
// since that checkpoint and the number of other causes, such as "web/shop and 2 more", or "" if they are unknown.
//
// A rollback and its end say nothing about the content of a checkpoint, so a pointer keeps its text then.
func (h History) DescribePromotion(replaced, promoted checkpoint.Pointer) string {
	outputs := slices.DeleteFunc(slices.Clone(h), func(e HistoryEntry) bool { return e.Change == nil })
	start := slices.IndexFunc(outputs, func(e HistoryEntry) bool { return e.hasOutput(promoted.Checksum) })
	if start < 0 || outputs[start].Change.isRollback() {
		return promoted.Change
	}

	outputs = outputs[start:]

	followsRollback := len(outputs) > 1 && outputs[1].Change.isRollback()
	if followsRollback && outputs[0].Change.Incomplete {
		// A leader that resumes names only the template, because the undone edits are not new.
		return cmp.Or(promoted.Change, "resume")
	}

	end := slices.IndexFunc(outputs, func(e HistoryEntry) bool { return e.hasOutput(replaced.Checksum) })
	if end < 0 {
		// An entry names only the first and the last output of its series, so look for the series that has a checkpoint.
		end = slices.IndexFunc(outputs, func(e HistoryEntry) bool {
			return e.Outcome == OutcomeRetained && e.Change.Checksum != promoted.Checksum
		})
	}

	switch {
	case end == 0:
		return "no route changed" // only listed servers or the outcomes differ, for example because an edit is held
	case end > 0:
		outputs = outputs[:end]
	}
	return outputs.summarizeCauses()
}

// hasOutput reports whether a checksum is that of the entry's first or last output. The entry must have a Change.
func (e *HistoryEntry) hasOutput(checksum string) bool {
	return e.Checksum == checksum || e.Change.Checksum == checksum
}

// summarizeCauses names the oldest cause, and counts the other objects. Every entry must have a Change.
func (h History) summarizeCauses() string {
	first := ""
	isDeleted := map[string]bool{} // has the last state of each object
	omitted := 0
	for _, e := range slices.Backward(h) {
		if e.Change.isRollback() {
			continue
		}

		omitted += e.Change.OmittedCauses
		for _, cause := range e.Change.Causes {
			name := cause.displayName()
			first = cmp.Or(first, name)
			isDeleted[name] = cause.Deleted
		}
	}

	if first == "" {
		return ""
	}

	suffix := ""
	if isDeleted[first] {
		suffix = " (deleted)"
	}
	if others := len(isDeleted) - 1 + omitted; others > 0 {
		suffix += " " + textutil.AndMore(others)
	}
	return textutil.Truncate(first, checkpoint.MaxChangeBytes-len(suffix)) + suffix
}

// displayName returns a short name, such as "secret web/tls". Most causes are Ingresses, so their kind is omitted.
func (c ChangeCause) displayName() string {
	name := path.Join(c.Namespace, c.Name)
	switch c.Kind {
	case v1alpha1.KindTemplateConfig:
		return "settings"
	case "Ingress":
		return name
	}
	return strings.ToLower(c.Kind) + " " + name
}
