// Package kubejson decodes JSON responses of kube-apiserver whose type is known. It reads the text once, whereas
// client-go reads it several times to validate it and to find its kind.
package kubejson

import (
	"fmt"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
)

// LikeClientGo makes the JSON library accept the same syntax as client-go.
var LikeClientGo = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// Decode decodes text into an empty object. Like a typed client, it clears the object's kind.
func Decode(text []byte, into runtime.Object) error {
	if err := json.Unmarshal(text, into, LikeClientGo); err != nil {
		return fmt.Errorf("decoding %T: %w", into, err)
	}

	kind := into.GetObjectKind().GroupVersionKind().Kind
	_, wantStatus := into.(*metav1.Status)
	unexpectedStatus := kind == "Status" && !wantStatus
	if kind == "" || unexpectedStatus {
		// Such a response must not be mistaken for an empty list.
		return fmt.Errorf("decoding %T: unexpected kind %q", into, kind)
	}

	into.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	return nil
}

// DecodeResult is like result.Into.
func DecodeResult(result rest.Result, into runtime.Object) error {
	body, err := result.Raw()
	if err != nil {
		return result.Error() // includes the Status in the response
	}
	return Decode(body, into)
}
