package fakeapi

import (
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Size limits in bytes of kube-apiserver and etcd with default flags.
const (
	// maxRequestBytes is the API server's limit for a request body.
	maxRequestBytes = 3 << 20
	// maxStoredBytes is etcd's limit for a request. maxMessageBytes is the gRPC message limit of
	// the etcd client, which is checked first.
	maxStoredBytes  = 3 << 19
	maxMessageBytes = 2 << 20
)

// The overhead of an etcd transaction in bytes, measured on a real server, and how often the
// transaction contains the key. An update contains it three times, because it reads the object
// back on failure.
const (
	createOverhead, createKeys = 25, 2
	updateOverhead, updateKeys = 32, 3
	// raftOverhead is the number of bytes that etcd adds before it checks its limit.
	raftOverhead = 32
)

// checkStoredSize rejects an object that etcd or its client would reject as too large.
//
// The size is exact for custom resources, which etcd stores as JSON with a trailing newline and
// without the resourceVersion. Built-in objects are really stored as protobuf, so they are
// rejected slightly too early.
func checkStoredSize(o *storedObject, update bool) error {
	keys := createKeys
	overhead := createOverhead
	if update {
		keys = updateKeys
		overhead = updateOverhead
	}
	version := len(`"resourceVersion":"",`) + len(o.meta.GetResourceVersion())
	key := o.kind.path(o.meta.GetNamespace(), o.meta.GetName())
	size := len(o.encoded) - version + len("\n") + keys*len(key) + overhead
	switch {
	case size > maxMessageBytes:
		return storageError(fmt.Sprintf("rpc error: code = ResourceExhausted desc = trying to send message larger than max (%d vs. %d)", size, maxMessageBytes))
	case size+raftOverhead > maxStoredBytes:
		return storageError("etcdserver: request is too large")
	}
	return nil
}

func storageError(message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusInternalServerError, Message: message,
	}}
}
