package parse

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Two annotations name a ConfigMap whose keys are headers. A Declaration has only its name. Package resolve looks it
// up, and adds its headers to those of the snippets with CustomHeaders.With and Auth.RequestHeadersWith.

const (
	customHeadersName = "custom-headers"
	authHeadersName   = "auth-proxy-set-headers"
)

// CustomHeaders is the effect of the annotation custom-headers.
type CustomHeaders struct {
	ConfigMap model.Object
	// ofSnippets is the model.Traffic.Headers of the drafts. It may be nil.
	ofSnippets *model.Headers
}

var customHeadersAnnotations = []annotation[string]{{
	keys:        keys(ingressNginx, customHeadersName),
	description: "A ConfigMap of the same namespace with [headers for the responses](#headers-from-a-configmap).",
	parse: func(reference *string, value string) error {
		*reference = value
		return nil
	},
}}

var authHeadersAnnotations = []annotation[authentication]{{
	keys:        keys(ingressNginx, authHeadersName),
	description: "A ConfigMap of the same namespace with [headers for the authentication server](#headers-from-a-configmap).",
	parse: func(a *authentication, value string) error {
		a.external.headersReference = value
		return nil
	},
}}

// configMapName parses "name" or "namespace/name". It returns the zero value unless that is a ConfigMap in namespace.
func configMapName(namespace, value string) model.Object {
	name := secretName(namespace, value)
	if name.Name == "" || name.Namespace != namespace {
		return model.Object{}
	}
	return name.Sibling("ConfigMap", name.Name)
}

// annotatedConfigMaps returns the ConfigMaps of its own namespace that an object names in annotations.
func annotatedConfigMaps(meta *metav1.ObjectMeta) (configMaps []model.Object) {
	for _, key := range []string{ingressNginx + customHeadersName, ingressNginx + authHeadersName} {
		if name := configMapName(meta.Namespace, meta.Annotations[key]); name.Name != "" {
			configMaps = append(configMaps, name)
		}
	}
	return configMaps
}

// checkConfigMapNames reports each reference that is not to a ConfigMap in the namespace of the object.
func (p *parser) checkConfigMapNames(namespace string) {
	check := func(annotation, reference string) {
		if reference != "" && configMapName(namespace, reference).Name == "" {
			p.addInvalid(ingressNginx+annotation, errors.New("expected the name of a ConfigMap in the same namespace; copy the ConfigMap there"))
		}
	}
	check(customHeadersName, p.customHeaders)
	check(authHeadersName, p.auth.external.headersReference)
}

// customHeadersOf returns nil unless the annotation names a ConfigMap.
func (s *settings) customHeadersOf(namespace string) *CustomHeaders {
	name := configMapName(namespace, s.customHeaders)
	if name.Name == "" {
		return nil
	}
	return &CustomHeaders{ConfigMap: name, ofSnippets: s.traffic.Headers}
}

// HeaderConfigMaps returns the ConfigMaps from which the routes get headers.
func (d *Declaration) HeaderConfigMaps() (configMaps []model.Object) {
	if d.CustomHeaders != nil {
		configMaps = append(configMaps, d.CustomHeaders.ConfigMap)
	}
	if d.Auth != nil && d.Auth.HeadersFrom.Name != "" {
		configMaps = append(configMaps, d.Auth.HeadersFrom)
	}
	return configMaps
}

// TrimHeaders returns the data of a ConfigMap, or a part of it that is already too large to be used.
func TrimHeaders(data map[string]string) map[string]string {
	trimmed := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if exceedsHeaderLimits(trimmed) {
			break
		}

		value := data[key]
		trimmed[key] = strings.Clone(value[:min(len(value), maxEditedHeaderBytes)])
	}
	return trimmed
}

func exceedsHeaderLimits(data map[string]string) bool {
	size := 0
	for name, value := range data {
		size += len(name) + len(": ") + len(value)
	}
	return len(data) > maxEditedHeaders || size > maxEditedHeaderBytes
}

