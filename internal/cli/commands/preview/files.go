package preview

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// manifestReader collects the typed objects that a preview needs.
type manifestReader struct {
	manifests.Reader
	in        Input
	namespace string
	// seen holds the JSON of the objects read so far, to tell a copy from a conflicting object with the same name.
	seen map[model.Object][]byte
}

// ReadFiles reads the objects that a preview needs. Documents that it must skip are listed in Input.Unread.
func ReadFiles(f *source.Files) (*Input, error) {
	r := &manifestReader{
		namespace: cmp.Or(f.Namespace, metav1.NamespaceDefault),
		Reader:    manifests.Reader{Budget: manifests.NewBudget()},
		seen:      map[model.Object][]byte{},
	}

	// Files show only a part of a cluster, so any Service or Secret that they lack may still exist.
	r.in.IsUnknown = func(model.Object) bool { return true }
	r.in.IsFromFiles = true
	r.Add = r.addTyped
	r.Relevant = mentionsPreviewedKind
	if err := r.ReadPaths(f.Paths, f.Stdin, manifests.OpenTree); err != nil {
		return nil, err
	}

	r.in.Unread = r.Unread
	return &r.in, nil
}

// mentionsPreviewedKind matches text such as kind: Ingress or "kind":"ServiceList", even in the wrong case or without the colon.
var mentionsPreviewedKind = regexp.MustCompile(`(?i)kind["']?[\s:]+["']?(Ingress|IngressClass|Service|ConfigMap)(List)?\b`)

// addTyped adds an object to r.in if a preview needs its kind. An unusable object is listed in r.Unread.
func (r *manifestReader) addTyped(manifest manifests.Object) error {
	if cause := describeUnknownKind(manifest.TypeMeta, manifest.JSON); cause != "" {
		r.Unread = append(r.Unread, manifest.Where+", "+cause)
		return nil
	}

	decode := r.decoderFor(manifest.APIVersion + " " + manifest.Kind)
	if decode == nil && !strings.EqualFold(manifest.Kind, "Ingress") {
		return nil
	}

	o, err := r.Decode(manifest)
	if err != nil {
		return err
	}

	o.SetNamespace(cmp.Or(o.GetNamespace(), r.namespace))
	id := model.Object{Kind: manifest.Kind, Namespace: o.GetNamespace(), Name: o.GetName()}
	skip := func(why string) error {
		r.Unread = append(r.Unread, fmt.Sprintf("%s in %s, because %s", display.Printable(id.String()), manifest.Where, why))
		return nil
	}
	if decode == nil {
		return skip("its apiVersion is not networking.k8s.io/v1")
	}
	if isEncrypted := id.Kind == "Secret" && o.Object["sops"] != nil; isEncrypted {
		return nil
	}

	raw, err := json.Marshal(o.Object)
	if err != nil {
		return err
	}

	// Deployments and DaemonSets are only searched for the flags of ingress-nginx, so equal names are no conflict.
	isWorkload := manifest.APIVersion == "apps/v1"
	if first, seen := r.seen[id]; seen && !isWorkload {
		if bytes.Equal(first, raw) {
			return nil
		}
		return skip("an earlier object has the same name")
	}

	r.seen[id] = raw
	if err := decode(raw); err != nil {
		return skip(err.Error())
	}
	return nil
}

// decoderFor returns nil for the types that a preview does not need.
func (r *manifestReader) decoderFor(versionAndKind string) func([]byte) error {
	switch versionAndKind {
	case "networking.k8s.io/v1 Ingress":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Ingresses) }
	case "networking.k8s.io/v1 IngressClass":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Classes) }
	case "v1 Service":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Services) }
	case "v1 ConfigMap":
		return func(raw []byte) error { return decodeInto(raw, &r.in.ConfigMaps) }
	case "apps/v1 Deployment", "apps/v1 DaemonSet":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Workloads) }
	case "v1 Secret":
		return r.decodeSecret
	}
	return nil
}

// decodeSecret applies the defaults of the API server.
func (r *manifestReader) decodeSecret(raw []byte) error {
	if err := decodeInto(raw, &r.in.Secrets); err != nil {
		return err
	}

	s := r.in.Secrets[len(r.in.Secrets)-1]
	s.Type = cmp.Or(s.Type, corev1.SecretTypeOpaque)
	if s.Data == nil {
		s.Data = map[string][]byte{}
	}

	for key, value := range s.StringData {
		s.Data[key] = []byte(value)
	}
	return nil
}
