package publish

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// secretRequests counts the requests for Secrets since the last call, by verb.
func secretRequests(api *testServer) map[string]int {
	counts := map[string]int{}
	for _, r := range api.takeRequests() {
		if r.Kind != v1alpha1.KindSecret {
			continue
		}
		if r.MetadataOnly {
			counts["list metadata"]++
		} else {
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

func TestSecrets_OnlyStrictModeReadsUnchangedContent(t *testing.T) {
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
		if diff := cmp.Diff(map[string]int{"list metadata": 2}, secretRequests(r.api)); diff != "" {
			t.Errorf("requests for the periodic verification (-want +got):\n%s", diff)
		}
	})
	for verb, strict := range map[string]bool{"list metadata": false, "list": true} {
		api := newAPI(t)
		p := newPublisher(api, &fakeFence{})
		p.clients.Mode = func() fleetmode.Mode { return fleetmode.Mode(strict) }
		must(t, p.checkpointNow(t, newOutput(t, "global\n", map[string]string{"ssl/a.pem": "a"})))
		api.takeRequests()
		must(t, p.checkpointNow(t, newOutput(t, "global\n", map[string]string{"ssl/a.pem": "a", "ssl/b.pem": "b"})))
		if diff := cmp.Diff(map[string]int{verb: 2, "create": 1}, secretRequests(api)); diff != "" {
			t.Errorf("requests for a new certificate (-want +got):\n%s", diff)
		}
	}
}

func TestListFiles_ReadsModifiedSecretsAndForgetsDeletedOnes(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.checkpointNow(t, outputWithKeys(t, maxSingleReads/2+4, "a")))
	for modified, want := range map[int]map[string]int{
		0:                  {"list metadata": 1},
		1:                  {"list metadata": 1, "list": 1},
		2:                  {"list metadata": 1, "list": 2},
		maxSingleReads + 1: {"list metadata": 1, "list": 1},
	} {
		names := api.names(v1alpha1.KindSecret)
		api.remove(objectKey{v1alpha1.KindSecret, names[modified]})
		for _, name := range names[:modified] {
			edit(api, objectKey{v1alpha1.KindSecret, name}, func(o *corev1.Secret) { o.Data[v1alpha1.SecretKeyCA] = make([]byte, modified) })
		}
		api.takeRequests()
		got, err := p.clients.listFiles(t.Context(), "", nil)
		must(t, err)
		if diff := cmp.Diff(want, secretRequests(api)); diff != "" {
			t.Errorf("%d modified: requests (-want +got):\n%s", modified, diff)
		}
		byName := cmpopts.SortSlices(func(a, b *checkpoint.StoredChild) bool { return a.Name < b.Name })
		if diff := cmp.Diff(api.children(), filesOf(got), byName); diff != "" {
			t.Errorf("%d modified: files (-stored +listed):\n%s", modified, diff)
		}
		if cached := len(p.clients.forKey(objectKey{kind: v1alpha1.KindSecret}).cache.byName); cached != len(names)-1 {
			t.Errorf("%d Secrets are cached, want %d", cached, len(names)-1)
		}
	}
}

func TestVerifier_ReusesResultUntilReferencedContentChanges(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.checkpointNow(t, sampleOutput(t, "a")))
	first := p.clients.output
	must(t, p.outputNow(t, sampleOutput(t, "b")))
	must(t, p.checkpointNow(t, sampleOutput(t, "a")))
	if p.clients.output != first {
		t.Error("an unchanged checkpoint was verified again")
	}
	// A modified CRD prunes a field without changing the resourceVersion.
	pruned := p.clients.bundle
	pruned.Checkpoint = new(*pruned.Checkpoint)
	pruned.Checkpoint.RetainedPlan = ""
	if verdict, _ := p.clients.Verify(pruned); verdict.State != checkpoint.Damaged {
		t.Errorf("a pruned checkpoint is %s, want Damaged", verdict.State)
	}
}

// The fake API server does not paginate.
func TestList_ReadsAllPages(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := r.URL.Query().Get("continue")
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"metadata":{"continue":%q},"items":[{"metadata":{"name":"s%s"}}]}`, map[string]string{"": "2"}[page], page)
	}))
	defer server.Close()
	clients := newAPI(t).clients("controller")
	k := clients.forKey(objectKey{kind: v1alpha1.KindSecret})
	k.client = kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL}).CoreV1().RESTClient()
	for _, mode := range []fleetmode.Mode{fleetmode.Strict, fleetmode.Default} {
		if found, err := k.listCached(t.Context(), "", nil, mode); err != nil || len(found) != 2 {
			t.Errorf("list(strict=%t) = %d Secrets, %v, want 2", mode, len(found), err)
		}
	}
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
	var got []metav1.PartialObjectMetadata
	must(t, secrets.listMetadata(t.Context(), v1alpha1.LabelType, func(m *metav1.PartialObjectMetadata) { got = append(got, *m) }))
	if diff := cmp.Diff(want.Items, got); diff != "" {
		t.Errorf("listMetadata() (-want +got):\n%s", diff)
	}
}

func TestSecretCache_RequiresUIDAndResourceVersion(t *testing.T) {
	t.Parallel()
	cache := objectCache{byName: map[string]*storedObject{"s": {Object: &metav1.ObjectMeta{UID: "u", ResourceVersion: "1"}}}}
	for listed, want := range map[*metav1.ObjectMeta]bool{
		{Name: "s", UID: "u", ResourceVersion: "1"}:     true,
		{Name: "s", UID: "u", ResourceVersion: "2"}:     false,
		{Name: "s", UID: "other", ResourceVersion: "1"}: false,
	} {
		if got := cache.get(listed) != nil; got != want {
			t.Errorf("UID %s, resourceVersion %s: cached = %t, want %t", listed.UID, listed.ResourceVersion, got, want)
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
	bundle := checkpoint.Bundle{Template: api.web, Checkpoint: convert.Checkpoint(stored[0]), Children: forged}
	if verdict := bundle.VerifyOnly(); verdict.Cause != checkpoint.CauseSealMismatch {
		t.Errorf("verdict on a forged file = %s %s, want SealMismatch", verdict.State, verdict.Cause)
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
