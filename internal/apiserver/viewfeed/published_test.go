package viewfeed

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Set IDs in each format. Readers do not recompute them.
const (
	contentID = "content-sha256:1"
	olderID   = "sha256:1"
	legacyID  = ""
)

// ordinarySet is an ordinary output with one child for each reference list.
type ordinarySet struct {
	cfg                     *v1alpha1.HAProxyCfg
	hosts                   *v1alpha1.HAProxyMapFile
	page                    *v1alpha1.HAProxyGeneralFile
	list                    *v1alpha1.HAProxyCRTListFile
	certificate, ca, sealed *corev1.Secret
}

// newOrdinarySet returns a valid set in the format of setID. hosts is the content of its map.
func newOrdinarySet(f *fixture, setID, hosts string) *ordinarySet {
	s := &ordinarySet{cfg: f.ordinary.DeepCopy()}
	child := func(family checkpoint.Family, file, seal, checksum string) metav1.ObjectMeta {
		m := metav1.ObjectMeta{
			Namespace: namespace, Name: "haproxy-" + path.Base(file), Labels: map[string]string{v1alpha1.LabelRuntimeConfig: s.cfg.Name},
			Annotations: map[string]string{},
		}
		if strings.HasPrefix(setID, "content-") {
			m.Name = checkpoint.OrdinaryChildName(checkpoint.Descriptor{Family: family, Name: file, Path: file, Seal: seal}, checksum, s.cfg.Name, string(s.cfg.UID))
		} else if setID != legacyID {
			m.Annotations[v1alpha1.AnnotationAuxiliarySetID] = setID
		}
		m.UID = types.UID(m.Name)
		return m
	}
	sum := func(content string) string { return checkpoint.FileChecksum([]byte(content)) }
	secret := func(family checkpoint.Family, role, key, file, seal, checksum string) *corev1.Secret {
		m := child(family, file, seal, checksum)
		m.Labels[v1alpha1.LabelType] = role
		m.Annotations[v1alpha1.AnnotationAuxiliaryPath] = file
		m.Annotations[v1alpha1.AnnotationChecksum] = checksum
		return &corev1.Secret{ObjectMeta: m, Data: map[string][]byte{key: []byte(keyBytes), v1alpha1.SecretKeyPath: []byte(file)}}
	}
	const page, list = "HTTP/1.0 503\r\n\r\n", "ssl/web.pem\n"
	s.hosts = &v1alpha1.HAProxyMapFile{
		ObjectMeta: child(checkpoint.Map, "hosts.map", "", sum(hosts)),
		Spec:       v1alpha1.HAProxyMapFileSpec{Path: "hosts.map", Entries: hosts, Checksum: sum(hosts)},
	}
	s.page = &v1alpha1.HAProxyGeneralFile{
		ObjectMeta: child(checkpoint.General, "files/503.http", "", sum(page)),
		Spec:       v1alpha1.HAProxyGeneralFileSpec{FileName: "503.http", Path: "files/503.http", Content: page, Checksum: sum(page)},
	}
	s.list = &v1alpha1.HAProxyCRTListFile{
		ObjectMeta: child(checkpoint.CRTList, "ssl/list.txt", "", sum(list)),
		Spec:       v1alpha1.HAProxyCRTListFileSpec{Path: "ssl/list.txt", Entries: list, Checksum: sum(list)},
	}
	s.certificate = secret(checkpoint.Certificate, v1alpha1.SecretTypeCertificate, v1alpha1.SecretKeyCertificate, "ssl/web.pem", "", sum(keyBytes))
	s.ca = secret(checkpoint.CA, v1alpha1.SecretTypeCA, v1alpha1.SecretKeyCA, "ssl/ca.pem", "", sum(keyBytes))
	s.sealed = secret(checkpoint.SecretFile, v1alpha1.SecretTypeFile, v1alpha1.SecretKeyFile, "secrets/token", "5ea1", "hmac-sha256:5ea1")
	refs := func(o object) []v1alpha1.FileReference {
		return []v1alpha1.FileReference{{Kind: kindOf(o), Name: o.GetName(), Namespace: namespace}}
	}
	s.cfg.Annotations = map[string]string{v1alpha1.AnnotationAuxiliarySetID: setID}
	s.cfg.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{
		SetID: setID, MapFiles: refs(s.hosts), GeneralFiles: refs(s.page), CRTListFiles: refs(s.list),
		SSLCertificates: refs(s.certificate), SSLCaFiles: refs(s.ca), SecretFiles: refs(s.sealed),
	}
	return s
}

