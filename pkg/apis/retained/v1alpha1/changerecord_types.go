package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// ChangeRecord is a read-only view of one signed entry in a fleet's change log. It names hosts,
// but has no paths and no file content. The config subresource returns one recorded file, and the content
// subresource returns all of them, with the routes, in the form whose digest the record signs.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type ChangeRecord struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has a name that consists of the template's name, the time in UTC, the chain's initial
	// and the sequence number.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is read from the change log.
	Status ChangeRecordStatus `json:"status,omitempty"`
}

// ChangeRecordStatus is a signed record and its decoded payload.
type ChangeRecordStatus struct {
	Change `json:",inline"`
	// link is the record's place in the log.
	Link ChainLink `json:"link"`
	// envelope is the signed record. Its payload is this status without envelope and problem.
	// +optional
	Envelope Envelope `json:"envelope,omitzero"`
	// problem explains why the stored record failed verification. Its type is then Unverified.
	// +optional
	Problem string `json:"problem,omitempty"`
}

// ChangeType is the type of a record.
// +enum
type ChangeType string

// Values of ChangeType.
const (
	// ChangeDeployed means that the intended configuration changed in more than its servers, or that a routed Service
	// changed.
	ChangeDeployed ChangeType = "Deployed"
	// ChangeWeakened means that a configuration may admit requests that the previous one refused.
	ChangeWeakened ChangeType = "Weakened"
	// ChangeTampered means that a stored object stopped verifying, or that an agent found drift.
	ChangeTampered ChangeType = "Tampered"
	// ChangeRepaired means that the subject of a Tampered record is intact again.
	ChangeRepaired ChangeType = "Repaired"
	// ChangeHealth means that a condition, the pin or the leader of the fleet changed, or that a fallback began or ended.
	ChangeHealth ChangeType = "Health"
	// ChangeGap means that the log cannot account for a period.
	ChangeGap ChangeType = "Gap"
	// ChangePruned means that old records or their content were removed to keep the log's bounds.
	ChangePruned ChangeType = "Pruned"
	// ChangeUnverified stands in for a stored record that failed verification.
	ChangeUnverified ChangeType = "Unverified"
)

// Change is what a record states. The recorder observed everything outside of reported itself.
type Change struct {
	// type is Deployed, Weakened, Tampered, Repaired, Health, Gap, Pruned or Unverified.
	Type ChangeType `json:"type"`
	// time is when the recorder saw the change, by its own clock. For a rate-limited record, it is the end of the delay.
	Time metav1.MicroTime `json:"time"`
	// template identifies the fleet. The UID is empty in records about the log itself.
	Template TemplateReference `json:"template"`
	// summary describes the change in one line.
	Summary string `json:"summary"`
	// reason is a machine-readable code for the change.
	// +optional
	Reason string `json:"reason,omitempty"`
	// message has details.
	// +optional
	Message string `json:"message,omitempty"`
	// checksum is the content checksum of the configuration.
	// +optional
	Checksum string `json:"checksum,omitempty"`
	// outcome is how far the deployment had got when the record was written: Retained, Acknowledged,
	// Refused, Replaced, Pending or Recovery.
	// +optional
	Outcome HistoryOutcome `json:"outcome,omitempty"`
	// diff compares the record's content with the previous content.
	// +optional
	Diff *RoutingDiff `json:"diff,omitempty"`
	// content identifies the recorded files. They may have been pruned or purged since.
	// +optional
	Content *RecordedContent `json:"content,omitempty"`
	// noContent explains why a Deployed record has no content.
	// +optional
	NoContent string `json:"noContent,omitempty"`
	// object is the stored object or pod that was tampered with or repaired.
	// +optional
	Object *ChangedObject `json:"object,omitempty"`
	// condition is the subject of a Health record.
	// +optional
	Condition *ChangedCondition `json:"condition,omitempty"`
	// gap is the period of a Gap record.
	// +optional
	Gap *Period `json:"gap,omitempty"`
	// reported is what the fleet's controller stated. The recorder cannot verify it.
	// +optional
	Reported *ReportedChange `json:"reported,omitempty"`
}

