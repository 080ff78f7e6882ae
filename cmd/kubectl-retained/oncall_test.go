package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	ingresslibrary "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// onCall is a fleet with the built-in template. Its user has only the role and the grant that the task page names.
type onCall struct {
	*clitest.Fixture
	t     *testing.T
	url   string
	rules []rbacv1.PolicyRule
	// mayBeDenied means that the test has taken permissions away.
	mayBeDenied bool
	mu          sync.Mutex
}

func newOnCall(t *testing.T) *onCall {
	c := &onCall{Fixture: clitest.New(t), t: t}
	var library v1alpha1.HAProxyTemplateConfig
	if err := yaml.Unmarshal([]byte(libraryTemplate(t)), &library); err != nil {
		t.Fatal(err)
	}
	c.Template.Spec = library.Spec
	page := read(t, "../../docs/tasks/roll-back.md")
	for document := range strings.SplitSeq(read(t, "../../manifests/base/apiserver/viewer-roles.yaml"), "\n---\n") {
		var role rbacv1.ClusterRole
		if err := yaml.Unmarshal([]byte(document), &role); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(page, role.Name) {
			c.rules = append(c.rules, role.Rules...)
		}
	}
	for _, grant := range regexp.MustCompile(`--verb=(\S+) --resource=([\w/,]+)\.?(\S*)`).FindAllStringSubmatch(page, -1) {
		c.rules = append(c.rules, rbacv1.PolicyRule{Verbs: strings.Split(grant[1], ","), Resources: strings.Split(grant[2], ","), APIGroups: grant[3:4]})
	}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

// resourcePath matches the group, resource, name and subresource of a request.
var resourcePath = regexp.MustCompile(`^/(?:api|apis/([^/]+))/[^/]+(?:/namespaces/[^/]+)?/([^/]+)(/[^/]+)?(/[^/]+)?$`)

var libraryResources = []metav1.APIResource{
	{Name: "ingresses", Kind: "Ingress", Namespaced: true}, {Name: "ingressclasses", Kind: "IngressClass"},
	{Name: "services", Kind: "Service", Namespaced: true}, {Name: "namespaces", Kind: "Namespace"},
	{Name: "endpointslices", Kind: "EndpointSlice", Namespaced: true},
}

func (c *onCall) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	match := resourcePath.FindStringSubmatch(r.URL.Path)
	if match == nil {
		_ = json.NewEncoder(w).Encode(metav1.APIResourceList{APIResources: libraryResources})
		return
	}
	resource := match[2] + match[4]
	verb := strings.ToLower(r.Method)
	if verb == "get" && match[3] == "" {
		verb = "list"
	}
	switch {
	case resource == "selfsubjectaccessreviews":
		c.review(w, r)
	case !c.allows(verb, match[1], resource):
		// Verification asks for these, and works without them.
		if !c.mayBeDenied && !slices.Contains([]string{"secrets", "pods", "events"}, resource) {
			c.t.Errorf("the role does not allow %s %s", verb, resource)
		}
		w.WriteHeader(http.StatusForbidden)
	case verb == "patch":
		c.patch(r)
	case resource == "namespaces":
		fmt.Fprint(w, `{"items": []}`)
	default:
		c.WithAPI(c.t).ServeHTTP(w, r)
	}
}

func (c *onCall) allows(verb, group, resource string) bool {
	return slices.ContainsFunc(c.rules, func(rule rbacv1.PolicyRule) bool {
		return slices.Contains(rule.APIGroups, group) && slices.Contains(rule.Resources, resource) && slices.Contains(rule.Verbs, verb)
	})
}

func (c *onCall) review(w http.ResponseWriter, r *http.Request) {
	var review authorizationv1.SelfSubjectAccessReview
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		c.t.Error(err)
		return
	}

	p := review.Spec.ResourceAttributes
	review.Status.Allowed = c.allows(p.Verb, p.Group, strings.TrimSuffix(p.Resource+"/"+p.Subresource, "/"))
	_ = json.NewEncoder(w).Encode(review)
}

