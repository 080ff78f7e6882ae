package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Certificates summarizes the certificate files of a checkpoint, including its backend CAs, client CAs and revocation lists.
type Certificates struct {
	// count is the number of certificate files: those listed, those omitted and those unreadable.
	Count int32 `json:"count"`
	// expiringFirst lists the certificates by expiry, including expired ones. It has up to 3 entries, except in a checkpoint's files subresource.
	// +optional
	// +listType=atomic
	ExpiringFirst []Certificate `json:"expiringFirst,omitempty"`
	// omittedCertificates is the number of further certificates. None of them expires before a listed one.
	// +optional
	OmittedCertificates int32 `json:"omittedCertificates,omitempty"`
	// unreadable is the number of files whose expiry is unknown, because their Secret cannot be
	// read, fails verification or has no certificate that can be parsed.
	// +optional
	Unreadable int32 `json:"unreadable,omitempty"`
}

// Certificate describes the first certificate of a file, and not the rest of its chain. For a file of client CAs
// (ca/NAMESPACE_SECRET_ID.crt) or revocation lists (.crl), it describes the entry that expires first, without names or a checksum. For backend CAs (ca/backend.ID.crt), it is the root that expires last.
type Certificate struct {
	// path is the path of the file on the proxies.
	Path string `json:"path"`
	// names lists up to 5 of the certificate's DNS names, or its common name if it has none.
	// +optional
	// +listType=atomic
	Names []string `json:"names,omitempty"`
	// omittedNames is the number of further names. A name is always omitted if it is longer than
	// 253 bytes or is not printable ASCII.
	// +optional
	OmittedNames int32 `json:"omittedNames,omitempty"`
	// notAfter is when the certificate expires.
	NotAfter metav1.Time `json:"notAfter"`
	// fingerprint is the SHA-256 digest of the DER-encoded certificate, as 64 hex digits.
	Fingerprint string `json:"fingerprint"`
	// checksum is the SHA-256 digest of the whole file, so it also changes with the rest of the chain.
	// +optional
	Checksum string `json:"checksum,omitempty"`
}