// ReportedChange is the controller's account of a change.
type ReportedChange struct {
	// time is when the change happened, by the controller's clock.
	Time metav1.Time `json:"time"`
	// number counts the fleet's changes. It restarts if the retained-state Lease is lost.
	// +optional
	Number int64 `json:"number,omitempty"`
	// epoch is the number of the leader term.
	// +optional
	Epoch int64 `json:"epoch,omitempty"`
	// diff compares the configuration with the previous one.
	// +optional
	Diff *RoutingDiff `json:"diff,omitempty"`
	// causes lists the objects that changed together with the configuration. A Weakened record omits those in weakened.
	// +optional
	// +listType=atomic
	Causes []ChangedObject `json:"causes,omitempty"`
	// omittedCauses is the number of further causes.
	// +optional
	OmittedCauses int32 `json:"omittedCauses,omitempty"`
	// incomplete is true if diff or causes may lack something, for example after a leader change.
	// +optional
	Incomplete bool `json:"incomplete,omitempty"`
	// namespace is the namespace of the objects in weakened.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// weakened lists up to 10 losses of protection. If there were more, incomplete is true.
	// +optional
	// +listType=atomic
	Weakened []WeakenedRoute `json:"weakened,omitempty"`
}

// WeakenedRoute describes requests that an Ingress or a route protected, and that have less protection now.
type WeakenedRoute struct {
	// name is that of the object's ServedRoute, such as "shop" or "httproute:shop". Another object may serve the requests now.
	Name string `json:"name"`
	// before is Public, Restricted, Authenticated or None, followed by the kinds of protection.
	Before string `json:"before"`
	// after is the new access, in the same form. If both are equal, it also says what has changed.
	After string `json:"after"`
	// reason is Opened, ServiceExposed, SourcesWidened, TrustedProxiesWidened, HTTPSRedirectRemoved, PassthroughRemoved,
	// BackendVerificationRemoved, BackendVerificationChanged, PathTooLong, AuthenticationRemoved or AuthenticationChanged.
	Reason string `json:"reason"`
	// fieldManager is the name that the client of the edit gave itself. It is not authenticated, and is absent if it is unknown.
	// +optional
	FieldManager string `json:"fieldManager,omitempty"`
}

// RoutingDiff summarizes the difference between two routing tables.
type RoutingDiff struct {
	// routes counts the routes. A changed route leads to another backend.
	// +optional
	Routes ChangeCounts `json:"routes,omitzero"`
	// backends counts the backends.
	// +optional
	Backends ChangeCounts `json:"backends,omitzero"`
	// tlsNames counts the TLS names. A changed name has another certificate.
	// +optional
	TLSNames ChangeCounts `json:"tlsNames,omitzero"`
	// hosts lists up to 10 hosts or wildcards whose routes, certificates, listeners or Services changed. * stands for
	// all hosts. Only the built-in template reports them.
	// +optional
	// +listType=atomic
	Hosts []string `json:"hosts,omitempty"`
	// hasMoreHosts is true if hosts is incomplete.
	// +optional
	HasMoreHosts bool `json:"hasMoreHosts,omitempty"`
	// backendNames lists some backends of the affected routes, if their hosts are not known.
	// +optional
	// +listType=atomic
	BackendNames []string `json:"backendNames,omitempty"`
	// certificates lists some of the affected TLS names.
	// +optional
	// +listType=atomic
	Certificates []string `json:"certificates,omitempty"`
}

// ChangeCounts counts the differences in one part of a routing table.
type ChangeCounts struct {
	// added is the number of new entries.
	// +optional
	Added int32 `json:"added,omitempty"`
	// removed is the number of entries that are gone.
	// +optional
	Removed int32 `json:"removed,omitempty"`
	// changed is the number of entries with another value.
	// +optional
	Changed int32 `json:"changed,omitempty"`
}