func (s *ordinarySet) refs() *v1alpha1.AuxiliaryFileReferences { return s.cfg.Status.AuxiliaryFiles }

// all returns the objects in the order of a publication.
func (s *ordinarySet) all() []object {
	return []object{s.hosts, s.page, s.list, s.certificate, s.ca, s.sealed, s.cfg}
}

// publish stores a valid set and returns it.
func (p *pipeline) publish(setID, hosts string) *ordinarySet {
	s := newOrdinarySet(p.fixture, setID, hosts)
	for _, o := range s.all() {
		p.put(o)
	}
	return s
}

// expectPublished checks the status and reason of the Published condition, and the set ID in
// status.published, which is "none" if that field is absent. Text after a colon in want is a part of the message.
func (p *pipeline) expectPublished(want, wantSetID string) {
	p.Helper()
	status := p.intent().Status
	setID := "none"
	if status.Published != nil {
		setID = status.Published.SetID
	}
	c := inventory.FindCondition(status.Conditions, views.ConditionPublished)
	wantReason, detail, _ := strings.Cut(want, ": ")
	if got := fmt.Sprintf("%s %s", c.Status, c.Reason); got != wantReason || !strings.Contains(c.Message, detail) || setID != wantSetID {
		p.Errorf("Published = %s (%s) with set %q, want %s with set %q", got, c.Message, setID, want, wantSetID)
	}
}

const publishedTrue = "True Verified"

// publishedCase modifies a valid set before it is stored.
type publishedCase struct {
	name, setID string
	change      func(s *ordinarySet)
	want        string
}

// runPublishedCases also checks that no result costs a live read or affects Recoverable.
func runPublishedCases(t *testing.T, tests []publishedCase) {
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				gets := p.cluster.gets
				s := newOrdinarySet(p.fixture, tc.setID, "a web\n")
				tc.change(s)
				for _, o := range s.all() {
					p.put(o)
				}
				advance(maxStreamLag)
				shown := "none"
				if tc.want == publishedTrue {
					shown = tc.setID
				}
				p.expectPublished(tc.want, shown)
				p.expectIntent("True")
				if p.cluster.gets != gets {
					p.Errorf("got %d live reads, want none", p.cluster.gets-gets)
				}
			})
		})
	}
}

func TestPublished_VerifiesEveryChild(t *testing.T) {
	runPublishedCases(t, []publishedCase{
		{"valid", contentID, func(*ordinarySet) {}, publishedTrue},
		{"no files", contentID, func(s *ordinarySet) { *s.refs() = v1alpha1.AuxiliaryFileReferences{SetID: contentID} }, publishedTrue},
		{"publication suffix", contentID, func(s *ordinarySet) { s.hosts.Name += "-x"; s.refs().MapFiles[0].Name += "-x" }, publishedTrue},
		{"longer digest", contentID, func(s *ordinarySet) { s.hosts.Name += "0"; s.refs().MapFiles[0].Name += "0" }, "False ContentModified: digest in metadata.name"},
		{"map modified", contentID, func(s *ordinarySet) { s.hosts.Spec.Entries = "x" }, "False ContentModified: checksum: expected"},
		{"general file modified", contentID, func(s *ordinarySet) { s.page.Spec.Content = "x" }, "False ContentModified: checksum: expected"},
		{"crt-list modified", contentID, func(s *ordinarySet) { s.list.Spec.Entries = "x" }, "False ContentModified: checksum: expected"},
		{"content and checksum modified", contentID, func(s *ordinarySet) {
			s.hosts.Spec.Entries = "x"
			s.hosts.Spec.Checksum = checkpoint.FileChecksum([]byte("x"))
		}, "False ContentModified: digest in metadata.name"},
		{"directory modified", contentID, func(s *ordinarySet) { s.hosts.Spec.Path = "other/hosts.map" }, "False ContentModified: digest in metadata.name"},
		{"CA role modified", contentID, func(s *ordinarySet) { s.page.Spec.CAFile = true }, "False ContentModified: digest in metadata.name"},
		{"label removed", contentID, func(s *ordinarySet) { s.hosts.Labels = nil }, "False MetadataModified: label runtime-config"},
		{"terminating", contentID, func(s *ordinarySet) { s.hosts.DeletionTimestamp = new(metav1.Unix(1, 0)) }, "False Terminating"},
		{"future format", "content-sha512:1", func(*ordinarySet) {}, "Unknown UnsupportedFormat: setID: expected prefix"},
		{"future list", contentID, func(s *ordinarySet) { s.refs().Unsupported = []string{"luaFiles"} }, "Unknown UnsupportedFormat: unknown list"},
		{"too many files", contentID, func(s *ordinarySet) {
			s.refs().MapFiles = make([]v1alpha1.FileReference, checkpoint.MaxFiles)
		}, "False TooLarge: references"},
	})
}

