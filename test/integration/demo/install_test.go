//go:build integration

package demo

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// testedElsewhere reports whether another test runs the command.
func testedElsewhere(c docs.Command) bool {
	switch c.Heading {
	case "Install audit mode with kustomize", "Uninstall audit mode":
		return true // TestUninstall_DocumentedCommandsLeaveNothing
	case "Run two API servers":
		return true // TestHighAvailability_ReplicasActAsOneServer
	case "Remove ownerless checkpoints":
		return true // TestBackup_RestoresIntoEmptyCluster
	case "Serve it from both fleets", "Remove it from the old fleet":
		return true // the platform benchmark in test/bench
	}
	if c.Document == emergencyPage {
		return true // TestEmergency_DocumentedCommandsWork
	}
	if usesChangeLog(c) {
		return true // TestChangeLog_AnswersAnAuditor
	}
	return inTutorial(c) // TestTutorials_DocumentedCommandsWork
}

// changesPin matches the commands that ask for confirmation. The outage tests run them without --dry-run.
var changesPin = regexp.MustCompile(` retained (pause|rollback|resume)`)

// findsChanges matches the commands that must exit with 1, because ingresses.yaml adds a route.
var findsChanges = regexp.MustCompile(` retained diff .*-f ingresses\.yaml`)

// mayFailAtFirst matches the commands that the test retries. The status command may not know yet
// about a pod that just became ready, kube-apiserver lists a group in discovery shortly after it
// becomes available, and a new RoleBinding takes a moment to apply.
var mayFailAtFirst = regexp.MustCompile(` (retained (status|check)|get (retainedcheckpoints|dintent))`)

// TestInstall_DocumentedCommandsWork installs Holdfast on an empty cluster with the commands in
// docs/tasks/install.md, runs the commands of all other documents against it, and uninstalls it in both
// documented ways.
func TestInstall_DocumentedCommandsWork(t *testing.T) {
	effort.Require(t, effort.Nightly)
	onOwnCluster(t)
	dir := copyManifests(t)
	ran := map[string]bool{}
	examples := strings.NewReplacer()
	run := func(commands []docs.Command) {
		for _, c := range commands {
			ran[c.Text] = true
			c.Text = changesPin.ReplaceAllString(c.Text, "$0 --dry-run")
			if findsChanges.MatchString(c.Text) {
				c.Text = "set +e\n" + c.Text + "\ntest $? = 1"
			}
			if mayFailAtFirst.MatchString(c.Text) {
				eventually(t, c.Text, func(ctx context.Context) error { return tryDocumented(ctx, dir, examples.Replace(c.Text)) })
				continue
			}
			if c.Heading == "Replace a CA" {
				replaceFleetCA(t, dir, c.Text)
				examples = exampleReplacer(t)
				continue
			}
			runDocumented(t, dir, examples.Replace(c.Text))
		}
	}
	purges := docs.UnderHeading("manage-the-change-log.md", "Purge content")
	removes := func(c docs.Command) bool { return strings.Contains(c.Text, " delete ") && !purges(c) }
	full := docs.UnderHeading("install.md", "Install with kustomize")
	began := time.Now()
	run(documentedCommands(t, full))
	eventually(t, "the newest checkpoint is recoverable", recoverable)
	fmt.Printf("install: a checkpoint was recoverable %.0f s after the first command\n", time.Since(began).Seconds())
	examples = exampleReplacer(t)
	createExampleInputs(t, dir)

	run(documentedCommands(t, func(c docs.Command) bool {
		return !testedElsewhere(c) && !full(c) && !removes(c) && !purges(c) && !strings.Contains(c.Text, " krew ")
	}))
	run(documentedCommands(t, purges)) // last, because diff needs the content

	refused := docs.UnderHeading("install.md", "If the cluster already has HAPTIC")
	run(documentedCommands(t, func(c docs.Command) bool { return refused(c) && removes(c) }))
	for name := range strings.Lines(installedObjects(t, dir)) {
		if !strings.HasPrefix(name, "customresourcedefinition") {
			t.Errorf("left behind after cleaning up a rejected installation: %s", name)
		}
	}
	run(documentedCommands(t, func(c docs.Command) bool { return c.Document == "upgrade.md" && removes(c) }))
	run(documentedCommands(t, full)[:1])
	run(documentedCommands(t, docs.UnderHeading("uninstall.md", "Uninstall full mode")))
	if names := installedObjects(t, dir) + kube(t, "get", "clusterroles,clusterrolebindings,crd", "-o", "name"); strings.Contains(names, "holdfast") || strings.Contains(names, "haptic") {
		t.Errorf("left behind after uninstalling:\n%s", names)
	}

	for _, c := range documentedCommands(t, func(docs.Command) bool { return true }) {
		if !ran[c.Text] && !testedElsewhere(c) && !strings.Contains(c.Text, " krew ") {
			t.Errorf("no test runs %s", c)
		}
	}
}