// ChangedObject identifies a revision of an object, and its writer.
type ChangedObject struct {
	// kind is the kind of the object.
	Kind string `json:"kind"`
	// namespace is the namespace of the object.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// name is the name of the object.
	Name string `json:"name"`
	// uid is the UID of the object.
	// +optional
	UID types.UID `json:"uid,omitempty"`
	// resourceVersion identifies the revision.
	// +optional
	ResourceVersion string `json:"resourceVersion,omitempty"`
	// fieldManager is the name that the last writer gave itself. A deletion has none.
	// +optional
	FieldManager string `json:"fieldManager,omitempty"`
	// deleted is true if the object was deleted, or is omitted because it is held.
	// +optional
	Deleted bool `json:"deleted,omitempty"`
}

// ChangedCondition is the new state of a condition.
type ChangedCondition struct {
	// type is the type of the condition.
	Type string `json:"type"`
	// status is True, False or Unknown.
	Status metav1.ConditionStatus `json:"status"`
}

// Period is a span of time.
type Period struct {
	// from is the start of the period. It is absent if it is unknown.
	// +optional
	From metav1.Time `json:"from,omitzero"`
	// to is the end of the period.
	To metav1.Time `json:"to"`
}

// RecordedContent identifies the content of a record.
type RecordedContent struct {
	// checksum identifies the checkpoint that the content was taken from. It may differ from the record's
	// configuration in its servers.
	Checksum string `json:"checksum"`
	// digest is the SHA-256 digest of the content subresource, in hex. The content includes a random
	// salt, so the digest does not help to guess it.
	Digest string `json:"digest"`
	// group identifies the Secrets that store the content.
	Group string `json:"group"`
	// index is the content's position in the group, from 0.
	Index int32 `json:"index"`
}

// Chain names one of a fleet's chains of records.
// +enum
type Chain string

// Values of Chain. Each chain can also have records about itself, of type Gap or Pruned.
const (
	// ChainDeployments has the Deployed records.
	ChainDeployments Chain = "deployments"
	// ChainAccess has the Weakened records.
	ChainAccess Chain = "access"
	// ChainEvents has all other records, so that frequent deployments cannot displace them.
	ChainEvents Chain = "events"
)

// ChainLink ties a record to its fleet and to its predecessor.
type ChainLink struct {
	// namespace is the name of the fleet's namespace.
	Namespace string `json:"namespace"`
	// namespaceUID is the UID of that namespace.
	NamespaceUID types.UID `json:"namespaceUID"`
	// chain is deployments, access or events.
	Chain Chain `json:"chain"`
	// sequence is the record's number in the chain, from 1.
	Sequence int64 `json:"sequence"`
	// previous is the SHA-256 digest of the previous record's payload, in hex.
	// +optional
	Previous string `json:"previous,omitempty"`
	// pruned is the sequence number up to which records had been pruned when this one was written.
	// +optional
	Pruned int64 `json:"pruned,omitempty"`
	// prunedContent is the sequence number up to which content had been pruned.
	// +optional
	PrunedContent int64 `json:"prunedContent,omitempty"`
	// heads holds the newest record of each other chain when this one was written, as CHAIN:SEQUENCE:DIGEST separated by commas.
	// +optional
	Heads string `json:"heads,omitempty"`
}

// Envelope is a signed document in the Dead Simple Signing Envelope (DSSE) format.
type Envelope struct {
	// payloadType is the media type of the payload.
	PayloadType string `json:"payloadType"`
	// payload is the signed JSON document.
	Payload []byte `json:"payload"`
	// signatures has one signature.
	// +listType=atomic
	Signatures []Signature `json:"signatures"`
}

// Signature is the signature of an Envelope.
type Signature struct {
	// keyid identifies the public key.
	Keyid string `json:"keyid"`
	// sig is the Ed25519 signature of the payload and its type, in DSSE's encoding.
	Sig []byte `json:"sig"`
}

// ChangeRecordList is a list of ChangeRecords.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ChangeRecordList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the ChangeRecords, sorted by namespace and name.
	Items []ChangeRecord `json:"items"`
}