func TestPublished_DecompressesBeforeHashing(t *testing.T) {
	long := strings.Repeat("a web\n", 100)
	text, compressed := checkpoint.EncodeContent([]byte(long), 1)
	withFeed(t, nil, func(p *pipeline) {
		s := p.publish(contentID, long)
		s.hosts.Spec.Entries = text
		s.hosts.Spec.Compressed = compressed
		p.put(s.hosts)
		p.expectPublished(publishedTrue, contentID)
		s.hosts.Spec.Compressed = false
		p.put(s.hosts)
		p.expectPublished("False ContentModified: checksum: expected", contentID)
	})
}

func TestPublished_RejectsMissingMalformedAndAliasedChildren(t *testing.T) {
	var tests []publishedCase
	for _, id := range []string{contentID, olderID, legacyID} {
		for _, tc := range []publishedCase{
			{"map missing", id, func(s *ordinarySet) { s.hosts.Name = "other" }, "False ObjectMissing: does not exist"},
			{"Secret missing", id, func(s *ordinarySet) { s.ca.Name = "other" }, "False ObjectMissing: does not exist"},
			{"two missing", id, func(s *ordinarySet) {
				s.hosts.Name = "other"
				s.ca.Name = "other"
			}, "False ObjectMissing: does not exist"},
			{"invalid compression", id, func(s *ordinarySet) { s.list.Spec.Compressed = true }, "False ContentModified: content: "},
			{"empty with content", id, func(s *ordinarySet) { s.page.Spec.Empty = true }, "False ContentModified: spec.empty"},
			{"certificate as CA", id, func(s *ordinarySet) { s.refs().SSLCaFiles = s.refs().SSLCertificates }, "False ContentModified: referenced twice"},
			{"wrong kind", id, func(s *ordinarySet) { s.refs().MapFiles[0].Kind = v1alpha1.KindSecret }, "False ContentModified: the reference must name"},
			{"other namespace", id, func(s *ordinarySet) { s.refs().MapFiles[0].Namespace = "other" }, "False ContentModified: the reference must name"},
			{"implicit namespace", id, func(s *ordinarySet) { s.refs().MapFiles[0].Namespace = "" }, publishedTrue},
		} {
			tc.name = checkpoint.FormatOf(id).String() + "/" + tc.name
			tests = append(tests, tc)
		}
	}
	runPublishedCases(t, tests)
}

