package apiserver

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// auditComponent returns the audit policy and flags from manifests/components/audit-log.
func auditComponent(t *testing.T) (policy string, flags []string) {
	t.Helper()
	read := func(name string) string {
		raw, err := os.ReadFile("../../manifests/components/audit-log/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	for _, match := range regexp.MustCompile(`value: (--audit-[a-z-]+=[^}\s]+)}`).FindAllStringSubmatch(read("kustomization.yaml"), -1) {
		flags = append(flags, match[1])
	}
	if len(flags) != 2 {
		t.Fatalf("the component sets the flags %q, want two", flags)
	}
	return read("policy.yaml"), flags
}

// captureStdout redirects standard output to a file until the test ends.
func captureStdout(t *testing.T) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "stdout")
	into, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	usual := os.Stdout
	os.Stdout = into
	t.Cleanup(func() {
		os.Stdout = usual
		if err := into.Close(); err != nil {
			t.Error(err)
		}
	})
	return file
}

// auditEntries returns the complete entries of an audit log, each formatted as user, verb,
// resource, object and status code.
func auditEntries(t *testing.T, file string) map[string]bool {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for line := range strings.Lines(string(raw)) {
		var entry struct {
			Kind, Verb     string
			User           struct{ Username string }
			ObjectRef      struct{ Resource, Subresource, Namespace, Name string }
			ResponseStatus struct{ Code int }
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Kind == "Event" {
			o := entry.ObjectRef
			found[fmt.Sprintf("%s %s %s/%s %s/%s %d", entry.User.Username, entry.Verb, o.Resource, o.Subresource, o.Namespace, o.Name, entry.ResponseStatus.Code)] = true
		}
	}
	return found
}

// With the policy and flags from the manifests, the audit log must record both allowed and denied
// requests, but no health checks.
func TestAuditLog_RecordsUserVerbAndResource(t *testing.T) {
	policy, flags := auditComponent(t)
	policyFile := filepath.Join(t.TempDir(), "policy.yaml")
	log := captureStdout(t)
	if err := os.WriteFile(policyFile, []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	d := newAuthFixture(t)
	ca := certificates.NewAuthority(t, "fronts")
	d.setAuthConfig(authConfig(nil, ca))
	d.serve(func(o *Options) {
		all := pflag.NewFlagSet("server", pflag.ContinueOnError)
		o.AddFlags(all)
		if err := all.Parse(flags); err != nil {
			t.Fatal(err)
		}
		o.Audit.PolicyFile = policyFile // overrides the mount path used in the manifests
	})
	aggregator := ca.Pair(frontProxyName, nil)
	d.waitForCode("a user lists", proxiedAs(aggregator, "ann"), 200)
	refused := proxiedAs(aggregator, unauthorizedUser)
	refused.path = checkpointsPath + "/x/config"
	d.waitForCode("a user without permissions reads a configuration", refused, 403)

	wait := &testServer{T: t}
	for _, want := range []string{"ann list retainedcheckpoints/ edge/ 200", unauthorizedUser + " get retainedcheckpoints/config edge/x 403"} {
		wait.eventually("the audit log has "+want, func() bool { return auditEntries(t, log)[want] })
	}
	for entry := range auditEntries(t, log) {
		if !strings.Contains(entry, "retainedcheckpoints") {
			t.Errorf("unexpected audit log entry: %s", entry)
		}
	}
}
