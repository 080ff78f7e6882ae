package secrets

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// TrimConfigMap returns the part of a ConfigMap's data that a decision can depend on. A ConfigMap has either CAs or
// headers, because CAKey is not a header name.
func TrimConfigMap(data map[string]string) map[string]string {
	if certificates, hasCAs := data[CAKey]; hasCAs {
		return map[string]string{CAKey: certificates}
	}
	return parse.TrimHeaders(data)
}

// FromConfigMap returns a ConfigMap as a Secret with the result of TrimConfigMap. Only its CAs count as Bytes, because
// the users of headers are charged for them.
func FromConfigMap(namespace, name, uid string, data map[string]string) *Secret {
	s := &Secret{
		Object:    model.Object{Kind: "ConfigMap", Namespace: namespace, Name: name},
		ID:        model.Digest(namespace, name, uid),
		Data:      map[string][]byte{},
		Bytes:     len(data[CAKey]),
		backendCA: &lazyCA{},
	}
	for key, value := range TrimConfigMap(data) {
		s.Data[key] = []byte(value)
	}
	return s
}

// Headers returns the data of a ConfigMap with headers. Errors quote no content.
func (x *Index) Headers(name model.Object) (map[string]string, error) {
	source := x.Current[name]
	switch {
	case source == nil:
		return nil, model.Errorf("%s does not exist or cannot be read; "+
			"create it, or ask the operator to let the controller watch ConfigMaps", name)
	case source.Data == nil:
		return nil, model.Errorf("%s %s", name, source.InvalidReason)
	}

	data := make(map[string]string, len(source.Data))
	for key, value := range source.Data {
		data[key] = string(value)
	}
	return data, nil
}
