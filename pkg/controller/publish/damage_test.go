package publish

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// sharedFiles returns the newest checkpoint's files of one kind.
func sharedFiles(t testing.TB, api *testServer, kind string) []objectKey {
	t.Helper()
	var keys []objectKey
	for key := range referencedObjects(read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))) {
		if key.kind == kind {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		t.Fatalf("no shared %s", kind)
	}
	return keys
}

// editSecrets returns a function that modifies every shared Secret with the given type label.
func editSecrets(role string, change func(o *corev1.Secret)) func(t *testing.T, api *testServer) {
	return func(t *testing.T, api *testServer) {
		for _, key := range sharedFiles(t, api, v1alpha1.KindSecret) {
			if read[corev1.Secret](api, key).Labels[v1alpha1.LabelType] == role {
				edit(api, key, change)
			}
		}
	}
}

func editCheckpoint(change func(o *v1alpha1.HAProxyCfg)) func(t *testing.T, api *testServer) {
	return func(t *testing.T, api *testServer) { edit(api, checkpointKey(t, api, 0), change) }
}

func deleteSharedFile(kind string) func(t *testing.T, api *testServer) {
	return func(t *testing.T, api *testServer) { api.remove(sharedFiles(t, api, kind)[0]) }
}

var damages = map[string]func(t *testing.T, api *testServer){
	"map entries modified": func(t *testing.T, api *testServer) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Entries = "other backend\n" })
	},
	"map checksum modified": func(t *testing.T, api *testServer) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Checksum = "sha256:00" })
	},
	"map path modified": func(t *testing.T, api *testServer) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Path = "maps/other.map" })
	},
	"map owner removed": func(t *testing.T, api *testServer) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.OwnerReferences = nil })
	},
	"empty general file given content": func(t *testing.T, api *testServer) {
		edit(api, sharedFiles(t, api, v1alpha1.KindGeneralFile)[0], func(o *v1alpha1.HAProxyGeneralFile) {
			o.Spec.Content = "not any more"
			o.Spec.Empty = false
		})
	},
	"general file name modified": func(t *testing.T, api *testServer) {
		edit(api, sharedFiles(t, api, v1alpha1.KindGeneralFile)[0], func(o *v1alpha1.HAProxyGeneralFile) { o.Spec.FileName = "other" })
	},
	"crt-list entries modified": func(t *testing.T, api *testServer) {
		edit(api, sharedFiles(t, api, v1alpha1.KindCRTListFile)[0], func(o *v1alpha1.HAProxyCRTListFile) { o.Spec.Entries = "other\n" })
	},
	"certificate modified with checksum unchanged": editSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		o.Data[v1alpha1.SecretKeyCertificate] = []byte("forged")
	}),
	"certificate checksum modified": editSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		o.Annotations[v1alpha1.AnnotationChecksum] = "sha256:00"
	}),
	"certificate type label removed": editSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		delete(o.Labels, v1alpha1.LabelType)
	}),
	"extra key added to certificate Secret": editSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) { o.Data["x"] = []byte("x") }),
	"CA bundle modified":                    editSecrets(v1alpha1.SecretTypeCA, func(o *corev1.Secret) { o.Data[v1alpha1.SecretKeyCA] = []byte("forged") }),
	"map deleted":                           deleteSharedFile(v1alpha1.KindMapFile),
	"general file deleted":                  deleteSharedFile(v1alpha1.KindGeneralFile),
	"crt-list deleted":                      deleteSharedFile(v1alpha1.KindCRTListFile),
	"Secret deleted":                        deleteSharedFile(v1alpha1.KindSecret),
	"configuration modified":                editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.Content += "\n" }),
	"payload modified":                      editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.RetainedPlan = "AAAA" }),
	"checksum modified":                     editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.Checksum = "0000000000000000" }),
	"references removed":                    editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles = nil }),
	"one reference list removed":            editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles.MapFiles = nil }),
	"set ID modified": editCheckpoint(func(o *v1alpha1.HAProxyCfg) {
		o.Annotations[v1alpha1.AnnotationAuxiliarySetID] = "content-sha256:00"
	}),
	"receipt removed":              editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods = nil }),
	"receipt names another output": editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods[0].Checksum = "other" }),
	"checkpoint owner removed":     editCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences = nil }),
	"checkpoint label removed":     editCheckpoint(func(o *v1alpha1.HAProxyCfg) { delete(o.Labels, v1alpha1.LabelRetainedFor) }),
	"checkpoint deleted":           func(t *testing.T, api *testServer) { api.remove(checkpointKey(t, api, 0)) },
	"ordinary output deleted":      func(_ *testing.T, api *testServer) { api.remove(ordinaryKey) },
	"ordinary output owner removed": func(_ *testing.T, api *testServer) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences = nil })
	},
	"pointer UID modified": func(_ *testing.T, api *testServer) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs[0].UID = "other" })
	},
	"pointer list removed": func(_ *testing.T, api *testServer) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs = nil })
	},
	"checkpoint and all its files deleted": func(t *testing.T, api *testServer) {
		for key := range referencedObjects(read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))) {
			api.remove(key)
		}
		api.remove(checkpointKey(t, api, 0))
	},
}

