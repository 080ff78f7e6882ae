package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/yaml"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/docs"
)

// The test runs every "kubectl retained" command from the documentation and the help examples,
// against a fake cluster or the files that the command names. Exit code 3 means that the
// documented command is invalid.
func TestDocumentedCommands_Run(t *testing.T) {
	log := newFakeLog(t)
	server := log.url
	kubeconfig := filepath.Join(t.TempDir(), "config")
	contexts := "apiVersion: v1\nkind: Config\ncontexts: [{name: production, context: {cluster: c, user: u}}]\n" +
		"clusters: [{name: c, cluster: {server: " + server + "}}]\nusers: [{name: u, user: {}}]\n"
	if err := os.WriteFile(kubeconfig, []byte(contexts), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", kubeconfig)
	texts := map[string]string{}
	commands, err := docs.Commands("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		texts[c.Document] += c.Text + "\n"
	}
	code := 0
	for _, cmd := range newCommand("kubectl retained", genericiooptions.NewTestIOStreamsDiscard(), &code).Commands() {
		texts["help of "+cmd.Name()] = cmd.Example
	}
	healthy := read(t, testdataDir+"healthy.yaml")
	library := libraryTemplate(t)
	names := checkpointNames(t)
	// Drop --wait, because the fake cluster has no aggregated API to wait for.
	known := strings.NewReplacer("4e61de13", names[1], "c37ac098", names[0], " --wait=1m", "", " --wait", "",
		`"$(cat head.txt)"`, log.head(), `"$good"`, names[1])
	exampleTime := regexp.MustCompile(`\S+T\S+Z`)
	run := map[string]bool{}
	for where, text := range texts {
		t.Run(where, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeExampleFiles(t, healthy)
			write(t, "nginx.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: ingress-nginx-controller}}")
			if err := os.Mkdir("ingresses", 0o755); err != nil {
				t.Fatal(err)
			}
			write(t, "ingresses/shop.yaml", plainIngress)
			write(t, "main/shop.yaml", plainIngress)
			write(t, "proposed/shop.yaml", tlsIngress)
			write(t, "template.yaml", library)
			write(t, "holdfast.pub", read(t, log.keyFile))
			log.save("records")
			for _, command := range pluginCommands(text) {
				args := append([]string{"kubectl-retained"}, strings.Fields(exampleTime.ReplaceAllString(known.Replace(command), "now"))...)
				readsCluster := !slices.Contains(args, "-f") || args[1] == "diff"
				if readsCluster && args[1] != "completion" && args[1] != "version" {
					args = append(args, "--server", server)
				}
				if slices.Contains([]string{"pause", "rollback", "resume"}, args[1]) {
					args = append(args, "--dry-run")
				}
				run[args[1]] = true
				stdin := healthy
				if args[1] == "preview" {
					stdin = plainIngress
				}
				exit, out, errOut := runPlugin(t, stdin, args...)
				mayFindNothing := args[1] == "diff" || args[1] == "history" || args[1] == "routes" && errOut != ""
				if exit == exitError || out == "" && !mayFindNothing {
					t.Errorf("kubectl retained %s: exit code %d\n%s%s", command, exit, out, errOut)
				}
			}
		})
	}
	for _, cmd := range newCommand("kubectl retained", genericiooptions.NewTestIOStreamsDiscard(), &code).Commands() {
		if !run[cmd.Name()] {
			t.Errorf("command %s has no documented example", cmd.Name())
		}
	}
}

// writeExampleFiles creates the files that the documented commands refer to.
func writeExampleFiles(t *testing.T, healthy string) {
	t.Helper()
	if err := os.MkdirAll("backup/edge", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"edge.yaml": healthy, "backup/edge/all.yaml": healthy, "secrets.yaml": healthy,
		"ingresses.yaml": plainIngress, "values.yaml": "spec: {ingress: {class: nginx}}",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// pluginCommands extracts the arguments of each "kubectl retained" command, without shell
// comments, pipes and redirections.
func pluginCommands(text string) []string {
	var found []string
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, " #")
		for part := range strings.SplitSeq(strings.NewReplacer("&&", "|", "||", "|", "kubectl-retained diff", "kubectl retained diff").Replace(line), "|") {
			command, isOurs := strings.CutPrefix(strings.TrimSpace(part), "kubectl retained ")
			if !isOurs {
				continue
			}
			command, _, _ = strings.Cut(command, " >")
			command, _, _ = strings.Cut(command, " <")
			found = append(found, command)
		}
	}
	return found
}

// startFakeCluster serves the healthy test data in every namespace and returns the server's URL.
// Its aggregated API is unavailable.
func startFakeCluster(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(storedObjects(t))
	t.Cleanup(server.Close)
	return server.URL
}

func storedObjects(t *testing.T) http.HandlerFunc {
	t.Helper()
	var list struct {
		Items []map[string]any `json:"items"`
	}
	if err := yaml.Unmarshal([]byte(read(t, testdataDir+"healthy.yaml")), &list); err != nil {
		t.Fatal(err)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		resource := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
		items := []any{}
		if resource == "ingresses" {
			items = append(items, json.RawMessage(`{"metadata": {"namespace": "a", "name": "a"}, "spec": {"ingressClassName": "nginx"}}`))
		}
		for _, item := range list.Items {
			if strings.ToLower(item["kind"].(string))+"s" == resource {
				items = append(items, item)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if strings.Contains(r.URL.Path, views.GroupName) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if err := json.NewEncoder(w).Encode(map[string]any{"kind": "List", "apiVersion": "v1", "items": items}); err != nil {
			t.Errorf("writing response: %v", err)
		}
	}
}