func TestPublished_BindsSecretsByMetadataOnly(t *testing.T) {
	runPublishedCases(t, []publishedCase{
		{"data removed", contentID, func(s *ordinarySet) {
			s.certificate.Data = nil
			s.ca.Data = nil
			s.sealed.Data = nil
		}, publishedTrue},
		{"data of another role", contentID, func(s *ordinarySet) {
			s.certificate.Data = s.sealed.Data
			s.sealed.Data = s.ca.Data
		}, publishedTrue},
		{"checksum modified", contentID, func(s *ordinarySet) { s.certificate.Annotations[v1alpha1.AnnotationChecksum] += "0" }, "False ContentModified: digest in metadata.name"},
		{"seal modified", contentID, func(s *ordinarySet) { s.sealed.Annotations[v1alpha1.AnnotationChecksum] += "0" }, "False ContentModified: digest in metadata.name"},
		{"path modified", contentID, func(s *ordinarySet) { s.ca.Annotations[v1alpha1.AnnotationAuxiliaryPath] = "x" }, "False ContentModified: digest in metadata.name"},
		{"role modified", contentID, func(s *ordinarySet) { s.ca.Labels[v1alpha1.LabelType] = v1alpha1.SecretTypeCertificate }, "False ContentModified: labeled as family"},
		{"lists swapped", contentID, func(s *ordinarySet) {
			s.refs().SSLCaFiles, s.refs().SSLCertificates = s.refs().SSLCertificates, s.refs().SSLCaFiles
		}, "False ContentModified: labeled as family"},
		{"not watched", contentID, func(s *ordinarySet) { s.ca.Labels = nil }, "False ObjectMissing: does not exist"},
	})
}

func TestPublished_OlderFormatsKeepTheirChecks(t *testing.T) {
	annotate := func(setID string, objects ...object) {
		for _, o := range objects {
			o.GetAnnotations()[v1alpha1.AnnotationAuxiliarySetID] = setID
		}
	}
	runPublishedCases(t, []publishedCase{
		{"set ID", olderID, func(*ordinarySet) {}, publishedTrue},
		{"set ID does not cover content", olderID, func(s *ordinarySet) { s.hosts.Spec.Entries = "x" }, publishedTrue},
		{"map of another set", olderID, func(s *ordinarySet) { annotate("sha256:2", s.hosts) }, "False ContentModified: auxiliary-set-id"},
		{"Secret of no set", olderID, func(s *ordinarySet) { annotate("", s.ca) }, "False ContentModified: auxiliary-set-id"},
		{"all of another set", olderID, func(s *ordinarySet) { annotate("sha256:2", s.all()[:6]...) }, "False ContentModified: auxiliary-set-id"},
		{"updated in place before the commit", olderID, func(s *ordinarySet) { annotate("sha256:2", s.cfg, s.hosts) }, "Unknown Uncommitted"},
		{"legacy", legacyID, func(*ordinarySet) {}, publishedTrue},
		{"legacy with one set", legacyID, func(s *ordinarySet) { annotate("sha256:2", s.all()[:6]...) }, publishedTrue},
		{"legacy with two sets", legacyID, func(s *ordinarySet) { annotate("sha256:2", s.page) }, "False ContentModified: auxiliary-set-id"},
	})
}

func TestPublished_KeepsPreviousSetWhileReplacementIsIncomplete(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.expectPublished("Unknown Uncommitted", "none")
		p.publish(contentID, "a web\n")
		want := &views.PublishedSet{Name: p.fixture.ordinary.Name, SetID: contentID, Format: "ContentAddressed", Files: 6}
		if diff := cmp.Diff(want, p.intent().Status.Published); diff != "" {
			t.Errorf("status.published (-want +got):\n%s", diff)
		}
		next := newOrdinarySet(p.fixture, contentID+"2", "b web\n")
		p.put(next.cfg)
		p.expectPublished("Unknown Verifying", contentID)
		advance(maxStreamLag)
		p.expectPublished("False ObjectMissing: does not exist", contentID)
		p.put(altered(next.hosts, func(o *v1alpha1.HAProxyMapFile) { o.Spec.Entries = "x" }))
		p.expectPublished("False ContentModified: checksum: expected", contentID)
		p.put(next.hosts)
		p.expectPublished(publishedTrue, contentID+"2")

		// The same file gets a new wait when it disappears again.
		p.remove(next.hosts)
		p.expectPublished("Unknown Verifying", contentID+"2")
		p.put(p.fixture.ordinary)
		p.expectPublished("False ObjectMissing: no longer present", contentID+"2")
		p.remove(p.fixture.ordinary)
		p.expectPublished("False ObjectMissing: current HAProxyCfg", contentID+"2")
	})
}

