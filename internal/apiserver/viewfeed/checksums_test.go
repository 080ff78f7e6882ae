package viewfeed

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// reads counts the requests for file content, and the objects that the lists returned.
type reads struct{ Gets, Pages, Items int }

// expectReads compares the requests since the last call.
func (p *pipeline) expectReads(want reads) {
	p.Helper()
	c := p.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if diff := cmp.Diff(want, reads{c.gets, c.pages, c.items}); diff != "" {
		p.Errorf("reads (-want +got):\n%s", diff)
	}
	c.gets = 0
	c.pages = 0
	c.items = 0
}

func (p *pipeline) expectVerified(want int) {
	p.Helper()
	if got := testutil.ToFloat64(p.feed.config.Metrics.Checkpoints.WithLabelValues("Verified")); got != float64(want) {
		p.Errorf("%v checkpoints are verified, want %d", got, want)
	}
}

// newFleet returns a fixture with additional certificates, and the Secrets that store them.
func newFleet(t *testing.T, marker string, certificates int) (*fixture, []*corev1.Secret) {
	t.Helper()
	artifacts := fixtureArtifacts()
	for i := range certificates {
		name := fmt.Sprintf("web%04d.pem", i)
		artifacts = append(artifacts, checkpoint.Artifact{
			Descriptor: checkpoint.Descriptor{Family: checkpoint.Certificate, Name: name, Path: "ssl/" + name, RuntimePath: "ssl/" + name},
			Content:    []byte(keyBytes + name),
		})
	}
	f := fixtureWith(t, marker, artifacts)
	var secrets []*corev1.Secret
	for _, a := range artifacts[3:] {
		secret := f.certificate.DeepCopy()
		sum := checkpoint.FileChecksum(a.Content)
		secret.Name = checkpoint.SharedChildName(a.Descriptor, sum, templateName, templateUID)
		secret.Data = map[string][]byte{v1alpha1.SecretKeyCertificate: a.Content, v1alpha1.SecretKeyPath: []byte(a.Path)}
		secret.Annotations[v1alpha1.AnnotationChecksum] = sum
		secret.Annotations[v1alpha1.AnnotationAuxiliaryPath] = a.Path
		secrets = append(secrets, secret)
		references := f.checkpoint.Status.AuxiliaryFiles
		references.SSLCertificates = append(references.SSLCertificates, v1alpha1.FileReference{Kind: v1alpha1.KindSecret, Name: secret.Name, Namespace: namespace})
	}
	return f, secrets
}

// storeFleet returns a prepare function for withFeed that stores a fleet instead of the fixture.
func storeFleet(fleet *fixture, secrets []*corev1.Secret, beforePage func(*fakeCluster) error) func(*fakeCluster, *fixture, *Config) {
	return func(c *fakeCluster, f *fixture, _ *Config) {
		*f = *fleet
		c.putAll(f.all())
		for _, secret := range secrets {
			c.put(secret)
		}
		if beforePage != nil {
			c.beforePage = func() error { return beforePage(c) }
		}
	}
}

// distinctFixture returns a checkpoint that shares no file with others. Its general file has at
// least pageBytes.
func distinctFixture(t *testing.T, number, pageBytes int) *fixture {
	t.Helper()
	artifacts := fixtureArtifacts()
	for i := range artifacts {
		artifacts[i].Content = fmt.Appendf(artifacts[i].Content, "# %d\n", number)
	}
	artifacts[1].Content = append(artifacts[1].Content, strings.Repeat("x", pageBytes)...)
	return fixtureWith(t, fmt.Sprint(number), artifacts)
}

// stored returns the checkpoint and its files, the files first.
func (f *fixture) stored() []object { return []object{f.hosts, f.page, f.certificate, f.checkpoint} }

func storeAll(fixtures []*fixture) func(*fakeCluster, *fixture, *Config) {
	return func(c *fakeCluster, f *fixture, _ *Config) {
		c.put(f.template)
		for _, each := range fixtures {
			c.putAll(each.stored())
		}
	}
}

func TestChecksums_ListsTheCertificatesOfANewCheckpoint(t *testing.T) {
	const certificates = 1200
	fleet, secrets := newFleet(t, "one", certificates)
	next, _ := newFleet(t, "another endpoint", certificates)
	ordinary := secrets[0].DeepCopy()
	ordinary.Name = "a-file-of-the-ordinary-output"
	delete(ordinary.Labels, v1alpha1.LabelRetainedFor)
	withFeed(t, storeFleet(fleet, append(secrets, ordinary), nil), func(p *pipeline) {
		want := reads{Gets: 2, Pages: 3, Items: certificates + 1} // the map and the general file are fetched
		p.expect(recoverableStatus)
		p.expectReads(want)
		p.put(next.checkpoint)
		p.expectVerified(2)
		p.expectReads(want)
		p.put(secrets[0]) // a new resource version with the same content
		p.expectVerified(2)
		p.expectReads(reads{})
	})
}

func TestChecksums_ListsEachKindOnceAfterAStart(t *testing.T) {
	const count = 200
	var fixtures []*fixture
	for i := range count {
		fixtures = append(fixtures, distinctFixture(t, i, 0))
	}
	added := distinctFixture(t, count, 0)
	withFeed(t, storeAll(fixtures), func(p *pipeline) {
		p.expectVerified(count)
		p.expectReads(reads{Pages: 3, Items: 3 * count})
		for _, obj := range added.stored() {
			p.put(obj)
		}
		p.expectVerified(count + 1)
		p.expectReads(reads{Gets: 3})
	})
}

