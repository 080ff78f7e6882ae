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

	"github.com/holdfast-project/holdfast/test/certificates"
)

// documentedAudit are the policy and the flags of the component audit-log.
func documentedAudit(t *testing.T) (policy string, flags []string) {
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
		t.Fatalf("the component gives the flags %q", flags)
	}
	return read("policy.yaml"), flags
}

// standardOutput leads what is written to standard output from here on into a file.
func standardOutput(t *testing.T) (file string) {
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

// entries are those of an audit log that are whole: who, verb, resource, object, code.
func entries(t *testing.T, file string) map[string]bool {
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

// TestTheAuditLogNamesUserVerbAndResource, with the policy and the flags of the
// document, of those who are answered and those who are refused, and nothing of health.
func TestTheAuditLogNamesUserVerbAndResource(t *testing.T) {
	policy, flags := documentedAudit(t)
	policyFile, log := filepath.Join(t.TempDir(), "policy.yaml"), standardOutput(t)
	if err := os.WriteFile(policyFile, []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	d := newDelegator(t)
	authority := certificates.NewAuthority(t, "fronts")
	d.tell(trust(nil, authority))
	d.serve(func(o *Options) {
		all := pflag.NewFlagSet("server", pflag.ContinueOnError)
		o.AddFlags(all)
		if err := all.Parse(flags); err != nil {
			t.Fatal(err)
		}
		o.Audit.PolicyFile = policyFile // where the document mounts it
	})
	aggregator := authority.Pair(front, nil)
	d.soon("a user lists", as(aggregator, "ann"), 200)
	refused := as(aggregator, withoutRights)
	refused.path = rckpts + "/x/config"
	d.soon("a user without rights reads a configuration", refused, 403)

	wait := &testServer{T: t}
	for _, want := range []string{"ann list retainedcheckpoints/ edge/ 200", withoutRights + " get retainedcheckpoints/config edge/x 403"} {
		wait.eventually("the audit log has "+want, func() bool { return entries(t, log)[want] })
	}
	for entry := range entries(t, log) {
		if !strings.Contains(entry, "retainedcheckpoints") {
			t.Errorf("the audit log has an entry of something else: %s", entry)
		}
	}
}
