package inventory

import (
	"crypto/sha256"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Previous is the last version of a HAProxyCfg or a file that was added with Put. It saves decoding the same content
// again when the object is updated. The zero value means that there is no such version.
// It may be used concurrently with its Namespace.
type Previous struct {
	kind, uid, resourceVersion string
	// fact is the data extracted from that version: a *storedFile, *storedCheckpoint or *OrdinaryCfg.
	fact any
}

// Previous returns the last version of an object.
func (n *Namespace) Previous(kind, name string) Previous {
	if f := n.files[File{kind, name}]; f.listed() {
		return Previous{kind: kind, uid: f.stored.UID, resourceVersion: f.stored.ResourceVersion, fact: f.stored}
	}
	if kind != v1alpha1.KindCfg {
		return Previous{}
	}
	if r := n.checkpoints[name]; r != nil {
		return Previous{kind: kind, uid: r.UID, resourceVersion: r.ResourceVersion, fact: r.storedCheckpoint}
	}
	if o := n.outputs[name]; o != nil {
		return Previous{kind: kind, uid: o.uid, resourceVersion: o.resourceVersion, fact: o}
	}
	return Previous{}
}

// isUnchanged reports whether o is certain to be unchanged. A custom resource never is, because a modified CRD can prune
// its fields without a new resourceVersion.
func (p Previous) isUnchanged(o metav1.Object) bool {
	sameVersion := p.resourceVersion != "" && p.resourceVersion == o.GetResourceVersion()
	return p.kind == v1alpha1.KindSecret && p.uid == string(o.GetUID()) && sameVersion
}

// specHash is a hash of the spec of a HAProxyCfg, before decompression. If an update has the same hash, the spec need not
// be decoded again. metadata.generation cannot show that, because a direct write to etcd can change the spec without it.
type specHash [sha256.Size]byte

func hashSpec(o *v1alpha1.HAProxyCfg) specHash {
	s := &o.Spec
	hash := sha256.New()
	fmt.Fprintf(hash, "%q %q %t %d %s%s", s.Path, s.Checksum, s.Compressed, len(s.Content), s.Content, s.RetainedPlan)
	return specHash(hash.Sum(nil))
}

func (p Previous) reuseOrSummarize(o *v1alpha1.HAProxyCfg, spec specHash) (summary *checkpoint.CheckpointSummary, routes int) {
	if before, ok := p.fact.(*storedCheckpoint); ok && before.spec == spec {
		return before.WithStatusOf(convert.Checkpoint(o)), before.routes
	}
	summary, storedPlan, configuration := checkpoint.InspectCheckpoint(convert.Checkpoint(o))
	return summary, contents.CountRoutes(storedPlan, configuration)
}

func (p Previous) reuseOrReadContent(o *v1alpha1.HAProxyCfg, spec specHash) ordinaryContent {
	if before, ok := p.fact.(*OrdinaryCfg); ok && before.spec == spec {
		return before.content
	}
	return readOrdinaryContent(o)
}