// The leader detects damage to its current checkpoint without a new receipt and publishes a
// complete checkpoint again. It reports the damage and the repair once each, with the cause.
func TestDamage_IsRepairedAndReported(t *testing.T) {
	t.Parallel()
	tried := 0
	for name, damage := range damages {
		if tried++; sampleOnly() && tried > 8 {
			break // Map order is random, so each run covers different cases.
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startPublisher(t, newAPI(t), &fakeFence{})
				defer r.stop()
				r.deploy(sampleOutput(t, "a"), 1)
				time.Sleep(10 * time.Second)
				synctest.Wait()
				wantPointers(t, r.api, "a")
				if got := r.takeReports(); len(got) > 0 {
					t.Errorf("first publication reported %q, want no reports", got)
				}
				before := len(r.api.names(v1alpha1.KindCfg))
				damage(t, r.api)
				time.Sleep(2*verifyInterval + 3*time.Second)
				synctest.Wait()
				wantPointers(t, r.api, "a")
				if after := len(r.api.names(v1alpha1.KindCfg)); after != before {
					t.Errorf("%d outputs are stored, want %d", after, before)
				}
				got := r.takeReports()
				if name == "checkpoint label removed" || name == "ordinary output owner removed" {
					return // Verification ignores this metadata, so nothing is reported.
				}
				if len(got) != 2 || !strings.HasPrefix(got[0], "damaged: ") || !strings.HasPrefix(got[1], "repaired: ") {
					t.Fatalf("reported %q, want the damage and its repair", got)
				}
				for _, want := range []string{": file maps/hosts.map: ContentModified: ", " (last written by intruder at 2000-01-01T00:00:10Z)"} {
					if name == "map entries modified" && !strings.Contains(got[0], want) {
						t.Errorf("reported %q, want %q in it", got[0], want)
					}
				}
			})
		})
	}
}

// A damaged checkpoint must not be promoted again until its repair succeeds.
func TestDamage_BlocksPromotionUntilRepaired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		key := sharedMap(t, r.api)
		edit(r.api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = []string{"example.org/held"} })
		r.api.remove(key)
		r.api.takeRequests()
		r.deploy(sampleOutput(t, "b"), 2)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		// Output "b" does not need the file that is being deleted, so it is promoted before output
		// "a".
		if got := checkpointSums(r.api); len(got) != 2 || got[0] != sampleOutput(t, "b").Checksum() {
			t.Errorf("pointers = %v, want b first", got)
		}
		r.deploy(sampleOutput(t, "a"), 3)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if got := checkpointSums(r.api); got[0] != sampleOutput(t, "b").Checksum() {
			t.Errorf("pointers %v, a was promoted with a file that is being deleted", got)
		}
		edit(r.api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = nil })
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "a", "b")
	})
}