func (c *onCall) patch(r *http.Request) {
	var patch struct {
		Metadata struct{ Annotations map[string]*string }
	}
	if err := json.NewDecoder(r.Body).Decode(&patch); err != nil {
		c.t.Error(err)
	}
	if r.URL.Query().Has("dryRun") {
		return
	}
	for key, value := range patch.Metadata.Annotations {
		delete(c.Template.Annotations, key)
		if value != nil {
			metav1.SetMetaDataAnnotation(&c.Template.ObjectMeta, key, *value)
		}
	}
}

// expect runs a command. Its output must have each text, except those that begin with "!".
func (c *onCall) expect(command string, texts ...string) {
	c.t.Helper()
	_, out, errOut := runPlugin(c.t, plainIngress, strings.Fields("kubectl-retained "+command+" -n edge --server "+c.url)...)
	for _, text := range texts {
		part, unwanted := strings.CutPrefix(text, "!")
		if strings.Contains(strings.Join(strings.Fields(out+errOut), " "), part) == unwanted {
			c.t.Errorf("%s: want %q in:\n%s%s", command, text, out, errOut)
		}
	}
}

const unattended = " --yes --timeout=0"

func TestOnCall_RoleAllowsAllPreviews(t *testing.T) {
	c := newOnCall(t)
	earlier := checkpoint.ViewName(c.Predecessor.Name)
	c.expect("diff "+earlier+" "+c.Newest.Name, "+shop.example")
	c.expect("diff -f -", "x.example")
	c.expect("history", "No change records")
	c.expect("rollback "+earlier+" --reopen"+unattended, "Set the pin")
	c.expect("resume"+unattended, "Removed the pin", "!could not be previewed")
	c.Template.Spec.Recovery.Strict = true
	c.expect("diff -f -", "x.example")
}

func TestOnCall_OtherLibrary(t *testing.T) {
	c := newOnCall(t)
	expanded, err := ingresslibrary.Expand(&c.Template.Spec, c.Template.Namespace)
	if err != nil {
		t.Fatal(err)
	}
	c.Template.Status.ObservedGeneration = c.Template.Generation
	c.Template.Status.Library = v1alpha1.LibraryStatus{Release: "v0.9.0", Digest: ingresslibrary.Digest(expanded)}
	c.expect("expand", "frontend web")
	c.expect("diff -f -", "x.example", "!v0.9.0")

	c.Template.Status.Library.Digest = "other"
	c.expect("expand", "use the plugin of release v0.9.0", "!frontend web")
	c.expect("diff -f -", "x.example", "use the plugin of release v0.9.0")
	c.expect("pause"+unattended, "Set the pin")
	c.expect("resume"+unattended, "WARNING: another built-in template", "v0.9.0", "Removed the pin")
}

func TestOnCall_NameIsTheOnlyIdentifier(t *testing.T) {
	c := newOnCall(t)
	name := checkpoint.ViewName(c.Predecessor.Name)
	checksum := c.Predecessor.Spec.Checksum[:8]
	hash := strings.TrimPrefix(name, "web-")[:8]

	c.expect("rollback "+checksum, "none matches")
	c.expect("diff "+hash+" "+c.Newest.Name, "--- "+name+":")
	for _, command := range []string{"rollback", "rollback " + hash + " --reopen" + unattended, "pause", "status", "verify", "resume" + unattended} {
		c.expect(command, name, "!"+checksum)
	}
}

func TestOnCall_PauseNamesCheckpoint(t *testing.T) {
	c := newOnCall(t)
	name := checkpoint.ViewName(c.Newest.Name)
	c.expect("pause"+unattended, "Set the pin")

	c.expect("status", "pinned to "+name)
	c.expect("rollback", ",Pinned", "Superseded")
}

