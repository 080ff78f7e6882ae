package fakeapi

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apiextensions-apiserver/pkg/controller/openapi/builder"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kube-openapi/pkg/spec3"
)

// discover serves the discovery and OpenAPI endpoints, and returns 404 for any other path. It
// supports only unaggregated discovery, to which clients fall back automatically.
func (s *Server) discover(r *request) (apiResponse, error) {
	if r.Resource != "" && s.kinds.builtInGroup(r.Group) {
		return apiResponse{}, unknownPath()
	}
	if r.Verb != "get" || r.Resource != "" {
		return notServed(), nil
	}
	path := strings.Trim(r.Name, "/")
	segments := strings.Split(path, "/")
	installed := kinds{all: slices.DeleteFunc(slices.Clone(s.kinds.all), func(k *kind) bool { return !s.isInstalled(k) })}
	var body any
	switch {
	case len(segments) == 5 && strings.HasPrefix(path, "openapi/v3/apis/"):
		if document, ok := s.kinds.openAPIDocs[schema.GroupVersion{Group: segments[3], Version: segments[4]}]; ok {
			return apiResponse{code: http.StatusOK, contentType: jsonType, body: document}, nil
		}
	case path == "api":
		body = metav1.APIVersions{
			TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"},
			ServerAddressByClientCIDRs: []metav1.ServerAddressByClientCIDR{},
		}
	case path == "apis":
		body = installed.groups()
	case len(segments) == 2 && segments[0] == "apis":
		for _, group := range installed.groups().Groups {
			if group.Name == segments[1] {
				body = group
			}
		}
	case len(segments) == 2 && segments[0] == "api":
		body = installed.resources(schema.GroupVersion{Version: segments[1]})
	case len(segments) == 3 && segments[0] == "apis":
		body = installed.resources(schema.GroupVersion{Group: segments[1], Version: segments[2]})
	}
	if list, ok := body.(*metav1.APIResourceList); body == nil || ok && list == nil {
		return notServed(), nil
	}
	return apiResponse{code: http.StatusOK, contentType: jsonType, body: mustEncode(body)}, nil
}

func (ks *kinds) builtInGroup(group string) bool {
	return slices.ContainsFunc(ks.all, func(k *kind) bool { return k.gvr.Group == group && !k.custom() })
}

func (ks *kinds) groups() *metav1.APIGroupList {
	list := &metav1.APIGroupList{TypeMeta: metav1.TypeMeta{Kind: "APIGroupList", APIVersion: "v1"}, Groups: []metav1.APIGroup{}}
	for _, k := range ks.all {
		version := metav1.GroupVersionForDiscovery{GroupVersion: k.gvk.GroupVersion().String(), Version: k.gvk.Version}
		at := slices.IndexFunc(list.Groups, func(g metav1.APIGroup) bool { return g.Name == k.gvk.Group })
		switch {
		case k.gvk.Group == "":
		case at < 0:
			list.Groups = append(list.Groups, metav1.APIGroup{
				Name: k.gvk.Group, Versions: []metav1.GroupVersionForDiscovery{version}, PreferredVersion: version,
			})
		case !slices.Contains(list.Groups[at].Versions, version):
			list.Groups[at].Versions = append(list.Groups[at].Versions, version)
		}
	}
	return list
}

func (ks *kinds) resources(gv schema.GroupVersion) *metav1.APIResourceList {
	var list *metav1.APIResourceList
	for _, k := range ks.all {
		if k.gvk.GroupVersion() != gv {
			continue
		}
		if list == nil {
			list = &metav1.APIResourceList{TypeMeta: metav1.TypeMeta{Kind: "APIResourceList", APIVersion: "v1"}, GroupVersion: gv.String()}
		}
		resource := k.api
		resource.Verbs = metav1.Verbs{"create", "delete", "get", "list", "patch", "update", "watch"}
		list.APIResources = append(list.APIResources, resource)
		if k.hasStatus {
			list.APIResources = append(list.APIResources, metav1.APIResource{
				Name: k.api.Name + "/status", Namespaced: k.api.Namespaced, Kind: k.api.Kind, Verbs: metav1.Verbs{"get", "patch", "update"},
			})
		}
	}
	return list
}

// descriptions matches the documentation of a schema, which is always followed by other keywords.
var descriptions = regexp.MustCompile(`"description":"(?:[^"\\]|\\.)*",`)

// buildOpenAPI builds the OpenAPI v3 documents that kube-apiserver would serve for the CRDs. It
// omits the descriptions, which every starting controller would have to parse.
func buildOpenAPI(custom []*kind) (map[schema.GroupVersion][]byte, error) {
	parts := map[schema.GroupVersion][]*spec3.OpenAPI{}
	for _, k := range custom {
		parts[k.gvk.GroupVersion()] = append(parts[k.gvk.GroupVersion()], k.openAPI)
	}
	documents := map[schema.GroupVersion][]byte{}
	for version, described := range parts {
		merged, err := builder.MergeSpecsV3(described...)
		if err != nil {
			return nil, err
		}
		// Paths make up most of the document, and Holdfast reads only the schemas.
		merged.Paths = nil
		document, err := json.Marshal(merged)
		if err != nil {
			return nil, err
		}
		documents[version] = descriptions.ReplaceAll(document, nil)
	}
	return documents, nil
}