// forEachHeader calls add for the entries of a ConfigMap in the order of their keys. The error quotes no value.
func forEachHeader(configMap model.Object, data map[string]string, add func(name, value string) error) error {
	if exceedsHeaderLimits(data) {
		return model.Errorf("%s has more than %d keys or %d bytes; remove some headers", configMap, maxEditedHeaders, maxEditedHeaderBytes)
	}

	for _, name := range slices.Sorted(maps.Keys(data)) {
		if !authName.MatchString(name) {
			return model.Errorf("the key %s of %s is not a header name; use up to 64 letters, digits, dashes and underscores",
				model.Quote(name), configMap)
		}
		if err := add(name, data[name]); err != nil {
			return model.Errorf("the key %s of %s %w", model.Quote(name), configMap, err)
		}
	}
	return nil
}

// With returns the header edits of the routes, given the data of the ConfigMap. Each entry acts like more_set_headers
// after the snippets, except that its value has no variables. The result is a copy, or nil if the ConfigMap is empty.
func (c *CustomHeaders) With(data map[string]string) (*model.Headers, error) {
	var replaced headerList
	err := forEachHeader(c.ConfigMap, data, func(name, value string) error {
		if err := replaced.add(name, value); err != nil {
			return fmt.Errorf("%w; correct or remove it", err)
		}
		return nil
	})
	if err != nil || len(replaced) == 0 {
		return nil, err
	}

	out := ptr.Deref(c.ofSnippets, model.Headers{})
	out.RemoveResponse = slices.Clone(out.RemoveResponse)
	out.AddResponse = slices.Clone(out.AddResponse)
	for _, h := range replaced {
		if slices.Contains(out.RemoveResponse, h.name) {
			out.AddResponse = slices.DeleteFunc(out.AddResponse, func(earlier model.Header) bool { return earlier.Name == h.name })
		} else {
			out.RemoveResponse = append(out.RemoveResponse, h.name)
		}
		if h.value != "" {
			out.AddResponse = append(out.AddResponse, model.Header{Name: h.name, Value: h.value})
		}
	}

	if editedHeaders(&out) > maxEditedHeaders || addedBytes(slices.Concat(out.AddRequest, out.AddResponse, out.AddOnSuccess)) > maxEditedHeaderBytes {
		return nil, model.Errorf("%s and the snippets together change more than %d headers or %d bytes; set some of them in the application",
			c.ConfigMap, maxEditedHeaders, maxEditedHeaderBytes)
	}
	return &out, nil
}

// editedHeaders counts a header that is replaced only once.
func editedHeaders(h *model.Headers) int {
	count := len(h.RemoveRequest) + len(h.Hide) + len(h.RemoveResponse) + len(h.AddOnSuccess)
	for _, added := range h.AddResponse {
		if !slices.Contains(h.RemoveResponse, added.Name) {
			count++
		}
	}
	return count
}

// RequestHeadersWith returns the headers for the authentication server, given the data of a.HeadersFrom. Each entry acts
// like proxy_set_header before auth-snippet.
func (a *Auth) RequestHeadersWith(data map[string]string) (map[string]policy.Template, error) {
	all := externalAuth{requestHeaders: map[string]policy.Template{}}
	err := forEachHeader(a.HeadersFrom, data, func(name, value string) error {
		// Whether a server may be used depends on Auth.SetsHost, so only the annotations can set that header.
		if strings.EqualFold(name, "Host") {
			return errors.New("is not supported; set that header in auth-snippet")
		}
		if err := all.setHeader(name, value); err != nil {
			return fmt.Errorf("is invalid: %w", err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	maps.Copy(all.requestHeaders, a.Policy.External.RequestHeaders)
	return all.requestHeaders, nil
}

// CustomHeadersError names the annotation behind Declaration.CustomHeaders in an error.
func CustomHeadersError(err error) error {
	return fmt.Errorf("annotation %s%s is unusable: %w", ingressNginx, customHeadersName, err)
}

// AuthHeadersError names the annotation behind Auth.HeadersFrom in an error.
func AuthHeadersError(err error) error {
	return fmt.Errorf("annotation %s%s is unusable: %w", ingressNginx, authHeadersName, err)
}

// addHeaderConfigMaps charges for the largest ConfigMaps, so that an edit of one never needs room.
func (m *meter) addHeaderConfigMaps(d *Declaration) {
	// The row of custom-headers is at most 8,000 bytes of base64. That of auth-proxy-set-headers is escaped twice.
	const storedBytes, planBytes = 6 << 10, 7 * maxEditedHeaderBytes
	m.Size = m.Plus(len(d.HeaderConfigMaps()), Size{StoredBytes: storedBytes, PlanBytes: planBytes})
}
