//go:build integration

package aggregation

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	hapticclient "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// servedNamespaces are the namespaces that the server watches.
var servedNamespaces = []string{edge, doomed}

func hapticClient(t *testing.T) hapticclient.HapticV1alpha1Interface {
	t.Helper()
	return versioned.NewForConfigOrDie(owncluster.Config(t)).HapticV1alpha1()
}

// orphan returns an HAProxyCfg that is labeled as a checkpoint but fails verification.
func orphan(name string) *v1alpha1.HAProxyCfg {
	return &v1alpha1.HAProxyCfg{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{v1alpha1.LabelRetainedFor: "no-template"}},
		Spec:       v1alpha1.HAProxyCfgSpec{Path: "haproxy.cfg", Content: "global\n", Checksum: "0123456789abcdef"},
	}
}
