package gateway

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// BackendTLSPolicy is one revision of a BackendTLSPolicy. It applies only to Services in its own namespace.
type BackendTLSPolicy struct {
	ObjectInfo
	Spec v1.BackendTLSPolicySpec
	// Charge is a declaration without routes, which has the capacity that the policy uses.
	Charge *parse.Declaration
}

// decodeBackendTLSPolicy returns a *BackendTLSPolicy. If it cannot tell how to verify the backends, it returns a *Policy,
// which closes their routes. That is so for other versions, and for a result of TrimPolicy.
func decodeBackendTLSPolicy(object map[string]any) any {
	p := &BackendTLSPolicy{}
	isComplete := object["apiVersion"] == apiVersion && fieldOf(object["spec"], "validation") != nil
	if !isComplete || p.decode(object, &p.Spec) != nil {
		return DecodePolicy(object)
	}

	p.Charge = p.Declaration()
	p.Charge.Cost = parse.BackendTLSCost(len(p.Spec.TargetRefs), string(p.Spec.Validation.Hostname), p.References(nil).InSpec)
	return p
}

// References implements Referrer. They are the ConfigMaps and Secrets with the CAs.
func (p *BackendTLSPolicy) References(*parse.Options) parse.References {
	var references parse.References
	for _, ref := range p.Spec.Validation.CACertificateRefs {
		if source := p.sourceOf(ref); hasCAKind(ref) && parse.IsValidName(source) {
			references.InSpec = append(references.InSpec, source)
		}
	}
	return references
}

func hasCAKind(ref v1.LocalObjectReference) bool {
	return ref.Group == "" && (ref.Kind == "ConfigMap" || ref.Kind == "Secret")
}

func (p *BackendTLSPolicy) sourceOf(ref v1.LocalObjectReference) model.Object {
	return p.Object().Sibling(string(ref.Kind), string(ref.Name))
}

// servicePort is a named port of a Service or, if name is empty, all of its ports.
type servicePort struct {
	service model.Object
	name    string
}

// meansService reports whether a target has the core group, or the kind Service in upper or lower case. For example, it is
// true for the mistyped kinds service and Services. A policy can target no other kind of the core group.
func meansService(ref v1.LocalPolicyTargetReferenceWithSectionName) bool {
	return ref.Group == "" || strings.EqualFold(string(ref.Kind), "Service")
}

// targets includes the mistyped ones, so that their routes are closed instead of using plaintext.
func (p *BackendTLSPolicy) targets() (all []servicePort) {
	for _, ref := range p.Spec.TargetRefs {
		if meansService(ref) {
			service := p.Object().Sibling("Service", string(ref.Name))
			all = append(all, servicePort{service: service, name: string(ptr.Deref(ref.SectionName, ""))})
		}
	}
	return all
}

// validate returns an error if a field other than a reference to a CA cannot be enforced.
func (p *BackendTLSPolicy) validate() error {
	spec := &p.Spec.Validation
	isMistyped := func(ref v1.LocalPolicyTargetReferenceWithSectionName) bool {
		return meansService(ref) && (ref.Group != "" || ref.Kind != "Service")
	}
	isHostname := func(name v1.SubjectAltName) bool {
		return name.Type == v1.HostnameSubjectAltNameType && string(name.Hostname) == string(spec.Hostname)
	}
	wellKnown := ptr.Deref(spec.WellKnownCACertificates, "")

	switch {
	case len(p.unknown) > 0:
		return model.Errorf("the field %s is not supported; remove it", model.Quote(p.unknown[0]))
	case len(p.Spec.Options) > 0:
		return model.Errorf("spec.options is not supported; remove it")
	case slices.ContainsFunc(p.Spec.TargetRefs, isMistyped):
		return model.Errorf(`spec.targetRefs has an entry with a wrong group or kind; set its group to "" and its kind to Service`)
	case len(validation.IsDNS1123Subdomain(string(spec.Hostname))) > 0:
		return model.Errorf("spec.validation.hostname is no DNS name; correct it")
	case len(spec.SubjectAltNames) > 0 && !slices.ContainsFunc(spec.SubjectAltNames, isHostname):
		return model.Errorf("spec.validation.subjectAltNames omits the hostname, which is the only name that is verified; " +
			"set hostname to a DNS name in the certificate, and remove subjectAltNames")
	case wellKnown != "" && wellKnown != v1.WellKnownCACertificatesSystem:
		return model.Errorf("spec.validation.wellKnownCACertificates is not supported with this value; use System")
	case (wellKnown == "") == (len(spec.CACertificateRefs) == 0):
		return model.Errorf("spec.validation needs either caCertificateRefs or wellKnownCACertificates; set one of them")
	}
	return nil
}

// readCAs returns the valid CAs that the policy names, and the first error. reason is then that of the condition ResolvedRefs.
func (p *BackendTLSPolicy) readCAs(index *secrets.Index) (all []*secrets.BackendCA, reason v1.PolicyConditionReason, first error) {
	for at, ref := range p.Spec.Validation.CACertificateRefs {
		ca, refusal, err := p.readCA(index, ref, fmt.Sprintf("%s[%d]", caRefsField, at))
		if err == nil {
			all = append(all, ca)
		} else if first == nil {
			reason = refusal
			first = err
		}
	}
	if first != nil {
		return all, reason, first
	}

	if len(all) > 0 && !slices.ContainsFunc(all, func(ca *secrets.BackendCA) bool { return ca.HasRoot }) {
		return nil, invalidRef, model.Errorf("%s has no root certificate; add the whole chain to %s", caRefsField, secrets.CAKey)
	}
	return all, "", nil
}

func (p *BackendTLSPolicy) readCA(index *secrets.Index, ref v1.LocalObjectReference, field string) (*secrets.BackendCA, v1.PolicyConditionReason, error) {
	if !hasCAKind(ref) {
		return nil, v1.BackendTLSPolicyReasonInvalidKind, model.Errorf("%s has an unsupported group or kind; use a ConfigMap or a Secret", field)
	}
	if !parse.IsValidName(p.sourceOf(ref)) {
		return nil, invalidRef, model.Errorf("%s has an invalid name; correct it", field)
	}

	ca, err := index.BackendCA(p.sourceOf(ref))
	if err != nil {
		return nil, invalidRef, model.Errorf("%s: %v", field, err)
	}
	return ca, "", nil
}

const (
	caRefsField = "spec.validation.caCertificateRefs"
	invalidRef  = v1.BackendTLSPolicyReasonInvalidCACertificateRef
)
