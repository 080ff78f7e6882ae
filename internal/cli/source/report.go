package source

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"

	"k8s.io/utils/ptr"
)

// Report holds verification results, sorted by namespace and name.
//
// It has one of two sources, which decides the fields that are set:
//   - The stored objects of a cluster or of files. ViewSource is nil, Input has the objects, and the plugin has computed the views.
//   - The aggregated API. ViewSource is set, and Input has no objects unless Cluster.AddDetails has added some.
type Report struct {
	Checkpoints []Checkpoint
	Intents     []*views.DeploymentIntent
	Notices     []Notice
	// APIError is set if the aggregated API was queried, and was unavailable or does not serve the
	// namespace (ErrNotServed).
	APIError error
	// Input holds the verified objects. If the report was built from views, ViewSource is set and
	// file content is fetched from the aggregated API.
	Input      *Input
	ViewSource *Cluster
	// CertificateSource may know the checksums of packed certificates that the user cannot read. It may be nil.
	CertificateSource *Cluster
	// TemplatesUnknown is true if templates may exist that the report does not include.
	TemplatesUnknown bool
	// Served and ServedError are from the aggregated API. If the stored objects were read instead, Leases
	// holds the current state of each fleet, from which package routelist computes the views.
	// For a report from the aggregated API, AddDetails adds only the intents to Leases.
	Served      []*views.ServedRoute
	ServedError error
	Leases      map[*views.DeploymentIntent]served.Live
	// AwaitsCheckpoint has the intents whose checkpoint a working leader is still storing. It is only set if the stored objects were read.
	AwaitsCheckpoint map[*views.DeploymentIntent]bool
	// ServedSource, if set, has stored objects that replace an incomplete list in Served.
	ServedSource *Report
}

// Checkpoint is the verification result for one stored checkpoint.
type Checkpoint struct {
	View *views.RetainedCheckpoint
	// Verdict and Terminating (the checkpoint is being deleted) are only set if the stored objects
	// were read.
	Verdict     checkpoint.Verification
	Terminating bool
}

// Notice is a finding about the input as a whole rather than one checkpoint.
type Notice struct {
	Namespace string
	checkpoint.Finding
	// UnreadableKind is set if the notice says that the user may not read a kind.
	UnreadableKind string
}

// Text returns the reason, the namespace and the message.
func (n *Notice) Text() string {
	if n.Namespace == "" {
		return fmt.Sprintf("%s: %s", n.Reason, n.Message)
	}
	return fmt.Sprintf("%s: namespace %s: %s", n.Reason, n.Namespace, n.Message)
}

// Result summarizes a report. Its values are used as exit codes of the plugin.
type Result int

const (
	// ResultVerified means that every promoted checkpoint is verified and acknowledged.
	ResultVerified Result = iota
	// ResultDamaged means that a stored object is corrupt or missing.
	ResultDamaged
	// ResultUnknown means that no damage was found, but verification was incomplete.
	ResultUnknown
)

// Worse returns the more severe of two results. Damage outranks an unknown result, although its value is lower.
func Worse(a, b Result) Result {
	if a == ResultDamaged || b == ResultDamaged {
		return ResultDamaged
	}
	return max(a, b)
}

// Result returns the overall result. Damage counts for every checkpoint. Incomplete verification
// counts only for promoted checkpoints, because the others may still be in the process of being
// published.
func (r *Report) Result() Result {
	result := ResultVerified
	for i := range r.Checkpoints {
		result = Worse(result, r.Checkpoints[i].result())
	}
	for i := range r.Notices {
		result = Worse(result, ResultOf(r.Notices[i].State))
	}
	return result
}

// ResultOf returns the result that a state causes.
func ResultOf(state checkpoint.State) Result {
	switch state {
	case checkpoint.Damaged:
		return ResultDamaged
	case checkpoint.Unknown:
		return ResultUnknown
	}
	return ResultVerified
}

