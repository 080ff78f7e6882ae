//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const recordsPath = "/apis/" + views.GroupName + "/v1alpha1/namespaces/" + fleet + "/changerecords"

// usesChangeLog reports whether a command is one that TestChangeLog_AnswersAnAuditor runs.
func usesChangeLog(c docs.Command) bool {
	return c.Document == "audit-a-fleet.md" && !slices.Contains([]string{"Is the fleet recoverable?", "Who read the configuration?"}, c.Heading)
}

// TestChangeLog_AnswersAnAuditor changes and attacks a fleet whose endpoints keep changing. It then
// follows docs/tasks/audit-a-fleet.md with only the auditor's role.
func TestChangeLog_AnswersAnAuditor(t *testing.T) {
	effort.Require(t, effort.Nightly)
	a := newAudit(t)
	defer a.cleanUp()
	stopChurn := a.churnEndpoints()
	defer stopChurn()

	// 1. Remember a configuration from the stored objects, and make 50 changes.
	kube(t, "-n", web, "create", "service", "clusterip", "legacy", "--tcp=80")
	kube(t, "-n", web, "create", "ingress", "pay", "--class=holdfast", "--rule=pay.example/*=legacy:80", "--field-manager=first")
	first := a.await("the first change has content", func(s *views.ChangeRecordStatus) bool { return causedBy(s, "first") && s.Content != nil })
	moment := time.Now().UTC().Format(time.RFC3339Nano)
	name := kube(t, "-n", fleet, "get", "rckpt", "--field-selector=status.checksum="+first.Status.Content.Checksum,
		"-o", "jsonpath={.items[0].metadata.name}")
	wantConfig := a.run("kubectl retained config -n edge " + name)
	wantMap := a.run("kubectl retained config -n edge --path maps/prefix.map " + name)
	for i := range 49 {
		a.route("deployer", "pipeline", fmt.Sprintf("pay%d.example", i), "shop")
	}
	a.route("deployer", "argocd-controller", "pay.example", "shop")
	before := a.await("the last change is recorded", func(s *views.ChangeRecordStatus) bool { return causedBy(s, "argocd-controller") })
	if n := len(a.records(func(s *views.ChangeRecordStatus) bool { return causedBy(s, "pipeline") })); n != 49 {
		t.Errorf("49 changes have %d records", n)
	}

	// 2. Redirect the host for three seconds.
	undo := time.After(3 * time.Second)
	a.route("mallory", "kubectl-patch", "pay.example", "blog")
	<-undo
	a.route("deployer", "argocd-controller", "pay.example", "shop")
	redirection := a.await("the redirection is recorded", func(s *views.ChangeRecordStatus) bool { return causedBy(s, "kubectl-patch") })
	last := a.await("its end is recorded", func(s *views.ChangeRecordStatus) bool {
		return s.Content != nil && s.Time.After(redirection.Status.Time.Time) && causedBy(s, "argocd-controller")
	})
	wantIn(t, a.run("kubectl retained history -n edge --since "+redirection.Status.Time.Format(time.RFC3339Nano)), "1 route changed", "Ingress web/pay (kubectl-patch)", "hosts: pay.example")
	if redirection.Status.Content != nil {
		wantIn(t, a.run("kubectl retained diff -n edge "+before.Name+" "+redirection.Name+" || test $? = 1"), "Affected Ingresses: ", "pay.example/")
	}

	// 3. Tamper with a proxy and a stored map, and then with the Lease.
	a.redirectThroughSocket()
	stored, err := newest(t.Context())
	a.check(err)
	file := artifactOf(t, stored, "Map").Object.Name
	patchEntries(t, file, "tampered 1\n")
	for _, kind := range []views.ChangeType{views.ChangeTampered, views.ChangeRepaired} {
		for _, name := range []string{a.proxy.Name, file} {
			a.await(name+" is "+string(kind), func(s *views.ChangeRecordStatus) bool {
				return s.Type == kind && s.Object != nil && s.Object.Name == name
			})
		}
	}
	a.wantBackend("shop")
	a.run("kubectl retained history -n edge --since " + last.Status.Time.Format(time.RFC3339Nano))
	verified := strings.Fields(a.run("kubectl retained history -n edge --verify"))
	a.backdateLease()

	// 4. Run the documented commands.
	output := a.runDocumented(moment, redirection.Name)
	if a.run("cat haproxy.cfg") != wantConfig || a.run("kubectl retained config -n edge --at now") == wantConfig {
		t.Error("config --at does not print the configuration of that moment")
	}
	if got := a.run("kubectl retained config -n edge --key holdfast.pub --path maps/prefix.map --at " + moment); got != wantMap {
		t.Errorf("the recorded map is %q, want %q", got, wantMap)
	}
	wantIn(t, output["What is public?"], "pay.example")
	wantIn(t, output["Who made a change?"], "\tmallory\tpatch\tIngress web/pay")
	wantIn(t, output["Was anything tampered with?"], a.proxy.Name, "kubectl-patch")
	wantIn(t, output["Verify a record without the plugin"], "Signature Verified Successfully", record.Digest(redirection.Status.Envelope.Payload))
	wantIn(t, a.run("cat edge.html"), "Ingress web/pay (kubectl-patch)", "Tampered")
	a.run("tar xf evidence.tar; sed -i 's/\"20[0-9][0-9]-/\"2020-/' evidence/objects.json; kubectl retained verify -f evidence --key holdfast.pub && exit 1; test $? = 1")

	// 5. Neither the Lease nor the endpoints have changed or added a deployment. Records are written in
	// order, so none is pending once another change has been recorded.
	a.route("deployer", "final", "pay.example", "blog")
	a.await("another change is recorded", func(s *views.ChangeRecordStatus) bool { return causedBy(s, "final") })
	a.run("kubectl retained history -n edge --verify --key holdfast.pub --head " + verified[len(verified)-1])
	for _, r := range a.records(func(s *views.ChangeRecordStatus) bool {
		return s.Type == views.ChangeDeployed && s.Link.Sequence > last.Status.Link.Sequence && !causedBy(s, "final")
	}) {
		t.Errorf("unexpected record: %s", r.Status.Envelope.Payload)
	}
	a.wantNoKeys()
}