func TestOnCall_ResumeKeepsFetchedFiles(t *testing.T) {
	c := newOnCall(t)
	spec := c.Template.Spec
	spec.HTTPResources = map[string]v1alpha1.HTTPResource{"blocklist": {URL: "https://lists.example"}}
	spec.Maps = map[string]v1alpha1.Template{"denied.map": {Template: `{{ range addresses "blocklist" }}{{ . }} denied{{ end }}`}}
	files := []checkpoint.Artifact{clitest.Artifact(checkpoint.Map, "maps/denied.map", "192.0.2.1 denied\n")}
	c.Fixture = clitest.New(t, files...)
	c.Template.Spec = spec

	c.expect("pause"+unattended, "Set the pin")
	c.expect("resume --dry-run", "maps/denied.map does not change", "!maps/denied.map: removed", "!uncertain", "!HTTP resources")
}

func TestOnCall_RollbackWarnsOnlyOfChangedGateways(t *testing.T) {
	mapsOf := func(ingressHost, gatewayHost, listener, service string) (files []checkpoint.Artifact) {
		for path, text := range map[string]string{
			"maps/exact.map": "", rows.SettingsMap: "", rows.SourcesMap: "",
			"maps/prefix.map": ingressHost + "/ app|a|web|web\n",
			"maps/hosts.map":  gatewayHost + " gateway;" + gatewayHost + ";http;c8e8~g.example@http\n",
			rows.ListenersMap: listener + " " + listener + "\n",
			rows.TablesMap:    "c8e8~g.example@http/ app|b|httproute:site|" + service + "\n",
		} {
			files = append(files, clitest.Artifact(checkpoint.Map, path, text))
		}
		return files
	}

	const warning = "Gateway API's objects"
	for name, tc := range map[string]struct {
		newer []checkpoint.Artifact
		want  string
	}{
		"Ingress":  {mapsOf("new.example", "g.example", "l.example", "web"), "!" + warning},
		"listener": {mapsOf("a.example", "g.example", "new.example", "web"), warning},
		"route":    {mapsOf("a.example", "g.example", "l.example", "new"), "!" + warning},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOnCall(t)
			c.Fixture = clitest.WithFiles(t, mapsOf("a.example", "g.example", "l.example", "web"), tc.newer)
			c.expect("rollback --dry-run "+c.Predecessor.Name, "Rolling back", tc.want)
		})
	}
}

// The fixture's intent has no history, as if many later edits had pushed the change out.
func TestOnCall_ListNamesIngressesThatDiffer(t *testing.T) {
	c := newOnCall(t)
	mapsFor := func(service string) []checkpoint.Artifact {
		routes := fmt.Sprintf("a.example/ app|a|same|web\nb.example/ b_%[1]s_80|b|bad|%[1]s\nc.example/ c_%[1]s_80|c|busy|%[1]s\n", service)
		files := []checkpoint.Artifact{clitest.Artifact(checkpoint.Map, "maps/prefix.map", routes)}
		for _, name := range []string{"exact", "settings", "sources"} {
			files = append(files, clitest.Artifact(checkpoint.Map, "maps/"+name+".map", ""))
		}
		return files
	}
	c.Fixture = clitest.WithFiles(t, mapsFor("old"), mapsFor("new"))
	c.expect("rollback", "Recoverable 2 b/bad, c/busy -", "Superseded 2 - ", "!a/same", "!settings", "the row below it")
	c.Newest.Spec.Content += "#"
	c.expect("rollback", "Damaged", "not compared", "Superseded 2 - ")
}

func TestOnCall_ListHasColumnsOfKubectlWithClockTimes(t *testing.T) {
	var header []string
	for _, column := range columns.Definitions {
		if column.Priority == 0 {
			header = append(header, strings.ToUpper(column.Name))
		}
	}

	c := newOnCall(t)
	created := time.Now().Add(-9 * time.Hour).UTC()
	replaced := time.Now().Add(-8*time.Hour - 30*time.Minute).UTC()
	c.Predecessor.CreationTimestamp = metav1.NewTime(created)
	c.Ordinary.Status.RetainedConfigs[1].ReplacedAt = new(metav1.NewTime(replaced))

	c.expect("rollback", strings.Join(header, " "), replaced.Format("8h (15:04:05Z) - "), created.Format("h (15:04:05Z)"))
}

