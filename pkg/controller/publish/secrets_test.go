package publish

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// secretRequests counts the requests for Secrets since the last call, by verb.
func secretRequests(api *testServer) map[string]int {
	counts := map[string]int{}
	for _, r := range api.takeRequests() {
		if r.MetadataOnly {
			counts["list metadata"]++
		} else if r.Kind == v1alpha1.KindSecret {
			counts[r.Verb]++
		}
	}
	return counts
}

// startWithVerifiedSecrets publishes output a and waits for its first periodic verification.
func startWithVerifiedSecrets(t *testing.T) *runningPublisher {
	r := startPublisher(t, newAPI(t), &fakeFence{})
	r.deploy(sampleOutput(t, "a"), 1)
	time.Sleep(verifyInterval + 15*time.Second)
	r.api.takeRequests()
	return r
}

func TestSecrets_OnlyPeriodicVerificationReadsUnchangedContent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startWithVerifiedSecrets(t)
		defer r.stop()
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		wantPointers(t, r.api, "b", "a")
		if diff := cmp.Diff(map[string]int{"list metadata": 3}, secretRequests(r.api)); diff != "" {
			t.Errorf("requests for a change of a map (-want +got):\n%s", diff)
		}
		time.Sleep(verifyInterval + time.Second)
		if diff := cmp.Diff(map[string]int{"list": 2}, secretRequests(r.api)); diff != "" {
			t.Errorf("requests for the periodic verification (-want +got):\n%s", diff)
		}
	})
}

func TestSecrets_PublicationRepairsSecretWithNewVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startWithVerifiedSecrets(t)
		defer r.stop()
		for _, name := range r.api.names(v1alpha1.KindSecret) {
			edit(r.api, objectKey{v1alpha1.KindSecret, name}, func(o *corev1.Secret) { o.Data[v1alpha1.SecretKeyCertificate] = []byte("forged") })
		}
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		wantPointers(t, r.api, "b", "a")
		if got := secretRequests(r.api)["update"]; got != 4 {
			t.Errorf("%d Secrets were repaired, want 4", got)
		}
	})
}

// kube-apiserver responds with protobuf, which the fake API server does not support.
func TestListMetadata_DecodesProtobuf(t *testing.T) {
	t.Parallel()
	want := &metav1.PartialObjectMetadataList{
		TypeMeta: metav1.TypeMeta{APIVersion: "meta.k8s.io/v1", Kind: "PartialObjectMetadataList"},
		Items:    []metav1.PartialObjectMetadata{{ObjectMeta: metav1.ObjectMeta{Name: "s", UID: "u", ResourceVersion: "1"}}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		preferred, _, _ := strings.Cut(r.Header.Get("Accept"), ",")
		w.Header().Set("Content-Type", preferred)
		if err := protobuf.NewSerializer(nil, nil).Encode(want, w); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	core := kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})
	secrets := kindClient{resource: "secrets", namespace: namespace, client: core.CoreV1().RESTClient()}
	got, err := secrets.listMetadata(t.Context(), v1alpha1.LabelType)
	must(t, err)
	if diff := cmp.Diff(want.Items, got); diff != "" {
		t.Errorf("listMetadata() (-want +got):\n%s", diff)
	}
}

func TestSecretVersions_RequireUIDAndResourceVersion(t *testing.T) {
	t.Parallel()
	v := secretVersions{verified: map[string]objectVersion{"s": {uid: "u", resourceVersion: "1"}}}
	for _, tc := range []struct {
		listed objectVersion
		want   bool
	}{{objectVersion{"u", "1"}, true}, {objectVersion{"u", "2"}, false}, {objectVersion{"other", "1"}, false}} {
		items := []metav1.PartialObjectMetadata{{ObjectMeta: metav1.ObjectMeta{Name: "s", UID: tc.listed.uid, ResourceVersion: tc.listed.resourceVersion}}}
		if _, unchanged := v.withContent(&kindClient{}, items, map[string]*encodedFile{"s": {}}); unchanged != tc.want {
			t.Errorf("%+v: unchanged = %t, want %t", tc.listed, unchanged, tc.want)
		}
	}
}

func TestSecrets_SecretFileIsStoredInSecretsAndVerified(t *testing.T) {
	api := newAPI(t)
	output := newOutput(t, "global\n", map[string]string{"secrets/users": "#salt\nalice:hash\n"})
	must(t, newPublisher(api, &fakeFence{}).checkpointNow(t, output))
	if diff := cmp.Diff([]string{output.Checksum()}, verifiedPointers(t, api)); diff != "" {
		t.Errorf("checkpoints (-want +got):\n%s", diff)
	}
	var forged []*checkpoint.StoredChild
	for _, child := range api.children() {
		if child.Kind != v1alpha1.KindSecret {
			t.Errorf("%s is stored in a %s", child.Path, child.Kind)
		}
		changed := *child
		changed.Text = "#salt\nalice:evil\n"
		changed.Checksum = checkpoint.FileChecksum([]byte(changed.Text))
		forged = append(forged, &changed)
	}
	stored, err := newPublisher(api, &fakeFence{}).listCheckpoints(quietContext())
	must(t, err)
	if verdict, _ := checkpoint.Verify(api.web, convert.Checkpoint(stored[0]), forged, nil); verdict.Reason != checkpoint.ReasonSealMismatch {
		t.Errorf("verdict on a forged file = %s %s, want SealMismatch", verdict.State, verdict.Reason)
	}
}

func TestSecrets_RetiredKeyLeavesWithThePredecessor(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		files map[string]string
		want  int
	}{
		"deleted":      {nil, 1},
		"replaced":     {map[string]string{"ssl/a.pem": "new key"}, 1},
		"still served": {map[string]string{"ssl/a.pem": "old key"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startPublisher(t, newAPI(t), &fakeFence{})
				defer r.stop()
				r.deploy(newOutput(t, "# a\n", map[string]string{"ssl/a.pem": "old key"}), 1)
				time.Sleep(15 * time.Second)
				r.deploy(newOutput(t, "# b\n", tc.files), 2)
				time.Sleep(verifyInterval + 15*time.Second)
				if got := verifiedPointers(t, r.api); len(got) != tc.want {
					t.Errorf("checkpoints = %q, want %d", got, tc.want)
				}
				for _, child := range r.api.children() {
					if child.Text != tc.files[child.Path] {
						t.Errorf("%s still stores %q", child.Name, child.Text)
					}
				}
			})
		})
	}
}