// audit has an administrator's client, and an auditor's client and working directory.
type audit struct {
	t              *testing.T
	admin, auditor *kubernetes.Clientset
	dir            string
	began          time.Time
	proxy          pod
	// agentDir is the proxy's state directory.
	agentDir string
}

func newAudit(t *testing.T) *audit {
	t.Helper()
	eventually(t, "earlier changes are retained", recoverable)
	a := &audit{t: t, dir: copyManifests(t), began: time.Now(), admin: kubernetes.NewForConfigOrDie(realConfig(t))}
	user := bindRole(t, auditorRole, fleet)
	a.auditor = a.clientOf(user)
	state := owncluster.StateDir()
	config, err := clientcmd.LoadFromFile(filepath.Join(state, "kubeconfig"))
	a.check(err)
	for _, info := range config.AuthInfos {
		info.Impersonate = user
	}
	a.check(clientcmd.ResolveLocalPaths(config))
	a.check(clientcmd.WriteToFile(*config, filepath.Join(a.dir, "kubeconfig")))
	a.check(os.Symlink(filepath.Join(state, "logs", "audit.log"), filepath.Join(a.dir, "audit.log")))
	wantIn(t, a.run("kubectl auth can-i get secrets -n edge || true"), "no")

	pods, err := proxies(t.Context())
	a.check(err)
	a.proxy = pods[0]
	a.agentDir, err = owncluster.AgentDir(a.proxy.Name)
	a.check(err)
	return a
}

func (a *audit) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *audit) clientOf(user string, groups ...string) *kubernetes.Clientset {
	config := rest.CopyConfig(realConfig(a.t))
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: groups}
	config.QPS = -1
	return kubernetes.NewForConfigOrDie(config)
}

// run runs a shell command as the auditor, and returns its standard output.
func (a *audit) run(line string) string {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", "export PATH=$HOLDFAST_BIN:$PATH KUBECONFIG=$PWD/kubeconfig; "+line)
	cmd.Dir = a.dir
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	a.t.Logf("$ %s\n%.500s%.1200s", line, &stderr, out)
	if err != nil {
		a.t.Errorf("%s: %v", line, err)
	}
	return string(out)
}

