package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
)

var (
	edge  = record.Fleet{Namespace: "web", NamespaceUID: "uid", Template: "edge"}
	start = time.Date(2026, 1, 2, 3, 4, 5, 6007, time.UTC)
)

// step is the time between two entries. It closes a segment after three records.
const step = segmentPeriod / 2

func always(record.Fleet) bool { return true }

// cluster is a log namespace with a clock.
type cluster struct {
	testing.TB
	secrets *fakesecrets.Secrets
	limits  record.Limits
	now     time.Time
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{TB: t, secrets: fakesecrets.New(), limits: record.DefaultLimits(), now: start}
	c.secrets.Now = func() time.Time { return c.now }
	return c
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) names(part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.secrets.Snapshot())), func(name string) bool { return !strings.HasPrefix(name, part) })
}

func (c *cluster) edit(name string, edit func(*corev1.Secret)) {
	secret := c.secrets.Snapshot()[name].DeepCopy()
	edit(secret)
	_, err := c.secrets.Update(c.Context(), secret, metav1.UpdateOptions{})
	c.check(err)
}

func (c *cluster) remove(names ...string) {
	for _, name := range names {
		c.check(c.secrets.Delete(c.Context(), name, metav1.DeleteOptions{}))
	}
}

// onWrite intercepts the requests that write.
func (c *cluster) onWrite(intercept func(verb, name string, apply func() error) error) {
	c.secrets.Intercept = func(verb, name string, apply func() error) error {
		if verb == "get" || verb == "list" {
			return apply()
		}
		return intercept(verb, name, apply)
	}
}

// entries returns one entry for each letter: Deployed with content if it is lowercase, and otherwise Tampered.
func (c *cluster) entries(letters string) []Entry {
	var entries []Entry
	for _, letter := range letters {
		c.now = c.now.Add(step)
		e := Entry{Change: views.Change{Type: views.ChangeTampered, Time: metav1.NewMicroTime(c.now), Summary: string(letter)}}
		if letter >= 'a' {
			e.Change.Type = views.ChangeDeployed
			e.Content = &record.Content{Checksum: c.now.String(), Files: map[string][]byte{"haproxy.cfg": configuration(string(letter))}}
		}
		entries = append(entries, e)
	}
	return entries
}

func configuration(summary string) []byte {
	return fmt.Appendf(nil, "global\n    a line in every version\nbackend %s\n", summary)
}

// replica is a store with the views that it serves and the records that it printed.
type replica struct {
	*Store
	c       *cluster
	served  map[string]*views.ChangeRecord
	printed []*views.ChangeRecord
}

func (c *cluster) newReplica() *replica {
	r := &replica{c: c, served: map[string]*views.ChangeRecord{}}
	r.Store = New(Options{
		Secrets: c.secrets, Limits: c.limits, Now: c.secrets.Now,
		OnSet:    func(v *views.ChangeRecord) { r.served[v.Name] = v },
		OnDelete: func(v *views.ChangeRecord) { delete(r.served, v.Name) },
		OnAppend: func(v *views.ChangeRecord) { r.printed = append(r.printed, v) },
	})
	return r
}

func (c *cluster) start() *replica {
	c.Helper()
	r := c.newReplica()
	c.check(r.Sync(c.Context()))
	return r
}

// appendOrRetry retries after ErrConflict.
func (r *replica) appendOrRetry(ctx context.Context, entries []Entry) error {
	if err := r.Append(ctx, edge, entries...); !errors.Is(err, ErrConflict) {
		return err
	}
	return r.Append(ctx, edge, entries...)
}

func (r *replica) add(letters string) {
	r.c.Helper()
	r.c.check(r.appendOrRetry(r.c.Context(), r.c.entries(letters)))
}

func (r *replica) audit(head record.Head) record.Result {
	return record.Verify(r.Keys(), slices.Collect(maps.Values(r.served)), head)
}

// expect checks that the served log verifies, that its content is right, and that it reads as want. A
// minus sign follows a Deployed record without content.
func (r *replica) expect(want string) {
	r.c.Helper()
	result := r.audit(nil)
	if len(result.Problems)+len(r.Problems()) > 0 {
		r.c.Fatalf("the auditor found %v, and the store %v", result.Problems, r.Problems())
	}
	got := ""
	for _, signed := range result.Records {
		status := signed.Status
		if len(status.Summary) > 1 {
			got += "(" + string(status.Type) + ")"
			continue
		}
		got += status.Summary
		if status.Type != views.ChangeDeployed {
			continue
		}
		raw, err := r.Content(r.c.Context(), signed)
		if errors.Is(err, ErrNoContent) {
			got += "-"
			continue
		}
		r.c.check(err)
		content, err := record.DecodeContent(raw, status.Content.Digest)
		r.c.check(err)
		if !slices.Equal(content.Files["haproxy.cfg"], configuration(status.Summary)) {
			r.c.Errorf("record %s has the content of another", signed.Name)
		}
	}
	if got != want {
		r.c.Fatalf("the log is %q, want %q", got, want)
	}
}
