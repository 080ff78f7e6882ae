package publish

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestOrdinary_UnchangedFilesAreNotRewritten(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	secrets := api.names(v1alpha1.KindSecret)
	maps := api.names(v1alpha1.KindMapFile)
	before := read[corev1.Secret](api, objectKey{v1alpha1.KindSecret, secrets[0]})
	must(t, p.outputNow(t, sampleOutput(t, "b")))
	if diff := cmp.Diff(secrets, api.names(v1alpha1.KindSecret)); diff != "" {
		t.Errorf("Secrets (-want +got):\n%s", diff)
	}
	if after := read[corev1.Secret](api, objectKey{v1alpha1.KindSecret, secrets[0]}); !cmp.Equal(before, after) {
		t.Errorf("an unchanged Secret was written:\n%s", cmp.Diff(before, after))
	}
	if now := api.names(v1alpha1.KindMapFile); len(now) != 1 || now[0] == maps[0] {
		t.Errorf("maps = %v, previously %v, want one new map", now, maps)
	}
}

func TestOrdinary_RepublishRepairsModifiedObjects(t *testing.T) {
	t.Parallel()
	changes := map[string]func(api *testServer){
		"map entries modified": func(api *testServer) {
			edit(api, objectKey{v1alpha1.KindMapFile, api.names(v1alpha1.KindMapFile)[0]}, func(o *v1alpha1.HAProxyMapFile) {
				o.Spec.Entries = "other backend\n"
			})
		},
		"certificate modified with checksum unchanged": func(api *testServer) {
			for _, name := range api.names(v1alpha1.KindSecret) {
				edit(api, objectKey{v1alpha1.KindSecret, name}, func(o *corev1.Secret) {
					for key := range o.Data {
						if key != "path" {
							o.Data[key] = []byte("other")
						}
					}
				})
			}
		},
		"owner removed": func(api *testServer) {
			edit(api, objectKey{v1alpha1.KindCRTListFile, api.names(v1alpha1.KindCRTListFile)[0]}, func(o *v1alpha1.HAProxyCRTListFile) {
				o.OwnerReferences = nil
			})
		},
		"labels removed so that the file is not listed": func(api *testServer) {
			edit(api, objectKey{v1alpha1.KindGeneralFile, api.names(v1alpha1.KindGeneralFile)[0]}, func(o *v1alpha1.HAProxyGeneralFile) {
				o.Labels = nil
			})
		},
		"file deleted": func(api *testServer) {
			api.remove(objectKey{v1alpha1.KindMapFile, api.names(v1alpha1.KindMapFile)[0]})
		},
		"configuration modified": func(api *testServer) {
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Spec.Content = "other" })
		},
		"references removed": func(api *testServer) {
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles = nil })
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			api := newAPI(t)
			p := newPublisher(api, &fakeFence{})
			must(t, p.outputNow(t, sampleOutput(t, "a")))
			want := storedContent(t, api)
			change(api)
			if cmp.Equal(want, storedContent(t, api)) {
				t.Fatal("the test case did not modify the stored content")
			}
			must(t, p.outputNow(t, sampleOutput(t, "a")))
			if diff := cmp.Diff(want, storedContent(t, api)); diff != "" {
				t.Errorf("after the repair (-want +got):\n%s", diff)
			}
		})
	}
}

// storedContent returns all stored content except resourceVersions, UIDs, claims and generations.
func storedContent(t *testing.T, api *testServer) map[string]string {
	t.Helper()
	content := map[string]string{}
	for _, c := range api.children() {
		content[c.Kind+" "+c.Name] = fmt.Sprintf("%s %s %s %v %v", c.Path, c.Text, c.Checksum, c.Owners, c.Problems)
	}
	for _, k := range api.clients(fakeapi.Admin).files {
		found, err := k.list(t.Context(), metav1.ListOptions{})
		must(t, err)
		for _, c := range found {
			content["labels of "+c.GetName()] = fmt.Sprint(c.GetLabels())
		}
	}
	cfg := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	content["output"] = fmt.Sprintf("%+v %+v", cfg.Spec, cfg.Status.AuxiliaryFiles)
	return content
}

func TestOrdinary_DoesNotModifyForeignObject(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences[0].UID = types.UID(api.other.UID) })
	api.takeRequests()
	if err := p.outputNow(t, sampleOutput(t, "b")); !errors.Is(err, errForeignOwner) {
		t.Errorf("publication over a foreign output = %v, want errForeign", err)
	}
	wantNoWrites(t, api)
}

func TestOrdinary_AcceptsOwnerWithOtherAPIVersion(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences[0].APIVersion = v1alpha1.GroupName + "/v1" })
	must(t, p.outputNow(t, sampleOutput(t, "b")))
}

func TestOrdinary_FailsWhileFileIsTerminating(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	key := objectKey{v1alpha1.KindMapFile, api.names(v1alpha1.KindMapFile)[0]}
	edit(api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = []string{"example.org/held"} })
	api.remove(key)
	if err := p.outputNow(t, sampleOutput(t, "a")); !errors.Is(err, errTerminating) {
		t.Errorf("publication = %v, want errTerminating", err)
	}
	edit(api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = nil })
	must(t, p.outputNow(t, sampleOutput(t, "a")))
}