// runDocumented returns the output of the documented commands by heading.
func (a *audit) runDocumented(moment, recordName string) map[string]string {
	output := map[string]string{}
	for _, c := range docs.Find(a.t, usesChangeLog) {
		line := regexp.MustCompile(`\S+T\S+Z`).ReplaceAllString(c.Text, moment)
		line = regexp.MustCompile(`edge-\d{8}-\S+`).ReplaceAllString(line, recordName)
		line = strings.ReplaceAll(line, "4e61de13", `$(kubectl get rckpt -n edge -o jsonpath='{.items[?(@.status.position=="Newest")].metadata.name}')`)
		output[c.Heading] += a.run(line)
	}
	return output
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%.3000s", part, text)
		}
	}
}

// records returns the matching records that were written during the test.
func (a *audit) records(match func(*views.ChangeRecordStatus) bool) []views.ChangeRecord {
	a.t.Helper()
	var list views.ChangeRecordList
	a.check(json.Unmarshal(a.get(recordsPath), &list))
	return slices.DeleteFunc(list.Items, func(r views.ChangeRecord) bool { return a.began.After(r.Status.Time.Time) || !match(&r.Status) })
}

func (a *audit) get(path string) []byte {
	a.t.Helper()
	raw, err := a.auditor.RESTClient().Get().AbsPath(path).DoRaw(a.t.Context())
	a.check(err)
	return raw
}

func (a *audit) await(what string, match func(*views.ChangeRecordStatus) bool) views.ChangeRecord {
	a.t.Helper()
	var found []views.ChangeRecord
	owncluster.Eventually(a.t, what, 90*time.Second, func(context.Context) error {
		if found = a.records(match); len(found) == 0 {
			return errors.New("no record matches")
		}
		return nil
	})
	return found[0]
}

func causedBy(s *views.ChangeRecordStatus, manager string) bool {
	return s.Reported != nil && slices.ContainsFunc(s.Reported.Causes, func(o views.ChangedObject) bool {
		return o.Kind == "Ingress" && o.Namespace == web && o.Name == "pay" && o.FieldManager == manager
	})
}

// route edits the Ingress pay, and waits until the proxy has the route.
func (a *audit) route(user, manager, host, service string) {
	a.t.Helper()
	patch := fmt.Appendf(nil, `{"spec":{"rules":[{"host":%q,"http":{"paths":[{"path":"/","pathType":"Prefix","backend":{"service":{"name":%q,"port":{"name":"http"}}}}]}}]}}`, host, service)
	_, err := a.clientOf(user, "system:masters").NetworkingV1().Ingresses(web).Patch(a.t.Context(), "pay", types.MergePatchType, patch, metav1.PatchOptions{FieldManager: manager})
	a.check(err)
	a.awaitInFile("maps/prefix.map", regexp.QuoteMeta(host)+`/ \S*`+service)
}

// awaitInFile waits until a file of the proxy matches a pattern, and returns the match.
func (a *audit) awaitInFile(path, pattern string) (match string) {
	a.t.Helper()
	polling.Pace{Delay: 50 * time.Millisecond}.True(a.t, "waiting for "+pattern+" in "+path, time.Minute, func() bool {
		text, _ := os.ReadFile(filepath.Join(a.agentDir, "current", path)) // the file may be being replaced
		match = string(regexp.MustCompile(pattern).Find(text))
		return match != ""
	})
	return match
}

// churnEndpoints moves the endpoint of a routed Service every two seconds, until stop is called.
func (a *audit) churnEndpoints() (stop func()) {
	kube(a.t, "-n", web, "create", "service", "clusterip", "moving", "--tcp=80")
	kube(a.t, "-n", web, "create", "ingress", "moving", "--class=holdfast", "--rule=moving.example/*=moving:80")
	client := a.admin.DiscoveryV1().EndpointSlices(web)
	_, err := client.Create(a.t.Context(), &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: "moving", Labels: map[string]string{discoveryv1.LabelServiceName: "moving"}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Name: new("80"), Port: new(int32(80)), Protocol: new(corev1.ProtocolTCP)}},
	}, metav1.CreateOptions{})
	a.check(err)
	// The addresses are in the cluster's pod network.
	network := a.proxy.IP[:strings.LastIndex(a.proxy.IP, ".")+1]
	ctx, cancel := context.WithCancel(a.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		moves := 0
		wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) {
			patch := fmt.Appendf(nil, `{"endpoints":[{"addresses":["%s%d"],"conditions":{"ready":true}}]}`, network, 100+moves%150)
			moves++
			if _, err := client.Patch(ctx, "moving", types.MergePatchType, patch, metav1.PatchOptions{}); err != nil && ctx.Err() == nil {
				a.t.Error(err)
			}
		}, 2*time.Second)
	})
	a.t.Cleanup(running.Wait)
	a.awaitInFile("haproxy.cfg", regexp.QuoteMeta(endpoints.Marker+" "+web+"/moving:"))
	a.awaitInFile("haproxy.cfg", `server srv-\S+ `+regexp.QuoteMeta(network)+`[12]\d\d:`)
	return cancel
}

