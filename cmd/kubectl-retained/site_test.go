package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// siteFleet is a fleet whose checkpoints lead ledger.test to the Service shop/ledger, and blog.test to blog/web.
type siteFleet struct {
	*onCall
	log    *fakeLog
	routes views.ServedRouteList
	// hangs means that requests for the change log get no response.
	hangs bool
}

func newSiteFleet(t *testing.T) *siteFleet {
	mapsWith := func(more string) []checkpoint.Artifact {
		return []checkpoint.Artifact{
			clitest.Artifact(checkpoint.Map, "maps/prefix.map", "ledger.test/ app|shop|ledger|ledger\nblog.test/ app|blog|blog|web\n"+more),
			clitest.Artifact(checkpoint.Map, "maps/exact.map", ""),
			clitest.Artifact(checkpoint.Map, rows.SettingsMap, ""),
			clitest.Artifact(checkpoint.Map, rows.SourcesMap, ""),
		}
	}

	f := &siteFleet{onCall: newOnCall(t), log: newFakeLog(t)}
	f.Fixture = clitest.WithFiles(t, mapsWith(""), mapsWith("new.test/ app|new|new|web\n"))
	f.Predecessor.CreationTimestamp = metav1.NewTime(minute(100))
	f.addView("shop/ledger", "ledger", "ledger.test")
	f.addView("blog/blog", "web", "blog.test")

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch resource := path.Base(r.URL.Path); {
		case resource == "servedroutes":
			_ = json.NewEncoder(w).Encode(f.routes)
		case resource == "changerecords" && f.hangs:
			<-r.Context().Done()
		default:
			f.log.serve(w, r, f.onCall)
		}
	}))
	t.Cleanup(server.Close)
	f.url = server.URL
	f.log.url = server.URL
	return f
}

// addView adds the view of NAMESPACE/NAME. It has no paths if service is empty.
func (f *siteFleet) addView(id, service, host string) *views.RouteFleet {
	var v views.ServedRoute
	v.Namespace, v.Name, _ = strings.Cut(id, "/")
	v.Status.Hosts = []string{host}
	v.Status.Fleets = []views.RouteFleet{{Namespace: "edge", Name: "web"}}
	if service != "" {
		v.Status.Fleets[0].Routes = []views.RoutePath{{Host: host, Path: "/", Action: views.ActionForward, Service: service + ":80"}}
	}

	f.routes.Items = append(f.routes.Items, v)
	return &v.Status.Fleets[0]
}

// record adds a deployment. A cause has the form "KIND NAMESPACE/NAME AUTHOR".
func (f *siteFleet) record(at int, summary string, diff views.RoutingDiff, causes ...string) {
	reported := &views.ReportedChange{Time: metav1.NewTime(minute(at)), Diff: &diff}
	for _, cause := range causes {
		words := strings.Fields(cause)
		namespace, name, _ := strings.Cut(words[1], "/")
		reported.Causes = append(reported.Causes, views.ChangedObject{Kind: words[0], Namespace: namespace, Name: name, FieldManager: words[2]})
	}

	f.log.append(at, views.Change{Type: views.ChangeDeployed, Summary: summary, Reported: reported})
}

func hosts(names ...string) views.RoutingDiff { return views.RoutingDiff{Hosts: names} }

func TestRoutes_FindsSiteByHost(t *testing.T) {
	f := newSiteFleet(t)
	f.addView("shop/httproute:detached", "", "cart.test").Problems = []views.RouteProblem{{Reason: "NotAttached", Message: "not admitted", Fix: "ask"}}
	f.addView("shop/empty", "empty", "empty.test").Problems = []views.RouteProblem{{Reason: "NoEndpoints", Message: "none is ready"}}
	f.addView("shop/wild", "wild", "*.shop.test")
	f.addView("shop/named.like.host", "web", "other.test")

	const history = "kubectl retained history -n edge --site "
	f.expect("routes https://ledger.test/pay", "ledger.test/ -> Service ledger:80", "!endpoints", history+"ledger.test", "!blog")
	f.expect("routes cart.test", "httproute:detached", "NotAttached: not admitted; ask", "!UNKNOWN", "!endpoints")
	f.expect("routes empty.test", "NoEndpoints: none is ready")
	f.expect("routes a.shop.test", "*.shop.test/ -> Service wild:80")
	f.expect("routes named.like.host", "other.test", "!None of")
	f.expect("routes shop/ledger", "ledger.test", "!blog")
	f.log.expect("routes gone.test", 2, "None of the 6 Ingresses and routes in or served from namespace edge has the name or host gone.test")
	f.expect("routes gone.test", history+"gone.test", "!UNKNOWN")

	f.addView("shop/httproute:vault", "vault", "vault.test").Routes[0].BackendVerified = true
	f.expect("routes vault.test", "vault.test/ -> Service vault:80, TLS by BackendTLSPolicy", "!verified")
	f.expect("routes ledger.test", "!BackendTLSPolicy")

	f.addView("edge/errors", "errors", "*")
	f.expect("routes ledger.test", "!errors")
	f.expect("routes gone.test", "None of", "*/ -> Service errors:80", history+"gone.test")
}

