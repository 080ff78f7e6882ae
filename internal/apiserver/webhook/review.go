package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"

	admissionv1 "k8s.io/api/admission/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/precheck"
)

const (
	// maxHeadBytes bounds the part of a review up to its namespace. kube-apiserver sends only short fields before it.
	maxHeadBytes = 4 << 10
	// maxReviewBytes leaves room for precheck.MaxBytes, and for an earlier revision as large as etcd allows.
	maxReviewBytes = 3 << 20
	// maxDiscardedBytes exceeds a review with two of the largest objects that kube-apiserver accepts.
	maxDiscardedBytes = 8 << 20
)

var (
	errTooLarge  = errors.New("the Ingress is larger than 1 MiB; split it")
	errMalformed = errors.New("the review has no readable Ingress")
)

// review is an AdmissionReview that is read in two steps. The namespace decides when its turn comes, and until then, the
// Ingresses must cost neither the memory nor the time of decoding.
type review struct {
	uid       types.UID
	namespace string
	// isDryRun is true until readIngresses finds a real write, so the gate denies a review that it has not read.
	isDryRun bool
	// body has the whole review, including the part that readHead has read.
	body io.Reader
}

// readHead reads a review up to the UID and the namespace of its request, which kube-apiserver sends in this order.
func readHead(body io.Reader) (*review, error) {
	head := &bytes.Buffer{}
	decoder := json.NewDecoder(io.TeeReader(io.LimitReader(body, maxHeadBytes), head))
	r := &review{isDryRun: true}
	err := cmp.Or(
		enterObject(decoder, "request"),
		enterObject(decoder, "uid"), decoder.Decode(&r.uid),
		skipTo(decoder, "namespace"), decoder.Decode(&r.namespace))
	if err != nil {
		return nil, err
	}

	r.body = io.MultiReader(head, body)
	return r, nil
}

// enterObject reads the opening brace of a JSON object, and skips to the value of a key.
func enterObject(decoder *json.Decoder, key string) error {
	if _, err := decoder.Token(); err != nil {
		return err
	}
	return skipTo(decoder, key)
}

// skipTo skips the fields of the current JSON object until the value of a key is next.
func skipTo(decoder *json.Decoder, key string) error {
	for {
		token, err := decoder.Token()
		if err != nil || token == key {
			return err
		}
		if err := decoder.Decode(&json.RawMessage{}); err != nil {
			return err
		}
	}
}

// readIngresses reads the rest of the review. old is nil for a new Ingress. The errors quote nothing.
func (r *review) readIngresses() (edit, old *networkingv1.Ingress, _ error) {
	raw, err := io.ReadAll(io.LimitReader(r.body, maxReviewBytes+1))
	if len(raw) > maxReviewBytes {
		return nil, nil, errTooLarge
	}

	var whole admissionv1.AdmissionReview
	if err != nil || json.Unmarshal(raw, &whole) != nil || whole.Request == nil {
		return nil, nil, errMalformed
	}

	request := whole.Request
	r.isDryRun = ptr.Deref(request.DryRun, false)
	if len(request.Object.Raw) > precheck.MaxBytes {
		return nil, nil, errTooLarge
	}
	if json.Unmarshal(request.Object.Raw, &edit) != nil || edit == nil {
		return nil, nil, errMalformed
	}
	if len(request.OldObject.Raw) > 0 && json.Unmarshal(request.OldObject.Raw, &old) != nil {
		return nil, nil, errMalformed
	}
	return edit, old, nil
}
