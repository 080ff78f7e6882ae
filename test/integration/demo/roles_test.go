//go:build integration

package demo

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// role is an index into roleNames. Each role includes those before it.
type role int

const (
	viewerRole role = iota
	configReaderRole
	auditorRole
	// noRole is for commands that must be denied to every role.
	noRole
)

var roleNames = []string{"retained-viewer", "retained-config-reader", "retained-auditor"}

// bindRole binds a role to a new user in one namespace, and returns the user's name.
func bindRole(t *testing.T, r role, namespace string) string {
	t.Helper()
	user := "it-" + namespace + "-" + roleNames[r]
	kube(t, "-n", namespace, "create", "rolebinding", user, "--clusterrole="+roleNames[r], "--user="+user)
	t.Cleanup(func() {
		if _, err := tryKube(context.WithoutCancel(t.Context()), "-n", namespace, "delete", "rolebinding", user); err != nil {
			t.Error(err)
		}
	})
	client := kubernetes.NewForConfigOrDie(realConfig(t))
	eventually(t, "the binding took effect", func(ctx context.Context) error {
		return wantPermissions(ctx, client, user, map[permission]bool{{"list", views.GroupName, "retainedcheckpoints", namespace}: true})
	})
	return user
}

// runAs runs a kubectl or plugin command as a user. It returns the exit code, and the output followed
// by the content of all files that the command wrote to OUT. Line breaks are replaced with spaces.
func runAs(t *testing.T, user, namespace, command string) (code int, output string) {
	t.Helper()
	dir := t.TempDir()
	verb, rest, _ := strings.Cut(strings.ReplaceAll(command, "OUT", filepath.Join(dir, "out")), " ")
	args := []string{owncluster.Binary("kubectl"), verb}
	if verb == "retained" {
		args = []string{owncluster.Binary("kubectl-retained")}
	}
	before, after, hasDash := strings.Cut(rest, " -- ")
	args = append(append(args, strings.Fields(before)...), "--as="+user, "-n", namespace)
	if hasDash {
		args = append(args, "--", after)
	}
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(owncluster.StateDir(), "kubeconfig"))
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv(owncluster.BinVariable)+":"+os.Getenv("PATH")) // for verify --haproxy
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		out = append(out, content...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), strings.Join(strings.Fields(string(out)), " ")
}

// keyFragments returns text that reveals a private key from any Secret in the cluster, in PEM form
// or encoded again as in a Secret's data.
func keyFragments(t *testing.T) []string {
	t.Helper()
	secrets, err := kubernetes.NewForConfigOrDie(realConfig(t)).CoreV1().Secrets("").List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	fragments := []string{"PRIVATE KEY"}
	for _, secret := range secrets.Items {
		for _, value := range secret.Data {
			if _, key, found := strings.Cut(string(value), "PRIVATE KEY-----\n"); found {
				line := key[:64]
				fragments = append(fragments, line)
				for offset := range 3 { // the encoding depends on the position of the line
					fragments = append(fragments, base64.StdEncoding.EncodeToString([]byte(line[offset:offset+60])))
				}
			}
		}
	}
	if len(fragments) == 1 {
		t.Fatal("the cluster has no private keys to search for")
	}
	return fragments
}

// roleCommand is a command with the smallest role that may run it in the fleet's namespace, and its
// result for such a role.
type roleCommand struct {
	command string
	needs   role
	code    int
	want    string
}