// result returns the checkpoint's contribution to Report.Result. ResultVerified also means that it does not count.
func (c *Checkpoint) result() Result {
	promoted := ConditionOf(c.View, views.ConditionPromoted).Status
	switch {
	case c.Verdict.State == checkpoint.Damaged && promoted == metav1.ConditionFalse && c.Terminating:
		return ResultVerified // it is being garbage collected
	case c.Verdict.State == checkpoint.Damaged:
		return ResultDamaged
	case promoted == metav1.ConditionFalse:
		return ResultVerified
	case promoted == metav1.ConditionUnknown, c.Verdict.State == checkpoint.Unknown:
		return ResultUnknown
	case !c.Verdict.Acknowledged:
		return ResultDamaged // the receipt is written before the pointer, so it must have been lost
	}
	return ResultVerified
}

// ConditionOf returns a condition of a checkpoint.
func ConditionOf(v *views.RetainedCheckpoint, conditionType string) metav1.Condition {
	return inventory.FindCondition(v.Status.Conditions, conditionType)
}

// DisplayName identifies a checkpoint in messages, for example "edge/web-b262894118af1367".
func DisplayName(v *views.RetainedCheckpoint) string {
	return v.Namespace + "/" + v.Name
}

// DescribePin returns the checkpoint that a pin's value names, for a text such as "pinned to ...".
func DescribePin(value string, intent *views.DeploymentIntent) string {
	if value == v1alpha1.PinCurrent {
		return cmp.Or(intent.Status.Checkpoint, "its current checkpoint")
	}
	return value
}

// StoredAs returns the checkpoint that is stored under the given key, or nil.
func (r *Report) StoredAs(id ObjectKey) *Checkpoint {
	i := slices.IndexFunc(r.Checkpoints, func(c Checkpoint) bool {
		return c.View.Namespace == id.Namespace && c.View.Status.StoredName == id.Name
	})
	if i < 0 {
		return nil
	}
	return &r.Checkpoints[i]
}

// ErrNoUniqueCheckpoint is returned when no checkpoint, or more than one, matches a request.
var ErrNoUniqueCheckpoint = errors.New("cannot select a checkpoint")

// HasHashPrefix reports whether prefix is the start of the hash in a checkpoint's name, as b2628941 is in edge-b262894118af1367.
func HasHashPrefix(name, prefix string) bool {
	hash := name[strings.LastIndex(name, "-")+1:]
	return prefix != "" && strings.HasPrefix(hash, prefix)
}

// Find returns the only checkpoint that matches ref, which is its name, the start of the hash in its name, or its stored
// name. Names may be preceded by "namespace/". The name is tried first, because the author of a forged object can
// choose its stored name.
func (r *Report) Find(ref string) (*Checkpoint, error) {
	isName := func(namespace, name string) bool { return ref == name || ref == namespace+"/"+name }
	found := r.matching(func(v *views.RetainedCheckpoint) bool { return isName(v.Namespace, v.Name) })
	if len(found) == 0 {
		found = r.matching(func(v *views.RetainedCheckpoint) bool {
			return HasHashPrefix(v.Name, ref) || isName(v.Namespace, v.Status.StoredName)
		})
	}

	switch len(found) {
	case 0:
		return nil, fmt.Errorf("%w: none matches %q; pass a name, or the start of its hash", ErrNoUniqueCheckpoint, ref)
	case 1:
		return found[0], nil
	}

	var names []string
	for _, c := range found {
		names = append(names, DisplayName(c.View))
	}
	return nil, fmt.Errorf("%w: %q is ambiguous and matches %s", ErrNoUniqueCheckpoint, ref, strings.Join(names, ", "))
}

func (r *Report) matching(matches func(*views.RetainedCheckpoint) bool) (found []*Checkpoint) {
	for i := range r.Checkpoints {
		if matches(r.Checkpoints[i].View) {
			found = append(found, &r.Checkpoints[i])
		}
	}
	return found
}

// positions lists the checkpoint positions from newest to oldest, with unpromoted checkpoints
// last.
var positions = []views.Position{views.PositionNewest, views.PositionPredecessor, views.PositionRetained, views.PositionUnpromoted}

