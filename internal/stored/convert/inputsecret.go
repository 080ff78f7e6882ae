package convert

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
)

const (
	// InputSecretPrefix starts the name of each Secret that stores inputs or a delta.
	InputSecretPrefix = "holdfast-inputs-"
	// InputSecretKey is the key of the gzip-compressed content in such a Secret.
	InputSecretKey = "content.gz"
)

// ErrInputDamaged means that a Secret holds content that does not match the checksum in its reference.
var ErrInputDamaged = errors.New("content does not match its checksum")

// InputSecretName returns the name of the Secret for a reference, the SHA-256 of its content. It depends on the template's
// UID, so a recreated template never reuses Secrets that are being garbage collected.
func InputSecretName(templateUID, reference string) string {
	return fmt.Sprintf("%s%.20x", InputSecretPrefix, sha256.Sum256([]byte(templateUID+"/"+reference)))
}

// InputContent returns the verified content of a Secret, or ErrInputDamaged. It decompresses at most maxBytes.
func InputContent(secret *corev1.Secret, reference string, maxBytes int64) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(secret.Data[InputSecretKey]))
	if err != nil {
		return nil, ErrInputDamaged
	}
	content, err := io.ReadAll(io.LimitReader(r, maxBytes))
	sum := sha256.Sum256(content)
	if err != nil || hex.EncodeToString(sum[:]) != reference {
		return nil, ErrInputDamaged
	}
	return content, nil
}