// roleCommands returns every plugin command, and every kubectl verb that applies to the views, the
// stored objects or the pods that hold keys.
func roleCommands(t *testing.T) []roleCommand {
	t.Helper()
	view := mustNewest(t)
	rckpt := "rckpt/" + view.Name
	sum := view.Status.Checksum
	hpmap := "hpmap/" + artifactOf(t, view, "Map").Object.Name
	certificate, itsPack := demoCertificate(t, view)
	text := "{apiVersion: haproxy-haptic.org/v1alpha1, kind: HAProxyMapFile, metadata: {name: it-roles, resourceVersion: '1'}}"
	manifest := owncluster.TempFile(t, "map.yaml", []byte(text))
	// If an earlier test has restored etcd, verification must report the records that the log has lost.
	verifyCode := 0
	if strings.Contains(kube(t, "-n", fleet, "get", "changerecords", "-o", "json"), `"LogRecordsLost"`) {
		verifyCode = 1
	}
	const dryRun, noValidation = " --dry-run=server", " --validate=false"
	return []roleCommand{
		{"get rckpt,dintent -o yaml", viewerRole, 0, sum},
		{"get rckpt -o yaml --watch --request-timeout=15s", viewerRole, 0, sum},
		{"describe rckpt,dintent", viewerRole, 0, sum},
		{"wait --for=condition=Verified " + rckpt, viewerRole, 0, "condition met"},
		{"get --raw /apis/" + views.SchemeGroupVersion.String() + "/namespaces/NAMESPACE/retainedcheckpoints/" + view.Name + "/config", configReaderRole, 0, "frontend"},
		{"get --raw /apis/" + views.SchemeGroupVersion.String() + "/namespaces/NAMESPACE/retainedcheckpoints/" + view.Name + "/files", viewerRole, 0, certificate.Path},
		{"get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases,events -o yaml --show-managed-fields", auditorRole, 0, sum},
		{"events", auditorRole, 0, "REASON"},

		{command: "get secrets -o yaml", needs: noRole},
		{command: "get secret holdfast-fleet-ca holdfast-controller-identity web-tls " + itsPack.Object.Name + " -o yaml", needs: noRole},
		{command: "logs deployment/proxy", needs: noRole},
		{command: "exec deployment/proxy -- true", needs: noRole},
		{command: "port-forward deployment/proxy 8443", needs: noRole},
		{command: "create token holdfast-controller", needs: noRole},
		{command: "create -f " + manifest + dryRun + noValidation, needs: noRole},
		{command: "apply --server-side -f " + manifest + dryRun + noValidation, needs: noRole},
		{command: "replace -f " + manifest + dryRun + noValidation, needs: noRole},
		{command: "patch " + hpmap + ` --type=merge -p {"spec":{"entries":"x"}}` + dryRun, needs: noRole},
		{command: "label " + rckpt + " a=b" + dryRun, needs: noRole},
		{command: "annotate lease/edge-leader a=b" + dryRun, needs: noRole},
		{command: "scale deployment/proxy --replicas=0" + dryRun, needs: noRole},
		{command: "delete " + rckpt + " " + hpmap + dryRun, needs: noRole},

		{"retained check", viewerRole, 0, "permitted and current"},
		{"retained status", viewerRole, 0, "2 of 2 ready"},
		{"retained history", viewerRole, 0, "Deployed"},
		{"retained history --verify", viewerRole, verifyCode, "head deployments:"},
		{"retained public-key", viewerRole, 0, "PUBLIC KEY"},
		{"retained config --at now", configReaderRole, 0, "frontend"},
		{"retained report -o OUT", viewerRole, 0, "2 of 2 ready"},
		{"retained history -p", configReaderRole, 0, "Deployed"},
		{"retained config " + view.Name, configReaderRole, 0, "frontend"},
		{"retained diff " + view.Name + " " + view.Name, configReaderRole, 0, ""},
		{"retained config " + view.Name + " --path " + certificate.Path, viewerRole, 3, "never served"},
		{"get --raw /apis/" + views.SchemeGroupVersion.String() + "/namespaces/NAMESPACE/retainedcheckpoints/" + view.Name + "/config?path=" + pack.RecordsPath, configReaderRole, 0, certificate.Path},
		{"retained verify", auditorRole, 2, "in Secrets that you may not read"},
		{"retained verify --haproxy haproxy", auditorRole, 2, "HAProxy accepts the configuration"},
		{"retained export " + view.Name + " -o OUT --with-log", auditorRole, 0, "frontend"},
		{"retained export " + view.Name + " -o OUT --with-secrets", auditorRole, 3, "no permission to read Secret"},
	}
}

// TestRoles_AllowOnlyTheirReadsAndRevealNoKeys runs each command under each role, in the namespace
// of the binding and in another one.
func TestRoles_AllowOnlyTheirReadsAndRevealNoKeys(t *testing.T) {
	effort.Require(t, effort.Nightly)
	commands := roleCommands(t)
	fragments := keyFragments(t)
	hasKey := func(text string) bool {
		return slices.ContainsFunc(fragments, func(f string) bool { return strings.Contains(text, f) })
	}
	if !hasKey(kube(t, "-n", web, "get", "secret", "web-tls", "-o", "jsonpath={.data}")) {
		t.Fatal("the search does not find the key in a Secret")
	}
	// Also search the decoded plans and configurations. They are stored compressed, so searching
	// the output of kubectl get would not find a key in them.
	var cfgs stored.HAProxyCfgList
	if err := json.Unmarshal([]byte(kube(t, "-n", fleet, "get", "hpcfg", "-l", stored.LabelRetainedFor, "-o", "json")), &cfgs); err != nil || len(cfgs.Items) == 0 {
		t.Fatalf("found %d checkpoints: %v", len(cfgs.Items), err)
	}
	for _, cfg := range cfgs.Items {
		if plan, _, err := checkpoint.DecodePlan(cfg.Spec.RetainedPlan); err != nil || hasKey(fmt.Sprintf("%+v", plan)) {
			t.Errorf("the plan of %s contains a private key or cannot be decoded: %v", cfg.Name, err)
		}
		if text, err := checkpoint.DecodeContent(cfg.Spec.Content, cfg.Spec.Compressed, nil); err != nil || hasKey(string(text)) {
			t.Errorf("the configuration of %s contains a private key or cannot be decoded: %v", cfg.Name, err)
		}
	}

	for r := range noRole {
		t.Run(roleNames[r], func(t *testing.T) {
			t.Parallel()
			user := bindRole(t, r, fleet)
			for _, namespace := range []string{fleet, web} {
				wantOnlyReads(t, user, namespace)
				for _, c := range commands {
					code, output := runAs(t, user, namespace, strings.ReplaceAll(c.command, "NAMESPACE", namespace))
					allowed := namespace == fleet && r >= c.needs
					denied := strings.Contains(strings.ToLower(output), "forbidden") || strings.Contains(output, "not permitted")
					switch {
					case hasKey(output):
						t.Errorf("%s -n %s: the output contains a private key", c.command, namespace)
					case allowed && (code != c.code || !strings.Contains(output, c.want)):
						t.Errorf("%s -n %s: exit code %d, want %d and %q in: %.1000s", c.command, namespace, code, c.code, c.want, output)
					case !allowed && (code == 0 || !denied):
						t.Errorf("%s -n %s: exit code %d, want a denial: %.1000s", c.command, namespace, code, output)
					}
				}
			}
		})
	}
}

