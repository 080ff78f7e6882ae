package compatibility

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/export"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
)

func publicKeys(t *testing.T, release string) record.Keys {
	t.Helper()
	keys, err := record.ParseKeys(readFile(t, release, "public-key.pem"))
	must(t, err)
	return keys
}

// openLog loads the frozen log as the API server does. The clock stands still, one hour after the log's creation.
func openLog(t *testing.T, release string) (*store.Store, record.Fleet) {
	t.Helper()
	items := decodeLists(t, readFile(t, release, "log.yaml"))
	snapshot := map[string]*corev1.Secret{}
	for _, item := range items {
		secret := &corev1.Secret{}
		must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, secret))
		if item.GetKind() == "PodTemplate" {
			var template corev1.PodTemplate
			must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &template))
			secret.Name = fakesecrets.PodTemplatePrefix + template.Name
			secret.StringData = template.Template.Annotations
		}
		snapshot[secret.Name] = secret
	}

	secrets := fakesecrets.New()
	secrets.Now = func() time.Time { return items[0].GetCreationTimestamp().Add(time.Hour) }
	secrets.Restore(snapshot)
	log := store.New(store.Options{Secrets: secrets, Limits: record.DefaultLimits(), Now: secrets.Now})
	must(t, log.Sync(t.Context()))
	if len(log.Fleets()) != 1 || len(log.Problems()) > 0 {
		t.Fatalf("the log has the fleets %v and the problems %v, want one fleet and no problem", log.Fleets(), log.Problems())
	}
	return log, log.Fleets()[0]
}

// expectAuthentic verifies records, which must include a deployment and a loss of protection.
func expectAuthentic(t *testing.T, keys record.Keys, records []*views.ChangeRecord) record.Head {
	t.Helper()
	result := record.Verify(keys, records, nil)
	types := sets.New[views.ChangeType]()
	for _, r := range result.Records {
		types.Insert(r.Status.Type)
	}
	if len(result.Problems) > 0 || !types.HasAll(views.ChangeDeployed, views.ChangeWeakened) {
		t.Errorf("the records have the problems %v and the types %v, want none, and Deployed and Weakened", result.Problems, sets.List(types))
	}
	return result.Head
}

func TestChangeLog_VerifiesAndContinues(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		keys := publicKeys(t, release)
		log, fleet := openLog(t, release)
		head := expectAuthentic(t, keys, log.Records(fleet))

		backup, err := (&source.Files{Paths: []string{release + "/log.yaml"}}).Read()
		must(t, err)
		if diff := cmp.Diff(head, expectAuthentic(t, keys, backup.Records)); diff != "" {
			t.Errorf("the head that the plugin reads from a backup (-want +got):\n%s", diff)
		}

		// The auditor's key and head must stay valid for the records that the new release adds.
		first := backup.Records[0].Status
		change := views.Change{Type: views.ChangeDeployed, Template: first.Template, Time: metav1.NewMicroTime(first.Time.Add(time.Hour))}
		must(t, log.Append(t.Context(), fleet, store.Entry{Change: change}))
		result := record.Verify(keys, log.Records(fleet), head)
		if len(result.Problems) > 0 || len(result.Records) != len(backup.Records)+1 {
			t.Errorf("after an append to %d records, %d are authentic: %v", len(backup.Records), len(result.Records), result.Problems)
		}
	})
}

func TestChangeLog_KeepsContent(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		log, fleet := openLog(t, release)
		count := 0
		for _, r := range log.Records(fleet) {
			if r.Status.Content == nil {
				continue
			}

			count++
			raw, err := log.Content(t.Context(), r)
			must(t, err)
			content, err := record.DecodeContent(raw, r.Status.Content.Digest)
			must(t, err)
			hasShop := slices.ContainsFunc(content.Routes, func(route contents.Route) bool { return strings.HasPrefix(route.Key, "shop.example") })
			hasConfig := bytes.Contains(content.Files[plan.ConfigPath], []byte("frontend"))
			if !hasShop || !hasConfig || content.Certificates["shop.example"] == "" || len(content.Versions) == 0 {
				t.Errorf("%s lacks a part of its content: files %v, routes %v, certificates %v, versions %v",
					r.Name, slices.Sorted(maps.Keys(content.Files)), content.Routes, content.Certificates, content.Versions)
			}
		}

		if count < 2 {
			t.Errorf("%d records have content, want several", count)
		}
	})
}

func TestExport_VerifiesWithTheAuditorsKey(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		keys := publicKeys(t, release)
		report, err := export.VerifyAttested(&source.Files{Paths: []string{release + "/export.tar.gz"}}, keys)
		must(t, err)
		expectVerified(t, report)

		log, err := changes.OnlyLog(changes.LogsIn(report.Input, fleetName))
		must(t, err)
		expectAuthentic(t, keys, log.Records)
	})
}