func TestHistory_OfSite(t *testing.T) {
	const shown, counted, omitted = "shown", "counted", "omitted"
	many := views.RoutingDiff{Hosts: []string{"a.test"}, HasMoreHosts: true}
	withoutHosts := views.RoutingDiff{Routes: views.ChangeCounts{Changed: 1}, BackendNames: []string{"shop_ledger_80"}}
	renewal := views.RoutingDiff{Hosts: []string{"a.test"}, Certificates: []string{"a.test"}}
	for _, tc := range []struct {
		name, site string
		diff       views.RoutingDiff
		cause      string
		want       string
	}{
		{"its host", "ledger.test", hosts("ledger.test"), "Secret other/tls x", shown},
		{"its host, by name", "shop/ledger", hosts("ledger.test"), "Secret other/tls x", shown},
		{"its wildcard", "ledger.test", hosts("*.test"), "Secret other/tls x", shown},
		{"host of a deleted Ingress", "gone.test", hosts("gone.test"), "Ingress shop/gone x", shown},
		{"name of a deleted Ingress", "shop/gone", hosts("gone.test"), "Ingress shop/gone x", shown},
		{"name of a ListenerSet", "shop/listenerset:own", hosts("a.test"), "ListenerSet shop/own x", shown},
		{"its Ingress among many", "ledger.test", many, "Ingress shop/ledger x", shown},
		{"its Ingress in a record without hosts", "ledger.test", withoutHosts, "Ingress shop/ledger x", shown},
		{"its Service", "ledger.test", hosts(), "Service shop/ledger x", shown},
		{"the template", "ledger.test", hosts(), "HAProxyTemplateConfig edge/web x", shown},
		{"a Gateway with many hosts", "ledger.test", many, "Gateway edge/public x", shown},
		{"a Secret of its namespace with many hosts", "ledger.test", many, "Secret shop/tls x", shown},
		{"all hosts, without a route of its own", "gone.test", hosts("*"), "Ingress edge/errors x", shown},
		{"all hosts", "ledger.test", hosts("*"), "Ingress edge/errors x", omitted},
		{"another Ingress with many hosts", "ledger.test", many, "Ingress blog/blog x", counted},
		{"a password in its namespace", "ledger.test", hosts(), "Secret shop/users x", counted},
		{"a neighbor's certificate", "ledger.test", renewal, "Secret shop/tls x", omitted},
		{"another host of a Gateway", "ledger.test", hosts("a.test"), "Gateway edge/public x", omitted},
		{"another Service", "ledger.test", hosts("blog.test"), "Service blog/ledger x", omitted},
		{"an Ingress that is named like the host", "ledger.test", hosts("a.test"), "Ingress evil/ledger.test x", omitted},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newSiteFleet(t)
			f.record(60, "the change", tc.diff, tc.cause)

			command := "history --since 2025-03-01T13:00:00Z --site " + tc.site
			switch tc.want {
			case shown:
				f.expect(command, "the change", "!may concern")
			case counted:
				f.expect(command, "!the change", "may concern the site: 1")
			default:
				if out := f.log.expect(command, 0, "No change records were found for "+tc.site); out != "" {
					t.Errorf("got the output %q, want none", out)
				}
				f.expect(command, "!may concern")
			}
		})
	}
}