// createExampleInputs creates the objects and files that the documents expect their reader to have.
func createExampleInputs(t *testing.T, dir string) {
	t.Helper()
	// Some commands impersonate the auditor of the examples.
	kube(t, "apply", "-f", "../../../examples/auditor.yaml")

	// The roles of a team need its namespace, and the resources of the Gateway API.
	kube(t, "create", "namespace", web)
	runDocumented(t, ".", `kubectl apply --server-side -f "$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/standard"`)
	kube(t, "wait", "--for=condition=Established", "crd", "--all")

	// The migration guide expects an Ingress of ingress-nginx, an overlay with its manifests, and a values file.
	kube(t, "create", "service", "clusterip", "old", "-n", "default", "--tcp=80")
	kube(t, "create", "ingress", "old", "-n", "default", "--class=nginx", "--rule=old.example/*=old:80")
	runDocumented(t, dir, "mkdir -p overlays/production")
	runDocumented(t, dir, "kubectl get -n default service/old ingress/old -o yaml > overlays/production/old.yaml")
	runDocumented(t, dir, "echo 'resources: [old.yaml]' > overlays/production/kustomization.yaml")
	runDocumented(t, dir, "echo 'spec: {ingress: {class: nginx}}' > values.yaml")
	runDocumented(t, dir, "echo '{apiVersion: v1, kind: ConfigMap, metadata: {name: ingress-nginx-controller}}' > nginx.yaml")
	runDocumented(t, dir, "mkdir -p ingresses")
	runDocumented(t, dir, "cp overlays/production/old.yaml ingresses/")

	// The diff command expects the manifests of two branches, a template and a new Ingress.
	runDocumented(t, dir, "cp -r ingresses main")
	runDocumented(t, dir, "cp -r ingresses proposed")
	runDocumented(t, dir, "cp manifests/examples/ingress.yaml template.yaml")
	runDocumented(t, dir, "kubectl create ingress new -n default --class=holdfast --rule='new.example/*=old:80' --dry-run=client -o yaml > ingresses.yaml")

	// The installed manifests take the place of an earlier release's install files.
	runDocumented(t, dir, "kubectl kustomize manifests/examples > install-ingress.yaml")
	runDocumented(t, dir, "kubectl kustomize manifests/overlays/full > install-full.yaml")
}

// replaceFleetCA runs the documented command and waits for its effect. The new CA issues a new fallback certificate,
// so the output changes, and later commands need its checkpoint.
func replaceFleetCA(t *testing.T, dir, line string) {
	t.Helper()
	before := mustNewest(t).Status.Checksum
	runDocumented(t, dir, line)
	eventually(t, "the new fallback certificate has a recoverable checkpoint", func(ctx context.Context) error {
		found, err := newest(ctx)
		if err != nil {
			return err
		}
		if found.Status.Checksum == before {
			return fmt.Errorf("the newest checkpoint is still %s", before)
		}
		return recoverable(ctx)
	})
}

// exampleReplacer replaces the example values in the documentation with values from this cluster.
func exampleReplacer(t *testing.T) *strings.Replacer {
	t.Helper()
	stored := mustNewest(t)
	return strings.NewReplacer(
		" 1h now", " 1s now", // the change log is less than an hour old
		"4e61de13", stored.Name, "c37ac098", stored.Name, "maps/hosts.map", artifactOf(t, stored, "Map").Path,
		"-n haptic", "-n "+fleet, "--context production", "", "/usr/sbin/haproxy", os.Getenv(owncluster.BinVariable)+"/haproxy")
}

// installedObjects lists the objects of the full overlay that exist in the cluster.
func installedObjects(t *testing.T, dir string) string {
	t.Helper()
	return kube(t, "get", "--ignore-not-found", "-o", "name", "-k", dir+"/manifests/overlays/full")
}