func TestOnCall_DiffOfOneIngress(t *testing.T) {
	c := newOnCall(t)
	mapsFor := func(routes, size, sources string) []checkpoint.Artifact {
		routes += "a.example/ app|a|same|web\nb.example/ app|b|bad|web|b/bad|,body-size,\n"
		return []checkpoint.Artifact{
			clitest.Artifact(checkpoint.Map, "maps/prefix.map", routes),
			clitest.Artifact(checkpoint.Map, "maps/hosts.map", "c.example not-found\n"),
			clitest.Artifact(checkpoint.Map, "maps/exact.map", ""),
			clitest.Artifact(checkpoint.Map, rows.SettingsMap, "b/bad|body-size "+size+"\n"),
			clitest.Artifact(checkpoint.Map, rows.SourcesMap, sources),
		}
	}
	before := mapsFor("c.example/ app|c|busy|web|c/busy|,allowlist,\nd.example/ app|d|httproute:gone|web\n", "52428800",
		"c/busy|allow|4:00001010 pass\n")
	c.Fixture = clitest.WithFiles(t, before, mapsFor("c.example/ app|c|busy|web\n", "1024", ""))
	diff := "diff " + c.Predecessor.Name + " " + c.Newest.Name

	c.expect(diff, "b/bad", "c/busy", "lose protection", "no longer served", "---")
	c.expect(diff+" --site b/bad", "Ingress b/bad: * proxy-body-size: 50m -> 1k", "!c/busy", "!WARNING", "!---")
	c.expect(diff+" --site c/busy", "lose protection", "!b/bad", "!no longer served")
	c.expect(diff+" --site d/gone", "HTTPRoute d/gone", "no longer served", "!lose protection")
	c.expect(diff+" --site a/same", "!Affected", "The configuration is the same")
	c.expect(diff+" --site https://B.example:8443/cart", "Ingress b/bad", "!c/busy", "!Secrets")
	c.expect(diff+" --site d.example", "HTTPRoute d/gone", "!b/bad")
	c.expect(diff+" --site a/typo", "a/typo, which has no routes")
	c.expect(diff+" --site bad", "NAMESPACE/NAME")
	c.expect("diff -f - --site b/bad", "cannot be used without FROM and TO")
}

func TestDiff_OfOneIngressReadsChangeLog(t *testing.T) {
	out := newFakeLog(t).expect("diff 2025-03-01T12:05:00Z 2025-03-01T12:15:00Z --site web/typo", 1, "web/typo, which has no routes")
	if strings.Contains(out, "+++") {
		t.Errorf("the output has a patch:\n%s", out)
	}
}

// The user may read no Secrets, and the test's certificates last for an hour.
func TestOnCall_PinNamesExpiringCertificates(t *testing.T) {
	c := newOnCall(t)
	spec := c.Template.Spec
	files := clitest.Certificates(t, 2)
	c.Fixture = clitest.Of(t, clitest.Packed(t, "old.example", files[:1]), clitest.Packed(t, "shop.example", files))
	c.Template.Spec = spec
	const first, second = "site-0.example: expires at", "site-1.example: expires at"

	c.expect("status", "!"+first)
	c.expect("rollback --dry-run "+c.Predecessor.Name, "expire within a week", first, "!"+second)
	c.expect("pause"+unattended, "expire within a week", first, second)
	c.expect("status", first, second)
}

func TestOnCall_PinNamesExpiringRevocationLists(t *testing.T) {
	c := newOnCall(t)
	spec := c.Template.Spec
	root := certificates.NewAuthority(t, "root")
	files := []checkpoint.Artifact{
		clitest.Artifact(checkpoint.CA, "ca/shop_clients.crt", string(root.PEM)),
		clitest.Artifact(checkpoint.CA, "ca/shop_clients.crl", string(root.RevokeUntil(time.Now().Add(-time.Second)))),
	}
	c.Fixture = clitest.Of(t, clitest.Packed(t, "old.example", files), clitest.Packed(t, "shop.example", files))
	c.Template.Spec = spec
	const list, ca = "ca/shop_clients.crl: expired at", "ca/shop_clients.crt: expires at"

	c.expect("rollback --dry-run "+c.Predecessor.Name, "expire within a week", list, ca, "!bundles that return")
	c.expect("pause"+unattended, "expire within a week", list, ca)
	c.expect("status", list, ca)
}