func TestHistory_OfSiteNamesNextCommand(t *testing.T) {
	f := newSiteFleet(t)
	lastWithContent := f.log.records[len(f.log.records)-1].Name
	f.record(60, "other", hosts("blog.test"), "Ingress blog/blog x")
	f.record(61, "edit", hosts("ledger.test"), "Ingress shop/ledger ann")
	f.expect("history --site ledger.test", "kubectl retained diff -n edge "+lastWithContent+" --site ledger.test --template web")

	f.record(62, "Service", hosts("ledger.test"), "Ingress blog/blog x", "Service shop/ledger bob")
	f.record(63, "rollback", hosts("blog.test"), fencing.KindPinned+" edge/web-1 x", "HAProxyTemplateConfig edge/web x")
	f.expect("history --site ledger.test", "Service shop/ledger (bob)", "rollback cannot undo", "kubectl describe service -n shop ledger", "!retained diff")

	f.expect("history --site ledger", "NAMESPACE/NAME")
}

func TestOnCall_NamesEditsOfServices(t *testing.T) {
	f := newSiteFleet(t)
	rollback := "rollback --dry-run " + f.Predecessor.Name
	diff := "diff " + f.Predecessor.Name
	f.record(90, "", hosts(), "Service shop/ledger early")
	f.expect(rollback, "Rolling back", "!edits of Services", "!pinned in this period")

	// The first edit came after the checkpoint's deployment, but before it was stored.
	f.log.append(98, views.Change{Type: views.ChangeDeployed, Checksum: f.Predecessor.Spec.Checksum})
	f.record(99, "", hosts(), "Service shop/ledger ann", "Service new/web unused")
	const edit = "rollback cannot undo: * 2025-03-01T13:39:00Z Service shop/ledger (ann)"
	f.expect(rollback, edit, "!early", "!unused")
	f.expect(diff+" --site blog.test", "!ledger")
	f.log.expect(diff+" --site blog.test", 0, "The configuration is the same")
	f.log.expect(diff+" --site ledger.test", 1, edit)
	f.log.expect(diff+" "+f.Predecessor.Name, 0, "The configuration is the same")

	for i := range 5 {
		f.record(101+i, "", hosts(), fmt.Sprint("Service blog/web bob", i))
	}

	f.expect(diff, "cannot undo: * 2025-03-01T13:45:00Z Service blog/web (bob4)", "(bob0) * and 1 more", "!(ann)")
	f.expect(diff+" --site ledger.test", edit, "!bob")

	f.log.append(110, views.Change{Type: views.ChangeHealth, Condition: &views.ChangedCondition{Type: record.ConditionPinned, Status: metav1.ConditionTrue}})
	f.expect(rollback, "not recorded during a pin")
	f.expect(diff, "not recorded during a pin")
	f.expect("diff 2025-03-01T12:05:00Z 2025-03-01T12:15:00Z", "!during a pin")
}

func TestRollback_DoesNotNeedChangeLog(t *testing.T) {
	f := newSiteFleet(t)
	f.hangs = true
	f.expect("rollback "+f.Predecessor.Name+" --reopen"+unattended, "Edits of Services are not known", "Set the pin")
}

func TestDiff_OfMomentsNamesEditsOfServices(t *testing.T) {
	f := newSiteFleet(t)
	deploy := func(at int, causes ...string) {
		content := record.Content{Files: map[string][]byte{"haproxy.cfg": []byte("backend b\n    # holdfast:service shop/ledger:80 limit=0\n")}}
		raw := content.Encode([16]byte{})
		f.record(at, "", hosts(), causes...)

		change := f.log.records[len(f.log.records)-1].Status.Change
		change.Content = &views.RecordedContent{Digest: record.Digest(raw)}
		change.Checksum = f.Newest.Spec.Checksum
		f.log.records = f.log.records[:len(f.log.records)-1]
		f.log.contents[f.log.append(at, change).Name] = raw
	}
	deploy(60, "Service shop/ledger early")
	deploy(61, "Service shop/ledger ann")

	at := func(n int) string { return minute(n).Format(time.RFC3339) }
	f.expect("diff "+at(60), "Service shop/ledger (ann)", "Only Services were edited", "!is the same", "!early", "!may not be recorded yet")
	f.expect("diff "+at(61)+" "+at(60), "Service shop/ledger (ann)")
	f.expect("diff "+at(61), "!Service shop/ledger")
}
