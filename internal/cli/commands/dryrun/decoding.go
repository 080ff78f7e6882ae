package dryrun

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// checkFields reports the manifests of watched kinds that kubectl apply would refuse for an unknown field, a wrong type
// or a missing pathType. An unknown kind is reported as skipped and does not fail, because a newer cluster may have it.
func (r *run) checkFields() {
	scheme := runtime.NewScheme()
	utilruntime.Must(new(runtime.NewSchemeBuilder(corev1.AddToScheme, networkingv1.AddToScheme, gatewayv1.Install)).AddToScheme(scheme))

	watched := r.watchedKinds().Delete(configMapKind.Kind) // like Secrets, they may be encrypted, and are only compared
	base := byID(r.Base.Objects)
	for _, o := range r.Files.Objects {
		id := idOf(o)
		typed, err := scheme.New(id.GroupVersionKind)
		if err != nil && scheme.IsVersionRegistered(id.GroupVersion()) && !equality.Semantic.DeepEqual(base[id], o) {
			r.report.Skip("%s, because %s has no such kind in this release", id, id.GroupVersion())
		}
		if err != nil || !watched.Has(id.Kind) {
			continue
		}

		raw, _ := json.Marshal(o.Object) // it was decoded from JSON
		unknown, err := kjson.UnmarshalStrict(raw, typed, kjson.DisallowUnknownFields)
		if err != nil {
			r.report.Failures = append(r.report.Failures, fmt.Sprintf("%s is invalid: %v; correct it", id, manifests.DecodeError(err)))
			continue
		}

		var fields []string
		for _, each := range unknown {
			// A newer CRD may have the field. The render reports it unless it has its default.
			if field := each.(kjson.FieldError).FieldPath(); id.Group != model.GatewayGroup || !strings.HasPrefix(field, "spec.") {
				fields = append(fields, field)
			}
		}

		// Helm drops unknown fields, so an unchanged manifest may have been applied.
		if len(fields) > 0 && !equality.Semantic.DeepEqual(base[id], o) {
			r.report.Failures = append(r.report.Failures,
				fmt.Sprintf("%s is invalid: unknown field %s; correct its name", id, textutil.List(fields, maxListed)))
		} else if field := missingPathType(typed); field != "" {
			r.report.Failures = append(r.report.Failures, fmt.Sprintf("%s is invalid: %s is missing; add it", id, field))
		}
	}
}

// missingPathType returns the first pathType that an Ingress lacks, or "". The render would assume a default.
func missingPathType(o runtime.Object) string {
	ingress, isIngress := o.(*networkingv1.Ingress)
	if !isIngress {
		return ""
	}

	isUntyped := func(path networkingv1.HTTPIngressPath) bool { return path.PathType == nil }
	for i, rule := range ingress.Spec.Rules {
		if rule.HTTP == nil {
			continue
		}
		if at := slices.IndexFunc(rule.HTTP.Paths, isUntyped); at >= 0 {
			return fmt.Sprintf("spec.rules[%d].http.paths[%d].pathType", i, at)
		}
	}
	return ""
}

// watchedKinds returns the names of the kinds that either template watches.
func (r *run) watchedKinds() sets.Set[string] {
	kinds := sets.New[string]()
	for _, described := range r.resources {
		kinds.Insert(described.Kind)
	}
	return kinds
}

// convertPolicies gives the BackendTLSPolicies in the manifests the version in which the controller would read them.
// Whether the cluster accepts their own version is unknown.
func (r *run) convertPolicies() {
	isPolicy := func(k model.Kind) bool { return k.Name == model.KindBackendTLSPolicy }
	if slices.ContainsFunc(r.absentKinds, isPolicy) {
		return // the controller reads another version too, and closes the routes
	}

	version := gatewayv1.GroupVersion.String()
	base := byID(r.Base.Objects)
	for _, o := range slices.Concat(r.Files.Objects, r.Base.Objects) {
		id := idOf(o)
		if id.Kind != model.KindBackendTLSPolicy || id.Group != model.GatewayGroup || o.GetAPIVersion() == version {
			continue
		}
		if !equality.Semantic.DeepEqual(base[id], o) {
			r.report.Skip("whether the cluster accepts the apiVersion of %s; use %s", id, version)
		}

		o.SetAPIVersion(version)
	}
}
