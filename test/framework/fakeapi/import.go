package fakeapi

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Import stores an object of another cluster with its UID, timestamps and status, as if this server had replaced that
// cluster's. Only the resourceVersion changes. The current CRDs prune and default the object, but do not validate it.
func (s *Server) Import(object *unstructured.Unstructured) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The Gateway API serves one object in several versions, so the version need not match.
	isKind := func(k *kind) bool {
		return k.gvk.GroupKind() == object.GroupVersionKind().GroupKind() && s.isInstalled(k)
	}
	i := slices.IndexFunc(s.kinds.all, isKind)
	if i < 0 {
		return fmt.Errorf("the kind %s is not served", object.GetKind())
	}

	k := s.kinds.all[i]
	object = object.DeepCopy()
	object.SetGroupVersionKind(k.gvk)
	decoded, err := k.decode(mustEncode(object.Object), nil)
	if err != nil {
		return fmt.Errorf("decoding %s %s: %w", object.GetKind(), object.GetName(), err)
	}
	_, err = s.commit(&request{Call: Call{Client: Admin}}, k, decoded)
	return err
}