func TestPublished_RejectsDowngrade(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.publish(legacyID, "a web\n")
		p.expectPublished(publishedTrue, legacyID)
		p.publish(olderID, "a web\n")
		p.expectPublished(publishedTrue, olderID)
		p.publish(legacyID, "a web\n")
		p.expectPublished("False FormatDowngraded", olderID)

		// A set that was never complete does not raise the format.
		p.put(newOrdinarySet(p.fixture, contentID, "a web\n").cfg)
		p.publish(olderID, "a web\n")
		p.expectPublished(publishedTrue, olderID)

		p.publish(contentID, "a web\n")
		for _, id := range []string{olderID, legacyID} {
			p.remove(p.fixture.ordinary)
			p.publish(id, "b web\n")
			p.expectPublished("False FormatDowngraded", contentID)
			p.expectIntent("True")
		}
		p.publish(contentID+"2", "b web\n")
		p.expectPublished(publishedTrue, contentID+"2")
	})
}

func TestPublished_RecreatedTemplateHasNoHistory(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.publish(contentID, "a web\n")
		p.put(altered(p.fixture.template, func(o *unstructured.Unstructured) { o.SetUID("other") }))
		p.expectPublished("Unknown ObjectMissing: current HAProxyCfg", "none")
	})
}

// Streams are not ordered relative to each other. No order of the events of a publication may turn
// the condition False, even if the timer of one file fires while the next file is awaited.
func TestPublished_StreamLagIsNotDamage(t *testing.T) {
	for _, order := range []string{"new commit delete", "commit new delete", "commit delete new", "new delete commit", "delete commit new"} {
		t.Run(order, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				old := p.publish(contentID, "a web\n")
				gets := p.cluster.gets
				for i := range 4 {
					next := newOrdinarySet(p.fixture, fmt.Sprint(contentID, i), fmt.Sprint("a web", i))
					events := map[string]func(){
						"new": func() { p.put(next.hosts) }, "commit": func() { p.put(next.cfg) }, "delete": func() { p.remove(old.hosts) },
					}
					for event := range strings.FieldsSeq(order) {
						advance(maxStreamLag * 3 / 10)
						if c := inventory.FindCondition(p.intent().Status.Conditions, views.ConditionPublished); c.Status == metav1.ConditionFalse {
							t.Fatalf("Published is False before event %q: %s", event, c.Message)
						}
						events[event]()
					}
					p.expectPublished(publishedTrue, next.refs().SetID)
					old = next
				}
				if p.cluster.gets != gets {
					t.Errorf("got %d live reads, want none", p.cluster.gets-gets)
				}
			})
		})
	}
}

func TestPublished_WaitsForFailingStream(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.publish(contentID, "a web\n")
		p.cluster.setError(v1alpha1.KindMapFile, apierrors.NewInternalError(context.Canceled))
		advance(time.Minute)
		p.publish(contentID+"2", "b web\n")
		advance(3 * maxStreamLag)
		p.expectPublished("Unknown Verifying", contentID)
		p.cluster.setError(v1alpha1.KindMapFile, nil)
		advance(2 * time.Minute)
		p.expectPublished(publishedTrue, contentID+"2")
	})
}

func TestPublished_WithoutSecretsIsUnknown(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		config.WithoutSecrets = true
		c.put(f.template)
	}, func(p *pipeline) {
		s := p.publish(contentID, "a web\n")
		advance(2 * maxStreamLag)
		p.expectPublished("Unknown NotPermitted", "none")
		s.hosts.Spec.Entries = "x"
		p.put(s.hosts)
		p.expectPublished("False ContentModified: checksum: expected", "none")
	})
}

// The configuration changes with every endpoint. That must not send events to watchers of intents.
func TestPublished_ConfigurationChangeKeepsView(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		s := p.publish(contentID, "a web\n")
		before := p.intent().ResourceVersion
		s.cfg.Spec.Content = "global\n"
		s.cfg.Spec.Checksum = "other"
		s.cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID] = contentID + "2" // not committed yet
		p.put(s.cfg)
		if after := p.intent().ResourceVersion; after != before {
			t.Errorf("resourceVersion changed from %s to %s", before, after)
		}
	})
}
