package viewcache

import (
	"encoding/base64"
	"encoding/json"
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxTokenBytes bounds a continue token. It leaves room for the longest namespace and name.
const maxTokenBytes = 1024

var errInvalidToken = errors.New("invalid continue token: use metadata.continue of the previous page")

// position is the content of a continue token: the resource version of a list, and the last view that it
// has returned. A client that forges one gains nothing, because each page applies the namespace and the
// selectors of its own request.
type position struct {
	Version   uint64 `json:"rv"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// isBefore reports whether obj belongs to a later page.
func (p position) isBefore(obj metav1.Object) bool {
	return key{p.Namespace, p.Name}.compare(keyOf(obj)) < 0
}

func (p position) token() string {
	encoded, _ := json.Marshal(p) // numbers and strings can always be encoded
	return base64.RawURLEncoding.EncodeToString(encoded)
}

func parseToken(token string) (position, error) {
	if len(token) > maxTokenBytes {
		return position{}, errInvalidToken
	}
	var p position
	encoded, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || json.Unmarshal(encoded, &p) != nil || p.Name == "" {
		return position{}, errInvalidToken
	}
	return p, nil
}