// wantOnlyReads checks all of a user's permissions in a namespace, which covers the verbs and
// resources that no command in the table uses.
func wantOnlyReads(t *testing.T, user, namespace string) {
	t.Helper()
	config := rest.CopyConfig(realConfig(t))
	config.Impersonate.UserName = user
	review := &authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: namespace}}
	review, err := kubernetes.NewForConfigOrDie(config).AuthorizationV1().SelfSubjectRulesReviews().Create(t.Context(), review, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range review.Status.ResourceRules {
		for _, resource := range rule.Resources {
			writes := slices.ContainsFunc(rule.Verbs, func(verb string) bool { return verb != "get" && verb != "list" && verb != "watch" })
			// Every user can create reviews of their own access, which are not stored.
			if resource == "secrets" || resource == "*" || writes && !strings.HasPrefix(resource, "selfsubject") {
				t.Errorf("%s may %v %s in namespace %s", user, rule.Verbs, resource, namespace)
			}
		}
	}
}

func TestPlugin_UnservedNamespaceIsUnknown(t *testing.T) {
	effort.Require(t, effort.Nightly)
	viewer := bindRole(t, viewerRole, web)
	auditor := bindRole(t, auditorRole, web)
	for _, tc := range []struct {
		user, command string
		code          int
		want          string
	}{
		{viewer, "retained status", 2, "UNKNOWN"},
		{viewer, "retained check", 1, "not served: "},
		{auditor, "retained status", 2, "the stored objects were read instead"},
	} {
		code, output := runAs(t, tc.user, web, tc.command)
		if code != tc.code || !strings.Contains(output, tc.want) || !strings.Contains(output, "Warning: namespace") {
			t.Errorf("%s as %s: exit code %d, want %d, the server's warning and %q in: %s", tc.command, tc.user, code, tc.code, tc.want, output)
		}
	}
}

func TestRBAC_StatusIsTheSameForEveryRoleAndBackup(t *testing.T) {
	backup := filepath.Join(t.TempDir(), "backup.yaml")
	readers := map[string]string{
		bindRole(t, viewerRole, fleet):  "retained status",
		bindRole(t, auditorRole, fleet): "retained status",
		"administrator":                 "retained status --as-group=system:masters",
		"offline":                       "retained status -f " + backup,
	}
	expect := func(wantCode int, pattern string) {
		t.Helper()
		for user, command := range readers {
			eventually(t, "the status for "+user, func(ctx context.Context) error {
				if err := export(ctx, backup); err != nil {
					return err
				}
				if code, out := runAs(t, user, fleet, command); code != wantCode || !regexp.MustCompile(pattern).MatchString(out) {
					return fmt.Errorf("exit code %d, want %d and %q: %s", code, wantCode, pattern, out)
				}
				return nil
			})
		}
	}
	setMap := func(value string) {
		kube(t, "-n", fleet, "patch", "htplcfg", "edge", "--type=merge", "-p", `{"spec":{"maps":{"typo.map":`+value+`}}}`)
	}
	defer func() {
		setMap("null")
		expect(0, `Ready +True +Rendering +True +Serving +True +Recoverable +True`)
	}()
	setMap(`{"template":"{{ .noSuchValue }}"}`)
	expect(1, `Ready +False for \w+ \(RenderFailed\) +Rendering +True +Serving +True +Recoverable +True .*noSuchValue`)
}