func TestOnCall_Hints(t *testing.T) {
	c := newOnCall(t)
	c.expect("pause", "Pausing would keep", "not a terminal")
	c.expect("rollback 00000000", "may have been pruned")
	c.expect("pause"+unattended, "Set the pin")
	c.Template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"denied": {URL: "https://lists.example"}}
	c.expect("resume --dry-run", "(uncertain: rendered with empty HTTP resources)", "settings may change")
}

func TestOnCall_Reason(t *testing.T) {
	c := newOnCall(t)
	rollback := "rollback " + c.Predecessor.Name + " --reopen" + unattended
	c.expect("pause --reason=INC-1\x1b"+unattended, "Set the pin")
	c.expect("pause --reason=other"+unattended, "INC-1?", "not recorded")
	c.expect(rollback, "Set the pin")
	c.expect("status", "reason INC-1?")
	c.expect(rollback+" --reason=INC-2", "Set the pin")
	c.expect("resume"+unattended, "INC-2")
	if len(c.Template.Annotations) > 0 {
		t.Errorf("annotations remain: %v", c.Template.Annotations)
	}
}

func TestOnCall_PinInStrictMode(t *testing.T) {
	c := newOnCall(t)
	c.Template.Annotations = map[string]string{v1alpha1.AnnotationPin: v1alpha1.PinCurrent}
	c.Template.Spec.Recovery.Strict = true
	c.expect("status", "PinIgnored", "run kubectl retained resume")
	c.expect("pause --yes", "strict mode ignores pins")
	c.expect("resume --yes", "Removed the pin", "!error")
	c.expect("status", "!PinIgnored")
	c.expect("resume --yes", "is not pinned")
}

func TestDiffManifests_ReadsTemplateOfSetupJob(t *testing.T) {
	wrap := func(name, objects string) string {
		return fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {objects.yaml: %q}}\n", name, objects)
	}
	library := libraryTemplate(t)
	typo := strings.Replace(library, "class: nginx", "class: typo", 1)
	chart := wrap("holdfast-setup", library)
	expectLocalDiff(t, chart+plainIngress, chart+plainIngress, 0, "NoChange")
	expectLocalDiff(t, chart+plainIngress, wrap("holdfast-setup-edge", typo)+plainIngress, 4, "the removal check would refuse")
	inNamespace := func(name string) string {
		return strings.Replace(customTemplate("", ""), "name: edge", "name: edge, namespace: "+name, 1)
	}
	expectLocalDiff(t, "", wrap("holdfast-setup", inNamespace("one")+inNamespace("two")), 2, "Result for two/edge", "-n", "two")
	expectLocalDiff(t, library, library+wrap("other", typo), 2, "inside ConfigMap other")
	expectLocalDiff(t, chart, wrap("holdfast-setup", library+plainIngress), exitError, "setup Job")
	expectLocalDiff(t, chart, wrap("holdfast-setup", "{hunter2"), exitError, "objects.yaml")
}

// kubectl exits with 1 if it finds no plugin, which is also the exit code for differences.
func TestDocumentedDiffs_FailWithoutPlugin(t *testing.T) {
	isScripted := regexp.MustCompile(`retained diff.*(\|\||\| jq)`)
	for _, c := range docs.Find(t, func(c docs.Command) bool { return isScripted.MatchString(c.Text) }) {
		script := "kubectl() { return 1; }; kubectl-retained() { return 127; }; " + c.Text
		if exec.CommandContext(t.Context(), "bash", "-c", script).Run() == nil {
			t.Errorf("%s succeeds", c)
		}
	}
}