// The A-to-B-to-A race from ADR-0031: a garbage collector pauses while another publisher returns
// to the earlier output and reuses its file.
func TestOrdinary_ReusedFileSurvivesConcurrentDeletion(t *testing.T) {
	t.Parallel()
	// Garbage collection pauses either before it deletes the file, or before it reads the file
	// again to retry the deletion.
	points := map[string]func(r request, deletes *int) bool{
		"just before the delete": func(r request, _ *int) bool { return r.Verb == "delete" },
		"between the delete and its retry": func(r request, deletes *int) bool {
			if r.Verb == "delete" {
				*deletes++
			}
			return r.Verb == "get" && r.Kind == v1alpha1.KindMapFile && *deletes > 0
		},
	}
	for name, stopAt := range points {
		t.Run(name, func(t *testing.T) {
			api := newAPI(t)
			collector := newPublisher(api, &fakeFence{})
			other := newPublisher(api, &fakeFence{})
			a := sampleOutput(t, "a")
			must(t, collector.outputNow(t, a))
			mapOfA := api.names(v1alpha1.KindMapFile)[0]
			deletes := 0
			stopped := false
			api.setHooks(func(r request) error {
				if r.Verb == "delete" && name != "just before the delete" && deletes == 0 {
					// A status update makes the first delete conflict without changing the claim.
					edit(api, objectKey{v1alpha1.KindMapFile, mapOfA}, func(o *v1alpha1.HAProxyMapFile) {
						o.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "pod-1"}}
					})
				}
				if !stopped && stopAt(r, &deletes) {
					stopped = true
					must(t, other.outputNow(t, a))
				}
				return nil
			}, nil)
			must(t, collector.outputNow(t, sampleOutput(t, "b")))
			api.setHooks(nil, nil)
			if !stopped {
				t.Fatal("the collector never reached the pause point")
			}
			if read[v1alpha1.HAProxyMapFile](api, objectKey{v1alpha1.KindMapFile, mapOfA}) == nil {
				t.Error("the collector deleted a file that was claimed again")
			}
		})
	}
}

func TestOrdinary_DeletesUnreferencedFileAfterStatusConflict(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	mapOfA := objectKey{v1alpha1.KindMapFile, api.names(v1alpha1.KindMapFile)[0]}
	wrote := false
	api.setHooks(func(r request) error {
		if r.Verb == "delete" && !wrote {
			wrote = true
			edit(api, mapOfA, func(o *v1alpha1.HAProxyMapFile) {
				o.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "pod-1"}}
			})
		}
		return nil
	}, nil)
	must(t, p.outputNow(t, sampleOutput(t, "b")))
	if read[v1alpha1.HAProxyMapFile](api, mapOfA) != nil {
		t.Error("the unreferenced file was not deleted")
	}
}

func TestPublisher_StopsWritingWhenFenced(t *testing.T) {
	t.Parallel()
	for endAt := 1; ; endAt++ {
		api := newAPI(t)
		f := &fakeFence{}
		p := newPublisher(api, f)
		must(t, p.outputNow(t, sampleOutput(t, "a")))
		must(t, p.checkpointNow(t, sampleOutput(t, "a")))
		f.set(func(f *fakeFence) {
			f.checks = 0
			f.endAt = endAt
		})
		api.takeRequests()
		err := errors.Join(p.outputNow(t, sampleOutput(t, "b")), p.checkpointNow(t, sampleOutput(t, "b")))
		writes := 0
		for _, r := range api.takeRequests() {
			if r.writes() {
				writes++
			}
		}
		if writes > endAt-1 {
			t.Errorf("%d writes after only %d successful Lease checks", writes, endAt-1)
		}
		verifiedPointers(t, api)
		if err == nil {
			if endAt < 8 {
				t.Errorf("only %d checks were made", endAt-1)
			}
			return
		}
		if !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("publication = %v, want ErrFenced", err)
		}
	}
}

func TestOrdinary_DoesNotDeleteForeignFile(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, &fakeFence{})
	must(t, p.outputNow(t, sampleOutput(t, "a")))
	key := objectKey{v1alpha1.KindMapFile, api.names(v1alpha1.KindMapFile)[0]}
	edit(api, key, func(o *v1alpha1.HAProxyMapFile) { o.OwnerReferences[0].UID = types.UID(api.other.UID) })
	must(t, p.outputNow(t, sampleOutput(t, "b")))
	if read[v1alpha1.HAProxyMapFile](api, key) == nil {
		t.Error("a file of another owner was deleted")
	}
}

func TestOrdinary_IsRepairedWithinDriftInterval(t *testing.T) {
	t.Parallel()
	for drift, want := range map[time.Duration]time.Duration{20 * time.Second: 20 * time.Second, 0: verifyInterval, time.Hour: verifyInterval} {
		synctest.Test(t, func(t *testing.T) {
			api := newAPI(t)
			p := newPublisher(api, &fakeFence{})
			p.settings.DriftInterval = drift
			go p.Run(t.Context())
			p.accept(sampleOutput(t, "a"), 1)
			time.Sleep(2 * receiptWait)
			before := api.names(v1alpha1.KindMapFile)
			api.remove(objectKey{v1alpha1.KindMapFile, before[0]})
			time.Sleep(want)
			if after := api.names(v1alpha1.KindMapFile); len(after) != len(before) {
				t.Errorf("drift interval %s: got maps %v after %s, want %v", drift, after, want, before)
			}
		})
	}
}
