//go:build integration

package acceptance

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// publication is the published state that must not change while rendering is blocked.
type publication struct {
	UID      string
	Spec     v1alpha1.HAProxyCfgSpec
	Pointers []v1alpha1.RetainedConfigReference
	// Checkpoints maps each checkpoint's name to its resourceVersion.
	Checkpoints map[string]string
}

func (s *scenario) cfg(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	return s.haptic.HapticV1alpha1().HAProxyCfgs(s.namespace).Get(ctx, name, metav1.GetOptions{})
}

func (s *scenario) ordinary(ctx context.Context) (*v1alpha1.HAProxyCfg, error) {
	return s.cfg(ctx, checkpoint.OrdinaryName(templateName))
}

func (s *scenario) publication() publication {
	s.t.Helper()
	ordinary, err := s.ordinary(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	list, err := s.haptic.HapticV1alpha1().HAProxyCfgs(s.namespace).List(s.t.Context(), metav1.ListOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	p := publication{
		UID: string(ordinary.UID), Spec: ordinary.Spec, Pointers: ordinary.Status.RetainedConfigs, Checkpoints: map[string]string{},
	}
	for i := range list.Items {
		if cfg := &list.Items[i]; convert.IsCheckpoint(cfg) {
			p.Checkpoints[cfg.Name] = cfg.ResourceVersion
		}
	}
	return p
}

// intent returns the intent recorded on the retained-state Lease.
func (s *scenario) intent(ctx context.Context) (fencing.Intent, error) {
	lease, err := s.core.CoordinationV1().Leases(s.namespace).Get(ctx, checkpoint.RetainedStateLeaseName(templateName), metav1.GetOptions{})
	if err != nil {
		return fencing.Intent{}, err
	}
	intent, present, err := fencing.ParseIntent(lease.Annotations[v1alpha1.AnnotationDeploymentIntent])
	if err == nil && !present {
		err = fmt.Errorf("lease %s has no intent", lease.Name)
	}
	return intent, err
}

func (s *scenario) intendedChecksum() string {
	s.t.Helper()
	intent, err := s.intent(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return intent.Checksum
}

// wantActive returns an error unless the retained-state Lease marks the given checkpoint as in use
// by recovery. An empty checksum expects no such mark.
func (s *scenario) wantActive(ctx context.Context, checksum string) error {
	intent, err := s.intent(ctx)
	if err != nil {
		return err
	}
	found := ""
	if intent.Active != nil {
		found = intent.Active.Checksum
	}
	if found != checksum {
		return fmt.Errorf("the retained-state lease marks checkpoint %q active, want %q", found, checksum)
	}
	return nil
}

// intendedCheckpoint returns the checkpoint that the intent names. It returns an error if that
// checkpoint is not promoted.
func (s *scenario) intendedCheckpoint(ctx context.Context) (*v1alpha1.HAProxyCfg, error) {
	intent, err := s.intent(ctx)
	if err != nil {
		return nil, err
	}
	ordinary, err := s.ordinary(ctx)
	if err != nil {
		return nil, err
	}
	for _, pointer := range ordinary.Status.RetainedConfigs {
		if pointer.Checksum == intent.Checksum {
			return s.cfg(ctx, pointer.Name)
		}
	}
	return nil, fmt.Errorf("none of the %d pointers has the intended checksum %s", len(ordinary.Status.RetainedConfigs), intent.Checksum)
}

// awaitCheckpoint waits until the newest pointer and the ordinary HAProxyCfg both match the
// intent, which means that publishing has finished.
func (s *scenario) awaitCheckpoint() *v1alpha1.HAProxyCfg {
	s.t.Helper()
	var found *v1alpha1.HAProxyCfg
	s.await("the checkpoint of the intended output is promoted", func(ctx context.Context) error {
		cfg, err := s.intendedCheckpoint(ctx)
		if err != nil {
			return err
		}
		found = cfg
		ordinary, err := s.ordinary(ctx)
		if err != nil {
			return err
		}
		if newest := ordinary.Status.RetainedConfigs[0]; newest.Name != cfg.Name {
			return fmt.Errorf("the newest pointer names %s, want %s", newest.Name, cfg.Name)
		}
		if ordinary.Spec.Checksum != cfg.Spec.Checksum {
			return fmt.Errorf("the ordinary output is %s, want %s", ordinary.Spec.Checksum, cfg.Spec.Checksum)
		}
		return nil
	})
	return found
}

// settle waits until the intended output is retained and every proxy runs it. Agents throttle
// reloads, so this can take a while after several applies.
func (s *scenario) settle() *v1alpha1.HAProxyCfg {
	s.t.Helper()
	cfg := s.awaitCheckpoint()
	s.await("every pod is on the current output", func(ctx context.Context) error {
		return s.wantAllOn(ctx, cfg.Spec.Checksum, s.pods.active(proxyName))
	})
	return cfg
}

// release changes the "release" input, which produces a new output. It waits until the pods run
// that output and it is stored as a checkpoint.
func (s *scenario) release(release string, replicas int) *v1alpha1.HAProxyCfg {
	s.t.Helper()
	s.setInput("release", release)
	s.awaitRelease(release, replicas)
	return s.settle()
}

// setPointers replaces the list of checkpoint pointers.
func (s *scenario) setPointers(pointers ...v1alpha1.RetainedConfigReference) {
	s.t.Helper()
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		ordinary, err := s.ordinary(s.t.Context())
		if err != nil {
			return err
		}
		ordinary.Status.RetainedConfigs = pointers
		_, err = s.haptic.HapticV1alpha1().HAProxyCfgs(s.namespace).UpdateStatus(s.t.Context(), ordinary, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// setContent changes a stored configuration without updating its checksum.
func (s *scenario) setContent(name, content string) {
	s.t.Helper()
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		cfg, err := s.cfg(s.t.Context(), name)
		if err != nil {
			return err
		}
		cfg.Spec.Content = content
		_, err = s.haptic.HapticV1alpha1().HAProxyCfgs(s.namespace).Update(s.t.Context(), cfg, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}
