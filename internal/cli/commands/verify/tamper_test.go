package verify

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// verifyBytes verifies the input as if it were read from standard input.
func verifyBytes(input []byte) (*source.Report, error) {
	in, err := clitest.Stdin(input).Read()
	if err != nil {
		return nil, err
	}
	return source.Verify(in)
}

// uncheckedFields lists, as "kind path", the fields that recovery does not depend on. A change to
// any other field must be reported.
var uncheckedFields = []string{
	"* metadata.annotations.haproxy-haptic.org/auxiliary-claim",
	"* metadata.creationTimestamp",
	"* metadata.ownerReferences.0.blockOwnerDeletion",
	"* metadata.resourceVersion",
	// These labels are only used for garbage collection, so a change is just a note.
	"HAProxyCfg metadata.labels.haproxy-haptic.org/retained-for",
	"HAProxyCfg metadata.labels.haproxy-haptic.org/template-config",
	// File objects are referenced by name. Their UID is only displayed.
	"HAProxyMapFile metadata.uid", "HAProxyGeneralFile metadata.uid", "HAProxyCRTListFile metadata.uid", "Secret metadata.uid",
	// These are base names of the path, and the full path is verified.
	"HAProxyMapFile spec.mapName", "HAProxyCRTListFile spec.listName",
	// The path of the configuration file is not part of an output.
	"HAProxyCfg spec.path",
	// A receipt needs only one of the two plan IDs, and can come from any pod.
	"HAProxyCfg status.deployedToPods.0.runningPlanID", "HAProxyCfg status.deployedToPods.0.workerOpsPlanID",
	"HAProxyCfg status.deployedToPods.0.podName", "HAProxyCfg status.deployedToPods.0.podUID", "HAProxyCfg status.deployedToPods.0.podRuntimeID",
	// Only the pointers of the ordinary output are verified.
	"ordinary metadata.uid", "ordinary metadata.labels.haproxy-haptic.org/template-config",
	"ordinary spec.path", "ordinary spec.content", "ordinary spec.checksum",
	"ordinary status.deployedToPods.0.*",
	// Templates and Leases affect the intent, not verification.
	"HAProxyTemplateConfig spec.*", "HAProxyTemplateConfig status.*", "Lease *",
}

// leaf is one scalar field in a decoded JSON object.
type leaf struct {
	path string
	set  func(value any)
	old  any
}

func leaves(value any, path string, set func(any)) []leaf {
	var found []leaf
	join := func(key string) string { return strings.TrimPrefix(path+"."+key, ".") }
	switch v := value.(type) {
	case map[string]any:
		for key, member := range v {
			found = append(found, leaves(member, join(key), func(changed any) { v[key] = changed })...)
		}
	case []any:
		for i, item := range v {
			found = append(found, leaves(item, join(fmt.Sprint(i)), func(changed any) { v[i] = changed })...)
		}
	default:
		found = append(found, leaf{path, set, v})
	}
	return found
}

// tampered returns a different value of the same type and format.
func tampered(t *testing.T, l leaf, kind string) any {
	switch old := l.old.(type) {
	case bool:
		return !old
	case float64:
		return old + 1
	case string:
		if strings.HasSuffix(l.path, "creationTimestamp") || strings.HasSuffix(l.path, "acquireTime") {
			return strings.Replace(old, "2026", "2025", 1)
		}
		if kind == "Secret" && strings.HasPrefix(l.path, "data.") {
			raw, err := base64.StdEncoding.DecodeString(old)
			if err != nil {
				t.Fatal(err)
			}
			return base64.StdEncoding.EncodeToString(append([]byte("x"), raw...))
		}
		return "x" + old
	}
	t.Fatalf("%s is a %T", l.path, l.old)
	return nil
}

func isUnchecked(kind, path string) bool {
	for _, rule := range uncheckedFields {
		ruleKind, rulePath, _ := strings.Cut(rule, " ")
		prefix, open := strings.CutSuffix(rulePath, "*")
		if (ruleKind == "*" || ruleKind == kind) && (path == rulePath || open && strings.HasPrefix(path, prefix)) {
			return true
		}
	}
	return false
}

// The test changes every field of every stored object, one at a time. It also prints each report
// in all formats to check that none leaks a key.
func TestVerify_DetectsEveryTamperedField(t *testing.T) {
	e := clitest.New(t)
	e.Others = nil
	items := clitest.Untyped(t, e.Stored())
	list := map[string]any{"apiVersion": "v1", "kind": "List", "items": items}
	changes := 0
	for _, item := range items.([]any) {
		object := item.(map[string]any)
		kind := object["kind"].(string)
		if object["metadata"].(map[string]any)["name"] == e.Ordinary.Name {
			kind = "ordinary"
		}
		for _, l := range leaves(item, "", nil) {
			if l.path == "apiVersion" || l.path == "kind" || l.path == "metadata.namespace" || l.old == nil {
				continue // changing these would make it a different object
			}
			l.set(tampered(t, l, kind))
			report, err := verifyBytes(clitest.MarshalJSON(t, list))
			l.set(l.old)
			if err != nil {
				t.Errorf("%s %s: %v", kind, l.path, err)
				continue
			}
			changes++
			if reported := report.Result() != source.ResultVerified; reported == isUnchecked(kind, l.path) {
				t.Errorf("%s %s: findings %v, result %d", kind, l.path, clitest.Findings(report), report.Result())
			}
			mustNotLeak(t, report)
		}
	}
	if changes < 200 {
		t.Errorf("only %d fields were changed", changes)
	}
	if diff := cmp.Diff(source.ResultVerified, clitest.VerifyBytes(t, clitest.MarshalJSON(t, list)).Result()); diff != "" {
		t.Errorf("all changes undone (-want +got):\n%s", diff)
	}
}

func mustNotLeak(t *testing.T, report *source.Report) {
	t.Helper()
	var out bytes.Buffer
	for _, format := range display.TableFormats {
		if err := Print(&out, &out, report, format, false); err != nil {
			t.Fatal(err)
		}
	}
	for _, secret := range []string{
		clitest.KeyBytes, clitest.ConfigBytes, "PRIVATE KEY", "shop.example", "old.example",
		base64.StdEncoding.EncodeToString([]byte("-----BEGIN PRIVATE KEY-----\n"))[:24],
	} {
		if strings.Contains(out.String(), secret) {
			t.Fatalf("report leaks %q:\n%s", secret, out.String())
		}
	}
}
