package model

// BackendTLS is what an Ingress asks of the TLS connections to its pods.
type BackendTLS struct {
	// Secret has the client certificate, the CAs, or both. It is in the namespace of the Ingress, or it is zero.
	Secret Object `json:",omitzero"`
	// Verify requires a certificate for Name from those CAs.
	Verify bool   `json:",omitempty"`
	Name   string `json:",omitempty"`
	// ServerName is ignored with Verify, because HAProxy verifies the name that it sends.
	ServerName ServerName `json:",omitempty"`
}

// ServerName selects the name in the TLS handshake with a pod.
type ServerName string

// The values of ServerName.
const (
	SendsHost   ServerName = ""
	SendsName   ServerName = "Name"
	SendsNoName ServerName = "None"
)

// ClientCertificate is what the servers of a backend present.
type ClientCertificate struct {
	// File is the path of a file of the output whose content is PEM, which includes the private key. The path identifies
	// the Secret and not its content, so a renewal changes no backend.
	File string
	PEM  []byte `json:"-"`
}
