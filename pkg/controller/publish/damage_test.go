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

// shared are the files of the newest checkpoint of one kind.
func shared(t testing.TB, api *server, kind string) []objectKey {
	t.Helper()
	var keys []objectKey
	for key := range referenced(read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))) {
		if key.kind == kind {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		t.Fatalf("no shared %s", kind)
	}
	return keys
}

// ofSecrets changes every shared Secret of one role.
func ofSecrets(role string, change func(o *corev1.Secret)) func(t *testing.T, api *server) {
	return func(t *testing.T, api *server) {
		for _, key := range shared(t, api, v1alpha1.KindSecret) {
			if read[corev1.Secret](api, key).Labels[v1alpha1.LabelType] == role {
				edit(api, key, change)
			}
		}
	}
}

func ofCheckpoint(change func(o *v1alpha1.HAProxyCfg)) func(t *testing.T, api *server) {
	return func(t *testing.T, api *server) { edit(api, checkpointKey(t, api, 0), change) }
}

func gone(kind string) func(t *testing.T, api *server) {
	return func(t *testing.T, api *server) { api.remove(shared(t, api, kind)[0]) }
}

var damages = map[string]func(t *testing.T, api *server){
	"a map's entries": func(t *testing.T, api *server) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Entries = "other backend\n" })
	},
	"a map's declared checksum": func(t *testing.T, api *server) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Checksum = "sha256:00" })
	},
	"a map's path": func(t *testing.T, api *server) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.Spec.Path = "maps/other.map" })
	},
	"a map's owner": func(t *testing.T, api *server) {
		edit(api, sharedMap(t, api), func(o *v1alpha1.HAProxyMapFile) { o.OwnerReferences = nil })
	},
	"a general file that was empty": func(t *testing.T, api *server) {
		edit(api, shared(t, api, v1alpha1.KindGeneralFile)[0], func(o *v1alpha1.HAProxyGeneralFile) {
			o.Spec.Content, o.Spec.Empty = "not any more", false
		})
	},
	"a general file's name": func(t *testing.T, api *server) {
		edit(api, shared(t, api, v1alpha1.KindGeneralFile)[0], func(o *v1alpha1.HAProxyGeneralFile) { o.Spec.FileName = "other" })
	},
	"a crt-list": func(t *testing.T, api *server) {
		edit(api, shared(t, api, v1alpha1.KindCRTListFile)[0], func(o *v1alpha1.HAProxyCRTListFile) { o.Spec.Entries = "other\n" })
	},
	"a certificate's bytes alone": ofSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		o.Data[v1alpha1.SecretKeyCertificate] = []byte("forged")
	}),
	"a certificate's checksum": ofSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		o.Annotations[v1alpha1.AnnotationChecksum] = "sha256:00"
	}),
	"a certificate's role, by which it is listed": ofSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) {
		delete(o.Labels, v1alpha1.LabelType)
	}),
	"a third key beside a certificate": ofSecrets(v1alpha1.SecretTypeCertificate, func(o *corev1.Secret) { o.Data["x"] = []byte("x") }),
	"a CA bundle":                      ofSecrets(v1alpha1.SecretTypeCA, func(o *corev1.Secret) { o.Data[v1alpha1.SecretKeyCA] = []byte("forged") }),
	"a map is gone":                    gone(v1alpha1.KindMapFile),
	"a general file is gone":           gone(v1alpha1.KindGeneralFile),
	"a crt-list is gone":               gone(v1alpha1.KindCRTListFile),
	"a Secret is gone":                 gone(v1alpha1.KindSecret),
	"the configuration":                ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.Content += "\n" }),
	"the payload":                      ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.RetainedPlan = "AAAA" }),
	"the checksum":                     ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Spec.Checksum = "0000000000000000" }),
	"the references":                   ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles = nil }),
	"one list of references":           ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles.MapFiles = nil }),
	"the set ID": ofCheckpoint(func(o *v1alpha1.HAProxyCfg) {
		o.Annotations[v1alpha1.AnnotationAuxiliarySetID] = "content-sha256:00"
	}),
	"the receipt":                  ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods = nil }),
	"a receipt for another output": ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods[0].Checksum = "other" }),
	"the owner of the checkpoint":  ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences = nil }),
	"the label of the checkpoint":  ofCheckpoint(func(o *v1alpha1.HAProxyCfg) { delete(o.Labels, v1alpha1.LabelRetainedFor) }),
	"the checkpoint is gone":       func(t *testing.T, api *server) { api.remove(checkpointKey(t, api, 0)) },
	"the ordinary output is gone":  func(_ *testing.T, api *server) { api.remove(ordinaryKey) },
	"the owner of the ordinary one": func(_ *testing.T, api *server) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.OwnerReferences = nil })
	},
	"the pointer's UID": func(_ *testing.T, api *server) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs[0].UID = "other" })
	},
	"the pointer list": func(_ *testing.T, api *server) {
		edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs = nil })
	},
	"all of the checkpoint's objects": func(t *testing.T, api *server) {
		for key := range referenced(read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0))) {
			api.remove(key)
		}
		api.remove(checkpointKey(t, api, 0))
	},
}

