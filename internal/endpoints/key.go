package endpoints

import (
	"errors"
	"strings"
)

// Key names a TCP port of a Service. Its text form is "namespace/service:port", followed by "@cluster-ip" if ClusterIP
// is set.
type Key struct {
	Namespace, Service string
	// Port is the name of the Service's port, or its number in decimal.
	Port string
	// ClusterIP asks for the Service's cluster IP instead of the addresses of its pods.
	ClusterIP bool
}

const (
	clusterIPSuffix = "@cluster-ip"
	// maxLabelBytes is the length limit of a DNS label (RFC 1123).
	maxLabelBytes = 63
)

func (k Key) String() string {
	text := k.Namespace + "/" + k.Service + ":" + k.Port
	if k.ClusterIP {
		return text + clusterIPSuffix
	}
	return text
}

// Validate returns an error unless the key is safe to print in a configuration. The error does not quote the key.
func (k Key) Validate() error {
	if !isLabel(k.Namespace) || !isLabel(k.Service) || !isLabel(k.Port) {
		return errors.New("the namespace, name and port of a Service must each be 1 to 63 characters from a-z 0-9 -")
	}
	return nil
}

func isLabel(text string) bool {
	for _, c := range []byte(text) {
		isLetter := 'a' <= c && c <= 'z'
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && c != '-' {
			return false
		}
	}
	return text != "" && len(text) <= maxLabelBytes
}

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It rejects a key that fails Validate.
func (k *Key) UnmarshalText(text []byte) error {
	rest, clusterIP := strings.CutSuffix(string(text), clusterIPSuffix)
	namespace, rest, _ := strings.Cut(rest, "/")
	service, port, _ := strings.Cut(rest, ":")
	*k = Key{Namespace: namespace, Service: service, Port: port, ClusterIP: clusterIP}
	return k.Validate()
}