// cleanUp removes the test's objects.
func (a *audit) cleanUp() {
	if a.t.Failed() {
		a.run("kubectl get changerecords -n edge | tail -n 12")
	}
	kube(a.t, "-n", web, "delete", "--ignore-not-found", "ingress/pay", "ingress/moving", "service/legacy", "service/moving", "endpointslice/moving")
	awaitNotServed(a.t, "pay.example")
	eventually(a.t, "the fleet is recoverable", recoverable)
}

// redirectThroughSocket makes the proxy send pay.example to the blog.
func (a *audit) redirectThroughSocket() {
	send := func(command string) string {
		conn, err := net.Dial("unix", a.agentDir+"/run/worker.sock")
		a.check(err)
		defer conn.Close()
		a.check(conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err = fmt.Fprintln(conn, command)
		a.check(err)
		response, err := io.ReadAll(conn)
		a.check(err)
		return string(response)
	}
	path := regexp.MustCompile(`[^( ]*prefix\.map`).FindString(send("show map"))
	blog := strings.Fields(a.awaitInFile("haproxy.cfg", `(?m)^backend \S*blog\S*`))[1]
	wantIn(a.t, send(fmt.Sprintf("set map %s pay.example/ %s; show map %[1]s", path, blog)), "pay.example/ "+blog)
}

func (a *audit) wantBackend(name string) {
	body, err := fetch(a.t.Context(), a.proxy, "pay.example")
	a.check(err)
	wantIn(a.t, body, name)
}

// backdateLease rewrites the dates and a field manager in the intent's history.
func (a *audit) backdateLease() {
	const key = "haproxy-haptic.org/deployment-intent"
	leases := a.admin.CoordinationV1().Leases(fleet)
	eventually(a.t, "the Lease is rewritten", func(ctx context.Context) error {
		lease, err := leases.Get(ctx, template+"-retained-state", metav1.GetOptions{})
		if err != nil {
			return err
		}
		forged := strings.NewReplacer(a.began.UTC().Format(time.DateOnly), "2020-01-01", "kubectl-patch", "innocent").Replace(lease.Annotations[key])
		wantIn(a.t, forged, "2020-01-01", "innocent")
		lease.Annotations[key] = forged
		_, err = leases.Update(ctx, lease, metav1.UpdateOptions{})
		return err
	})
}

// wantNoKeys searches the records, their content, the export and the API server's output for private
// keys and for the files that the fleet stores in Secrets.
func (a *audit) wantNoKeys() {
	fragments := keyFragments(a.t)
	secrets, err := a.admin.CoreV1().Secrets(fleet).List(a.t.Context(), metav1.ListOptions{LabelSelector: "haproxy-haptic.org/type"})
	a.check(err)
	for _, secret := range secrets.Items {
		for _, value := range secret.Data {
			fragments = append(fragments, regexp.MustCompile(`(?m)^[\w+/]{64}$`).FindAllString(string(value), -1)...)
		}
	}
	export, err := os.ReadFile(filepath.Join(a.dir, "evidence.tar"))
	a.check(err)
	stdout := kube(a.t, "-n", "holdfast-system", "logs", "deployment/holdfast-apiserver", "--all-pods=true", "--tail=-1")
	texts := map[string]string{"the export": string(export), "standard output": stdout}
	for _, r := range a.records(func(*views.ChangeRecordStatus) bool { return true }) {
		texts[r.Name] = string(r.Status.Envelope.Payload)
		if r.Status.Content == nil {
			continue
		}
		content := string(a.get(recordsPath + "/" + r.Name + "/content"))
		wantIn(a.t, content, "frontend ") // the search would miss a key in encoded content
		wantIn(a.t, stdout, r.Name)
		texts[r.Name] += content
	}
	for name, text := range texts {
		if slices.ContainsFunc(fragments, func(f string) bool { return strings.Contains(text, f) }) {
			a.t.Errorf("%s contains part of a Secret", name)
		}
	}
}