// A healthy leader finds its current checkpoint damaged without a new receipt,
// and what it publishes then is whole as soon as it has written anything. Both are
// reported once, with the cause.
func TestP49ADamagedCheckpointIsPublishedAgainAndReported(t *testing.T) {
	t.Parallel()
	tried := 0
	for name, damage := range damages {
		if tried++; thin && tried > 8 {
			break // of a map, so each time others
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := run(t, newAPI(t), &fence{})
				defer r.stop()
				r.deploy(site(t, "a"), 1)
				time.Sleep(10 * time.Second)
				synctest.Wait()
				wantPointers(t, r.api, "a")
				if got := r.notes(); len(got) > 0 {
					t.Errorf("a first publication reported %q", got)
				}
				before := len(r.api.names(v1alpha1.KindCfg))
				damage(t, r.api)
				time.Sleep(2*verifyInterval + 3*time.Second)
				synctest.Wait()
				wantPointers(t, r.api, "a")
				if after := len(r.api.names(v1alpha1.KindCfg)); after != before {
					t.Errorf("%d outputs are stored, want %d", after, before)
				}
				got := r.notes()
				if name == "the label of the checkpoint" || name == "the owner of the ordinary one" {
					return // by which no reader judges it
				}
				if len(got) != 2 || !strings.HasPrefix(got[0], "damaged: ") || !strings.HasPrefix(got[1], "repaired: ") {
					t.Errorf("reported %q, want the damage and its repair", got)
				}
				for _, want := range []string{": file maps/hosts.map: ChecksumMismatch: ", " (last written by intruder at 2000-01-01T00:00:10Z)"} {
					if name == "a map's entries" && !strings.Contains(got[0], want) {
						t.Errorf("reported %q, want %q in it", got[0], want)
					}
				}
			})
		})
	}
}

// A second damage while the first is repaired must not be promoted over.
func TestACheckpointIsNotPromotedWhileItsRepairFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := run(t, newAPI(t), &fence{})
		defer r.stop()
		r.deploy(site(t, "a"), 1)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		key := sharedMap(t, r.api)
		edit(r.api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = []string{"example.org/held"} })
		r.api.remove(key)
		r.api.took()
		r.deploy(site(t, "b"), 2)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		// b does not need the held file and is promoted; a's pointer is history.
		if got := checkpointSums(r.api); len(got) != 2 || got[0] != site(t, "b").Checksum() {
			t.Errorf("pointers %v, want b in front", got)
		}
		r.deploy(site(t, "a"), 3)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if got := checkpointSums(r.api); got[0] != site(t, "b").Checksum() {
			t.Errorf("pointers %v, a was promoted with a file that is being deleted", got)
		}
		edit(r.api, key, func(o *v1alpha1.HAProxyMapFile) { o.Finalizers = nil })
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "a", "b")
	})
}