func TestChecksums_SplitsLargeFilesIntoBatches(t *testing.T) {
	const count, size = 30, 1 << 20
	var fixtures []*fixture
	for i := range count {
		fixtures = append(fixtures, distinctFixture(t, i, size))
	}
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		storeAll(fixtures)(c, f, config)
		c.hold = make(chan struct{})
	}, func(p *pipeline) {
		// The first batch is listed. The second one is small, and waits for its GET requests.
		p.expectVerified(maxBatchBytes/size - 1)
		close(p.cluster.hold)
		synctest.Wait()
		p.expectVerified(count)
	})
}

func TestBatchReader_HoldsNoMoreThanItsLimit(t *testing.T) {
	r := &batchReader{held: map[inventory.File]storedText{}}
	text := strings.Repeat("x", 1<<20)
	for i := range 100 {
		r.hold(inventory.File{Name: fmt.Sprint(i)}, storedText{text: text})
	}
	if got := len(r.held) * len(text); got != maxBatchBytes {
		t.Errorf("the reader holds %d bytes, want %d", got, maxBatchBytes)
	}
}

func TestPageLimit(t *testing.T) {
	small := slices.Repeat([]int{1 << 10}, 5000)
	for _, tc := range []struct {
		name  string
		sizes []int
		want  int
	}{
		{"small objects", small, maxPageItems},
		{"one large object", append(slices.Clone(small), 1<<20), maxPageItems},
		{"many large objects", append(slices.Repeat([]int{1 << 20}, 10), small...), 4},
		{"an object larger than a page", []int{2 * maxPageBytes}, 1},
	} {
		if got := pageLimit(tc.sizes); got != tc.want {
			t.Errorf("%s: pageLimit = %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestChecksums_FetchesFilesIfTheListFails(t *testing.T) {
	fleet, secrets := newFleet(t, "one", 20)
	withFeed(t, storeFleet(fleet, secrets, func(*fakeCluster) error { return errors.New("the continue token expired") }), func(p *pipeline) {
		p.expect(recoverableStatus)
		p.expectReads(reads{Gets: 23})
	})
}

func TestChecksums_FetchesFilesIfTheListHangs(t *testing.T) {
	fleet, secrets := newFleet(t, "one", 20)
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		storeFleet(fleet, secrets, nil)(c, f, config)
		c.hangPages = true
	}, func(p *pipeline) {
		advance(listTimeout)
		p.expect(recoverableStatus)
	})
}

func TestChecksums_FailedBatchDoesNotFinishInitialVerification(t *testing.T) {
	withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
		storeAll([]*fixture{distinctFixture(t, 1, 0), distinctFixture(t, 2, 0)})(c, f, config)
		c.hold = make(chan struct{})
	}, func(p *pipeline) {
		for _, attempt := range []string{"batch", "retry"} {
			advance(readTimeout + time.Second)
			if err := p.feed.CheckVerified(namespace); (err == nil) != (attempt == "retry") {
				t.Errorf("CheckVerified = %v after the %s timed out", err, attempt)
			}
		}
	})
}

// The replacement has the same name, labels and checksum annotation.
func TestChecksums_RejectsSecretThatIsReplacedWithoutAnEvent(t *testing.T) {
	fleet, secrets := newFleet(t, "one", 20)
	replaced := secrets[3].DeepCopy()
	replaced.UID = "replaced"
	replaced.Data[v1alpha1.SecretKeyCertificate] = []byte("another key")
	var once sync.Once
	withFeed(t, storeFleet(fleet, secrets, func(c *fakeCluster) error {
		once.Do(func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.objects[v1alpha1.KindSecret][keyOf(replaced)] = replaced
		})
		return nil
	}), func(p *pipeline) {
		p.expect(viewStatus{"Unknown", "Verifying", "Unknown", "Verifying"})
		p.cluster.mu.Lock()
		p.cluster.objects[v1alpha1.KindSecret][keyOf(replaced)] = secrets[3]
		p.cluster.mu.Unlock()
		advance(retryMax)
		p.expect(recoverableStatus)
		p.put(replaced)
		p.expect(damaged("ContentModified"))
	})
}

func TestChecksums_NoNamespaceWaitsForAnother(t *testing.T) {
	var slow []*fixture
	for i := range 2 * liveReadWorkers {
		slow = append(slow, distinctFixture(t, i, 0))
	}
	withFeed(t, func(c *fakeCluster, f *fixture, _ *Config) {
		for _, each := range slow {
			for _, obj := range each.stored() {
				obj.SetNamespace("slow")
				c.put(obj)
			}
			refs := each.checkpoint.Status.AuxiliaryFiles
			refs.MapFiles[0].Namespace = "slow"
			refs.GeneralFiles[0].Namespace = "slow"
			refs.SSLCertificates[0].Namespace = "slow"
			c.put(each.checkpoint)
		}
		c.putAll(f.all())
		c.hold = make(chan struct{})
		c.holdIn = "slow"
	}, func(p *pipeline) {
		p.expect(recoverableStatus)
		for asked, verified := range map[string]bool{namespace: true, "empty": true, "slow": false, "": false} {
			if err := p.feed.CheckVerified(asked); (err == nil) != verified {
				t.Errorf("CheckVerified(%q) = %v, want success: %t", asked, err, verified)
			}
		}
	})
}

func TestTaskQueue_NamespacesTakeTurns(t *testing.T) {
	queue := newTaskQueue()
	defer queue.ShutDown()
	for _, name := range strings.Fields("a1 a2 a3 b1 c1 b2") {
		queue.Add(checksumTask(name[:1], name))
	}
	var got []string
	for queue.Len() > 0 {
		next, _ := queue.Get()
		got = append(got, next.Name)
	}
	if diff := cmp.Diff(strings.Fields("a1 b1 c1 a2 b2 a3"), got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}