func checkpointSums(api *testServer) []string {
	var sums []string
	for _, pointer := range read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.RetainedConfigs {
		sums = append(sums, pointer.Checksum)
	}
	return sums
}

// ADR-0033 requires a test for forged ownership: an object that has the required name but a
// different owner is neither used nor modified.
func TestCheckpoint_ForgedOwnershipIsNotPromoted(t *testing.T) {
	t.Parallel()
	forge := func(api *testServer, owners []metav1.OwnerReference) {
		owners[0].Name = api.other.Name
		owners[0].UID = types.UID(api.other.UID)
	}
	tests := map[string]func(t *testing.T, api *testServer) objectKey{
		"shared file": func(t *testing.T, api *testServer) objectKey {
			key := sharedMap(t, api)
			edit(api, key, func(o *v1alpha1.HAProxyMapFile) { forge(api, o.OwnerReferences) })
			return key
		},
		"checkpoint": func(t *testing.T, api *testServer) objectKey {
			key := checkpointKey(t, api, 0)
			edit(api, key, func(o *v1alpha1.HAProxyCfg) { forge(api, o.OwnerReferences) })
			return key
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			api, p := publishVersions(t, &fakeFence{}, "a", "b", "a")
			key := change(t, api)
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs = o.Status.RetainedConfigs[1:] })
			was := api.stored(key)
			if err := p.checkpointNow(t, sampleOutput(t, "a")); !errors.Is(err, errForeignOwner) {
				t.Errorf("publication = %v, want errForeign", err)
			}
			if diff := cmp.Diff(was, api.stored(key)); diff != "" {
				t.Errorf("the foreign object was changed (-was +is):\n%s", diff)
			}
			wantPointers(t, api, "b")
		})
	}
}

// ADR-0033 requires tests for mismatched content and incomplete publication: a checkpoint is not
// promoted if the stored objects differ from what was sent.
func TestCheckpoint_FailedReadBackIsNotPromoted(t *testing.T) {
	t.Parallel()
	tests := map[string]func(api *testServer, r request) bool{
		"map modified": func(api *testServer, r request) bool {
			if r.Verb != "create" || r.Kind != v1alpha1.KindMapFile {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyMapFile) { o.Spec.Entries = "other backend\n" })
			return true
		},
		"map deleted": func(api *testServer, r request) bool {
			if r.Verb != "create" || r.Kind != v1alpha1.KindMapFile {
				return false
			}
			api.remove(objectKey{r.Kind, r.Name})
			return true
		},
		"configuration modified": func(api *testServer, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Spec.Content = "other" })
			return true
		},
		"references removed": func(api *testServer, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles = nil })
			return true
		},
		"receipt removed": func(api *testServer, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods = nil })
			return true
		},
		"checkpoint deleted": func(api *testServer, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			api.remove(objectKey{r.Kind, r.Name})
			return true
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			api, p := publishVersions(t, &fakeFence{}, "a")
			must(t, p.outputNow(t, sampleOutput(t, "b")))
			var changed atomic.Bool // The hook runs concurrently.
			api.setHooks(nil, func(r request) error {
				if change(api, r) {
					changed.Store(true)
				}
				return nil
			})
			if err := p.checkpointNow(t, sampleOutput(t, "b")); !errors.Is(err, errNotVerified) {
				t.Errorf("publication = %v, want errNotVerified", err)
			}
			api.setHooks(nil, nil)
			if !changed.Load() {
				t.Fatal("the hook did not modify any object")
			}
			wantPointers(t, api, "a")
			must(t, p.checkpointNow(t, sampleOutput(t, "b")))
			wantPointers(t, api, "b", "a")
		})
	}
}
