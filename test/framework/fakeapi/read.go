package fakeapi

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/storage"
)

func (s *Server) get(r *request) (apiResponse, error) {
	if r.lacksNamespace() {
		return notServed(), nil
	}
	if version := r.query.Get("resourceVersion"); version != "" {
		wanted, err := parseVersion(version)
		if err != nil {
			return apiResponse{}, err
		}
		if wanted > s.version {
			return apiResponse{}, storage.NewTooLargeResourceVersionError(uint64(wanted), uint64(s.version), 1)
		}
	}
	o := s.find(r)
	if o == nil {
		return apiResponse{}, notFound(r)
	}
	if r.MetadataOnly {
		return apiResponse{code: http.StatusOK, contentType: jsonType, body: o.partialMetadata()}, nil
	}
	return objectResponse(http.StatusOK, o), nil
}

func notFound(r *request) error {
	return apierrors.NewNotFound(r.kind.gvr.GroupResource(), r.Name)
}

func objectResponse(code int, o *storedObject) apiResponse {
	return apiResponse{code: code, contentType: jsonType, body: o.encoded}
}

// parseVersion parses a resourceVersion from a request.
func parseVersion(text string) (int64, error) {
	version, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, apierrors.NewBadRequest(fmt.Sprintf("invalid resourceVersion %q", text))
	}
	return int64(version), nil
}

func (s *Server) list(r *request) (apiResponse, error) {
	match, err := selectionOf(r)
	if err != nil {
		return apiResponse{}, err
	}
	if _, err := listOptions(r); err != nil {
		return apiResponse{}, err
	}
	if err := s.checkListVersion(r); err != nil {
		return apiResponse{}, err
	}
	var body bytes.Buffer
	head := r.kind.listHead
	if r.MetadataOnly {
		head = []byte(metadataListHead)
	}
	body.Write(head)
	body.WriteString(strconv.FormatInt(s.version, 10))
	body.WriteString(`"},"items":[`)
	first := true
	for _, o := range s.tables[r.kind].sorted(r.Namespace) {
		if !match.matches(o) {
			continue
		}
		if !first {
			body.WriteByte(',')
		}
		first = false
		if r.MetadataOnly {
			body.Write(o.partialMetadata())
		} else {
			r.kind.writeItem(&body, o.encoded)
		}
	}
	body.WriteString("]}\n")
	return apiResponse{code: http.StatusOK, contentType: jsonType, body: body.Bytes()}, nil
}

const metadataListHead = `{"kind":"PartialObjectMetadataList","apiVersion":"meta.k8s.io/v1","metadata":{"resourceVersion":"`

// partialMetadata returns the object encoded as a PartialObjectMetadata. The caller must hold the store's lock.
func (o *storedObject) partialMetadata() []byte {
	if o.partial != nil {
		return o.partial
	}

	var object struct {
		Metadata jsontext.Value `json:"metadata"`
	}
	if err := json.Unmarshal(o.encoded, &object); err != nil {
		panic(fmt.Sprintf("decoding a stored object: %v", err))
	}
	o.partial = fmt.Appendf(nil, `{"kind":"PartialObjectMetadata","apiVersion":"meta.k8s.io/v1","metadata":%s}`, []byte(object.Metadata))
	return o.partial
}

// checkListVersion rejects a resourceVersion that the current state does not satisfy. The server
// does not keep earlier states.
func (s *Server) checkListVersion(r *request) error {
	text := r.query.Get("resourceVersion")
	match := r.query.Get("resourceVersionMatch")
	if text == "" || text == "0" {
		return nil
	}
	wanted, err := parseVersion(text)
	if err != nil {
		return err
	}
	if wanted > s.version {
		return storage.NewTooLargeResourceVersionError(uint64(wanted), uint64(s.version), 1)
	}
	if match == string(metav1.ResourceVersionMatchExact) && s.tables[r.kind].newest.version > wanted {
		return expired(wanted, s.tables[r.kind].oldest.version)
	}
	return nil
}

func expired(wanted, oldest int64) error {
	return apierrors.NewResourceExpired(fmt.Sprintf("too old resource version: %d (%d)", wanted, oldest))
}

// selection is the namespace and the selectors of a list or watch.
type selection struct {
	namespace string
	labels    labels.Selector
	fields    fields.Selector
}

func selectionOf(r *request) (selection, error) {
	match := selection{namespace: r.Namespace, labels: labels.Everything(), fields: fields.Everything()}
	var err error
	if text := r.query.Get("labelSelector"); text != "" {
		match.labels, err = labels.Parse(text)
		if err != nil {
			return match, apierrors.NewBadRequest(err.Error())
		}
	}
	if text := r.query.Get("fieldSelector"); text != "" {
		match.fields, err = fields.ParseSelector(text)
		if err != nil {
			return match, apierrors.NewBadRequest(err.Error())
		}
	}
	for _, requirement := range match.fields.Requirements() {
		if !r.kind.selectable(requirement.Field) {
			return match, apierrors.NewBadRequest(r.kind.unknownField(requirement.Field))
		}
	}
	return match, nil
}

func (m selection) matches(o *storedObject) bool {
	if o == nil || m.namespace != "" && m.namespace != o.meta.GetNamespace() {
		return false
	}
	if !m.labels.Empty() && !m.labels.Matches(labels.Set(o.meta.GetLabels())) {
		return false
	}
	return m.fields.Empty() || m.fields.Matches(o.kind.fieldsOf(o))
}
