package fakeapi

import (
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/registry/rest"
	"sigs.k8s.io/json"
)

// Collector is the client name in the changes that the garbage collector makes.
const Collector = "garbage-collector"

func (s *Server) remove(r *request) (apiResponse, error) {
	if r.Subresource != "" {
		return apiResponse{}, apierrors.NewMethodNotSupported(r.kind.gvr.GroupResource(), r.Verb)
	}
	options, err := deleteOptions(r)
	if err != nil {
		return apiResponse{}, err
	}
	old := s.find(r)
	if old == nil {
		return apiResponse{}, notFound(r)
	}
	last, gone, err := s.deleteOrMark(r, old, options)
	if err != nil {
		return apiResponse{}, err
	}
	s.collectAfterDeletion()
	if !gone || r.kind.returnsDeleted {
		return objectResponse(http.StatusOK, last), nil
	}
	return apiResponse{code: http.StatusOK, contentType: jsonType, body: mustEncode(metav1.Status{
		TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"},
		Status:   metav1.StatusSuccess,
		Details:  &metav1.StatusDetails{Name: r.Name, Group: r.kind.gvr.Group, Kind: r.kind.gvr.Resource, UID: old.meta.GetUID()},
	})}, nil
}

// deleteOptions reads the options from the body or, if that is empty, from the query.
func deleteOptions(r *request) (*metav1.DeleteOptions, error) {
	options := &metav1.DeleteOptions{}
	if len(r.Object) > 0 {
		if err := json.UnmarshalCaseSensitivePreserveInts(r.Object, options); err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
	} else {
		values := r.query
		if err := metav1.Convert_url_Values_To_v1_DeleteOptions(&values, options, nil); err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
	}
	policy := options.PropagationPolicy
	//nolint:staticcheck // Clients may still send it, and it is rejected
	if len(options.DryRun) > 0 || options.OrphanDependents != nil || policy != nil && *policy != metav1.DeletePropagationBackground {
		return nil, notImplemented(r, "only background propagation without dry run is supported")
	}
	return options, nil
}

// deleteOrMark deletes an object, or sets its deletionTimestamp if it must wait for a grace period
// or finalizers. It returns the object's last state and whether it was deleted.
func (s *Server) deleteOrMark(r *request, old *storedObject, options *metav1.DeleteOptions) (last *storedObject, gone bool, err error) {
	next := old.object.DeepCopyObject()
	graceful, pending, err := rest.BeforeDelete(r.kind.strategy, inNamespace(r.Namespace), next, options)
	if err != nil || pending {
		return old, false, err
	}
	accessor, err := meta.Accessor(next)
	if err != nil {
		return nil, false, err
	}
	held := len(accessor.GetFinalizers()) > 0
	if !graceful && !held {
		last, err = s.discard(r.Client, old)
		return last, true, err
	}
	if !graceful {
		s.markDeleting(accessor)
	}
	last = old
	same, err := s.isUnchanged(old, next)
	if err == nil && !same {
		last, err = s.commit(r, r.kind, next)
	}
	// Even a grace period of zero is stored before the object is deleted.
	if err != nil || held || *options.GracePeriodSeconds > 0 {
		return last, false, err
	}
	last, err = s.discard(r.Client, last)
	return last, true, err
}

func (s *Server) markDeleting(accessor metav1.Object) {
	if generation := accessor.GetGeneration(); accessor.GetDeletionTimestamp() == nil && generation > 0 {
		accessor.SetGeneration(generation + 1)
	}
	now := s.now()
	none := int64(0)
	if before := accessor.GetDeletionTimestamp(); before == nil || before.After(now.Time) {
		accessor.SetDeletionTimestamp(&now)
	}
	accessor.SetDeletionGracePeriodSeconds(&none)
}

// CollectGarbage makes one pass that deletes every object whose owners no longer exist. It returns
// the number of objects that it deleted or marked for deletion. Their dependents are left for the
// next call.
func (s *Server) CollectGarbage() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.collect()
}

func (s *Server) collectAfterDeletion() {
	for s.options.AutoGC && s.collect() > 0 {
	}
}

func (s *Server) collect() int {
	if s.noGarbage {
		return 0
	}
	living := map[types.UID]bool{}
	for _, t := range s.tables {
		for _, o := range t.objects {
			living[o.meta.GetUID()] = true
		}
	}
	collected := 0
	for _, k := range s.kinds.all {
		for _, o := range s.tables[k].sorted("") {
			if o.meta.GetDeletionTimestamp() != nil || !s.orphaned(o, living) {
				continue
			}
			r := &request{kind: k, Call: Call{Client: Collector, Namespace: o.meta.GetNamespace(), Name: o.meta.GetName()}}
			if _, _, err := s.deleteOrMark(r, o, metav1.NewDeleteOptions(0)); err != nil {
				panic(fmt.Errorf("collecting %s: %w", k.path(r.Namespace, r.Name), err))
			}
			collected++
		}
	}
	s.noGarbage = collected == 0
	return collected
}

// orphaned reports whether an object has owners and none of them exists. An owner of a kind that
// is not served is assumed to exist.
func (s *Server) orphaned(o *storedObject, living map[types.UID]bool) bool {
	owners := o.meta.GetOwnerReferences()
	for _, owner := range owners {
		if living[owner.UID] || !s.serves(owner) {
			return false
		}
	}
	return len(owners) > 0
}

func (s *Server) serves(owner metav1.OwnerReference) bool {
	for _, k := range s.kinds.all {
		group, err := schema.ParseGroupVersion(owner.APIVersion)
		if err == nil && k.gvk.Kind == owner.Kind && k.gvk.Group == group.Group {
			return true
		}
	}
	return false
}