// CheckpointsOf returns the checkpoints of the intent's template, newest first.
func (r *Report) CheckpointsOf(intent *views.DeploymentIntent) []*views.RetainedCheckpoint {
	var found []*views.RetainedCheckpoint
	for _, c := range r.Checkpoints {
		if c.View.Namespace == intent.Namespace && c.View.Status.Template.Name == intent.Name {
			found = append(found, c.View)
		}
	}

	slices.SortStableFunc(found, func(a, b *views.RetainedCheckpoint) int {
		return cmp.Or(cmp.Compare(slices.Index(positions, a.Status.Position), slices.Index(positions, b.Status.Position)),
			ptr.Deref(b.Status.ReplacedAt, metav1.Time{}).Compare(ptr.Deref(a.Status.ReplacedAt, metav1.Time{}).Time),
			b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
	})
	return found
}

// CurrentCheckpoint returns the intended checkpoint, or else the newest one, or nil.
func (r *Report) CurrentCheckpoint(intent *views.DeploymentIntent) *views.RetainedCheckpoint {
	all := r.CheckpointsOf(intent)
	if len(all) == 0 {
		return nil
	}
	for _, v := range all {
		if v.Name == intent.Status.Checkpoint {
			return v
		}
	}
	return all[0]
}

// AddNotice adds a notice. The namespace is empty if it concerns the whole input.
func (r *Report) AddNotice(namespace string, state checkpoint.State, reason checkpoint.Reason, format string, args ...any) {
	r.Notices = append(r.Notices, Notice{Namespace: namespace, Finding: checkpoint.Finding{
		State: state, Reason: reason, Message: fmt.Sprintf(format, args...),
	}})
}

// PrintNotices prints one line for each notice.
func (r *Report) PrintNotices(out io.Writer) error {
	for _, n := range r.Notices {
		if _, err := fmt.Fprintf(out, "%s: %s\n", n.State, n.Text()); err != nil {
			return err
		}
	}
	return nil
}

// comparison matches the two values of a finding about a mismatch.
var comparison = regexp.MustCompile(`expected ("[^"]*")(?: from the annotation)?, found ("[^"]*")`)

// Shorten returns a function that abbreviates a message:
//   - The stored name of a checkpoint becomes its name.
//   - The name of an object that stores a file becomes the file's path.
//   - Other digests become digestReplacement, a regexp template for display.LongDigest. For example, "$2…" keeps eight digits.
//
// That could turn a mismatch into "expected 4e61de13…, found 4e61de13…". Such a phrase is passed to ambiguous
// unabbreviated, and is replaced with the result.
func (r *Report) Shorten(digestReplacement string, ambiguous func(string) string) func(string) string {
	replacer := r.nameShortener()
	short := func(text string) string {
		return display.LongDigest.ReplaceAllString(replacer.Replace(text), digestReplacement)
	}
	return func(text string) string {
		var out strings.Builder
		for _, match := range comparison.FindAllStringSubmatch(text, -1) {
			if short(match[1]) == short(match[2]) {
				before, after, _ := strings.Cut(text, match[0])
				out.WriteString(short(before) + ambiguous(match[0]))
				text = after
			}
		}
		return out.String() + short(text)
	}
}

// nameShortener replaces the long names of checkpoints and of the objects that store their files.
func (r *Report) nameShortener() *strings.Replacer {
	var names []string
	for i := range r.Checkpoints {
		v := r.Checkpoints[i].View
		// Each pair is a long name and its replacement.
		names = append(names,
			v1alpha1.KindCfg+"/"+v.Status.StoredName, "checkpoint "+v.Name,
			v.Status.StoredName, v.Name)
		for _, file := range v.Status.StoredFiles {
			if file.Object != nil {
				object := file.Object.Kind + "/" + file.Object.Name
				names = append(names, "file "+file.Path+": "+object, file.Path, object, file.Path)
			}
		}
	}
	return strings.NewReplacer(names...)
}

// TerminalText returns a function that abbreviates and sanitizes a message for a terminal. Digests
// are cut to eight digits.
func (r *Report) TerminalText() func(string) string {
	shorten := r.Shorten("$2…", func(whole string) string { return whole })
	return func(text string) string { return display.Printable(shorten(text)) }
}
