//go:build integration

package conformance

import "fmt"

// Reasons that several differences share.
const (
	// Views are computed from the current state of their inputs, and earlier results are not kept.
	// The inputs of a view have no common order, so each server process issues its own
	// resourceVersions and cannot interpret any others.
	notIssued = "a resourceVersion that this process did not issue may come from another replica or from before a restart: 410 makes clients relist instead of waiting for a version that never comes"
	// kube-apiserver only notices a malformed resourceVersion when its storage layer parses it.
	malformed = "a malformed resourceVersion is a client error, so we return 400; kube-apiserver returns 500, which clients would retry"
	// The view types have no generated protobuf code.
	noProtobuf = "like custom resources, views do not support protobuf: a client that also accepts JSON gets JSON, and any other client gets 406"
	readOnly   = "views are computed and read-only; without write verbs, the garbage collector, quotas and namespace deletion ignore them"
)

// differences returns every accepted difference with both exact results, keyed by step name.
func differences() map[string]difference {
	const (
		gone   = "410 Expired"
		bad    = "400 BadRequest"
		denied = "405 MethodNotAllowed"
		// metadataOnly accepts metadata-only protobuf or full JSON, but not metadata-only JSON.
		metadataOnly = `"application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json"`
	)
	found := map[string]difference{
		"list at version 1, which was never issued": {"200 KINDList [a=1 b=2 c=1]", gone, notIssued},
		"watch from a future version":               {"", "ERROR " + gone, notIssued},
		"watch from a malformed version":            {"500 ", bad, malformed},
		"streaming list at a malformed version":     {"500 ", bad, malformed},
		"get at a malformed version":                {"500 ", bad, malformed},
		"create":                                    {"422 Invalid", denied, readOnly},
		"replace":                                   {"400 BadRequest", denied, readOnly},
		"patch":                                     {"415 UnsupportedMediaType", denied, readOnly},
		"delete":                                    {"404 NotFound", denied, readOnly},
		"deletecollection that matches nothing":     {"200 KINDList []", denied, readOnly},
		"verbs in discovery":                        {"KIND namespaced:true [create delete deletecollection get list patch update watch]", "KIND namespaced:true [get list watch]", readOnly},
		"GET ITEMS with Accept " + metadataOnly:     {"200 " + protobuf, "200 application/json", noProtobuf},
		"GET ITEMS/a with Accept " + metadataOnly:   {"406 application/json", "200 application/json", "kube-apiserver selects the first media type and rejects a list format for a single object; we skip that protobuf type and select plain JSON"},
	}
	const listed = protobuf + ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
	for accept, ours := range map[string]string{
		protobuf:                       "406 application/json",
		protobuf + ",application/json": "200 application/json",
		listed + ",application/json":   "200 application/json",
		listed + "," + asMetadataList + ",application/json": "200 application/json",
	} {
		found[fmt.Sprintf("GET ITEMS?watch=true&timeoutSeconds=1 with Accept %q", accept)] = difference{"200 " + protobuf, ours, noProtobuf}
	}
	for _, items := range []string{"ITEMS", "ITEMS/a"} {
		found["GET "+items+` with Accept "`+protobuf+`"`] = difference{"200 " + protobuf, "406 application/json", noProtobuf}
		found["GET "+items+` with Accept "`+protobuf+`,application/json"`] = difference{"200 " + protobuf, "200 application/json", noProtobuf}
	}
	return found
}
