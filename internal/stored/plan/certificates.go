package plan

import "strings"

// MaxPEMBytes is the size of the largest certificate file or revocation list that is loaded at runtime. It must fit
// in one command. HAProxy 3.4.7 accepts payloads beyond its buffer, but sometimes never answers them.
const MaxPEMBytes = 12 << 10

// BackendCAPrefix starts the path of a CA file that only servers use, and that is named by its content.
const BackendCAPrefix = "ca/backend."

// IsBackendCA reports whether a path starts with BackendCAPrefix.
func IsBackendCA(path string) bool { return strings.HasPrefix(path, BackendCAPrefix) }

// ClientCertificatePrefix starts the path of a certificate file that only servers present.
const ClientCertificatePrefix = "ssl/_client."

// IsClientCertificate reports whether a path starts with ClientCertificatePrefix.
func IsClientCertificate(path string) bool { return strings.HasPrefix(path, ClientCertificatePrefix) }

// IsBackendFile reports whether only servers use a file, so that it cannot affect a listener.
func IsBackendFile(path string) bool { return IsBackendCA(path) || IsClientCertificate(path) }