func checkpointSums(api *server) []string {
	var sums []string
	for _, pointer := range read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.RetainedConfigs {
		sums = append(sums, pointer.Checksum)
	}
	return sums
}

// ADR-0033's forged ownership: an object under one of our names with another
// owner is neither used nor changed.
func TestForgedOwnershipIsNeverPromoted(t *testing.T) {
	t.Parallel()
	forge := func(api *server, owners []metav1.OwnerReference) {
		owners[0].Name, owners[0].UID = api.other.Name, types.UID(api.other.UID)
	}
	tests := map[string]func(t *testing.T, api *server) objectKey{
		"a shared file": func(t *testing.T, api *server) objectKey {
			key := sharedMap(t, api)
			edit(api, key, func(o *v1alpha1.HAProxyMapFile) { forge(api, o.OwnerReferences) })
			return key
		},
		"the checkpoint": func(t *testing.T, api *server) objectKey {
			key := checkpointKey(t, api, 0)
			edit(api, key, func(o *v1alpha1.HAProxyCfg) { forge(api, o.OwnerReferences) })
			return key
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			api, p := published(t, &fence{}, "a", "b", "a")
			key := change(t, api)
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.RetainedConfigs = o.Status.RetainedConfigs[1:] })
			was := api.stored(key)
			if err := p.checkpointNow(t, site(t, "a")); !errors.Is(err, errForeign) {
				t.Errorf("publication = %v, want errForeign", err)
			}
			if diff := cmp.Diff(was, api.stored(key)); diff != "" {
				t.Errorf("the foreign object was changed (-was +is):\n%s", diff)
			}
			wantPointers(t, api, "b")
		})
	}
}

// ADR-0033's mismatched content and incomplete publication: whatever the store
// shows other than what was sent keeps a checkpoint out of the list.
func TestWhatDoesNotReadBackIsNeverPromoted(t *testing.T) {
	t.Parallel()
	tests := map[string]func(api *server, r request) bool{
		"a map with other entries": func(api *server, r request) bool {
			if r.Verb != "create" || r.Kind != v1alpha1.KindMapFile {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyMapFile) { o.Spec.Entries = "other backend\n" })
			return true
		},
		"a map that is gone": func(api *server, r request) bool {
			if r.Verb != "create" || r.Kind != v1alpha1.KindMapFile {
				return false
			}
			api.remove(objectKey{r.Kind, r.Name})
			return true
		},
		"another configuration": func(api *server, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Spec.Content = "other" })
			return true
		},
		"no references": func(api *server, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Status.AuxiliaryFiles = nil })
			return true
		},
		"no receipt": func(api *server, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			edit(api, objectKey{r.Kind, r.Name}, func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods = nil })
			return true
		},
		"nothing at all": func(api *server, r request) bool {
			if r.Verb != "status" || !strings.Contains(r.Name, "-retained-") {
				return false
			}
			api.remove(objectKey{r.Kind, r.Name})
			return true
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			api, p := published(t, &fence{}, "a")
			must(t, p.outputNow(t, site(t, "b")))
			var changed atomic.Bool // lists of several kinds are under way at once
			api.hooks(nil, func(r request) error {
				if change(api, r) {
					changed.Store(true)
				}
				return nil
			})
			if err := p.checkpointNow(t, site(t, "b")); !errors.Is(err, errNotVerified) {
				t.Errorf("publication = %v, want errNotVerified", err)
			}
			api.hooks(nil, nil)
			if !changed.Load() {
				t.Fatal("nothing was changed")
			}
			wantPointers(t, api, "a")
			must(t, p.checkpointNow(t, site(t, "b")))
			wantPointers(t, api, "b", "a")
		})
	}
}
