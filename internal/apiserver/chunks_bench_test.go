//go:build unix

package apiserver

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/endpoints/handlers/negotiation"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// BenchmarkList compares the library's list responses with those of withBufferedLists, for
// 1,000 checkpoints over HTTP/2. The metric cpu-ms/op is the CPU time of the server plus that
// of a client which discards the body without decompressing it.
func BenchmarkList(b *testing.B) {
	list := benchmarkList(1000)
	group := genericapiserver.NewDefaultAPIGroupInfo(views.GroupName, viewScheme, runtime.NewParameterCodec(viewScheme), viewCodecs)
	library := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		responsewriters.WriteObjectNegotiated(group.NegotiatedSerializer, negotiation.DefaultEndpointRestrictions,
			views.SchemeGroupVersion, w, r, http.StatusOK, list, false)
	})
	for _, encoding := range []string{"gzip", "identity"} {
		b.Run(encoding+"/library", func(b *testing.B) { benchmarkListHandler(b, library, encoding) })
		b.Run(encoding+"/buffered", func(b *testing.B) { benchmarkListHandler(b, withBufferedLists(library), encoding) })
	}
}

func benchmarkListHandler(b *testing.B, handler http.Handler, encoding string) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(request.WithRequestInfo(r.Context(), &request.RequestInfo{Verb: "list"})))
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	req, err := http.NewRequestWithContext(b.Context(), http.MethodGet, server.URL, nil)
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Accept-Encoding", encoding)

	var size int64
	start := cpuTime(b)
	for b.Loop() {
		response, err := server.Client().Do(req)
		if err != nil {
			b.Fatal(err)
		}
		size, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK {
			b.Fatalf("status %d, error %v", response.StatusCode, err)
		}
	}
	b.ReportMetric((cpuTime(b)-start).Seconds()*1000/float64(b.N), "cpu-ms/op")
	b.ReportMetric(float64(size), "body-bytes")
}

// cpuTime returns the user and system time that the process has used.
func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// benchmarkList returns checkpoints with five files each. Their digests differ, so that the
// list compresses like a real one.
func benchmarkList(count int) *views.RetainedCheckpointList {
	digest := func(parts ...any) string { return checkpoint.FileChecksum(fmt.Append(nil, parts...)) }
	hex := func(parts ...any) string { return digest(parts...)[len("sha256:"):] }

	list := &views.RetainedCheckpointList{}
	for i := range count {
		v := newCheckpoint("web-retained-"+hex("name", i), metav1.ConditionTrue)
		v.UID = types.UID(hex("uid", i)[:36])
		v.Status.Checksum = hex("checksum", i)[:16]
		v.Status.PlanID = hex("plan", i)[:16]
		v.Status.Evidence = digest("evidence", i)
		v.Status.Configuration.SHA256 = digest("configuration", i)
		v.Status.StoredFiles = nil
		v.Status.Conditions = nil
		for file := range 5 {
			path := fmt.Sprintf("maps/%d.map", file)
			v.Status.StoredFiles = append(v.Status.StoredFiles, views.ArtifactStatus{
				Family: "Map", Name: path, Path: path, Size: ptr.To[int64](4096), Checksum: digest(path, i), Shared: true, Verdict: "Verified",
				Object: &views.ObjectReference{Kind: "HAProxyMapFile", Name: "web-" + hex("object", path, i), UID: types.UID(hex("uid", path, i)[:36])},
			})
		}
		for _, name := range []string{"Verified", "Promoted", "Acknowledged", "Intended", "Loadable", "Recoverable"} {
			v.Status.Conditions = append(v.Status.Conditions, metav1.Condition{
				Type: name, Status: metav1.ConditionTrue, Reason: name, LastTransitionTime: v.CreationTimestamp,
				Message: "the configuration, plan and 5 files match their names and checksums",
			})
		}
		list.Items = append(list.Items, *v)
	}
	return list
}
