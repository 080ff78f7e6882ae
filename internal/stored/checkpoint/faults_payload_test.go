package checkpoint

import (
	"fmt"
	"strings"
	"testing"
)

func payloadFaults() []fault {
	return append(payloadByteFaults(), append(planFaults(), descriptorFaults()...)...)
}

// repack returns a change that rewrites the outer JSON document of spec.retainedPlan and renames
// the checkpoint to match.
func repack(rewrite func(outer string) string) func(*testing.T, *fixture) {
	return func(t *testing.T, f *fixture) {
		outer := refUnpack(t, f.checkpoint.RetainedPlan)
		changed := rewrite(outer)
		if changed == outer {
			t.Fatal("the rewrite changed nothing")
		}
		f.checkpoint.RetainedPlan = refPack(changed)
		f.rename()
	}
}

func replaceIn(old, with string) func(string) string {
	return func(text string) string { return strings.Replace(text, old, with, 1) }
}

// rebuilt returns a fault that builds the fixture from modified options instead of changing it
// afterwards.
func rebuilt(name string, options fixtureOptions, state State, causes ...Cause) fault {
	return fault{name: name, options: options, change: func(*testing.T, *fixture) {}, state: state, causes: causes}
}

func payloadByteFaults() []fault {
	return []fault{
		{
			name:   "the payload is missing",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.RetainedPlan = "" },
			state:  Damaged, causes: []Cause{CausePayloadMissing, CauseReceiptMissing},
		},
		{
			name:   "the payload is not base64",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.RetainedPlan = "*" + f.checkpoint.RetainedPlan[1:] },
			state:  Damaged, causes: []Cause{CausePayloadUnreadable, CauseNameMismatch, CauseReceiptMissing},
		},
		{
			name: "the payload is truncated",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.RetainedPlan = f.checkpoint.RetainedPlan[:len(f.checkpoint.RetainedPlan)-8]
			},
			state: Damaged, causes: []Cause{CausePayloadUnreadable, CauseNameMismatch, CauseReceiptMissing},
		},
		{
			name:   "the outer layer is not JSON",
			change: repack(replaceIn("{", "[")),
			state:  Damaged, causes: []Cause{CausePayloadUnreadable, CauseReceiptMissing},
		},
		{
			name:   "the outer layer has no plan",
			change: repack(replaceIn(`"plan"`, `"plans"`)),
			state:  Damaged, causes: []Cause{CausePayloadUnreadable, CauseReceiptMissing},
		},
		{
			name:   "the inner layer does not decode",
			change: repack(replaceIn(`{"plan":"`, `{"plan":"AAAA`)),
			state:  Damaged, causes: []Cause{CausePayloadUnreadable, CauseReceiptMissing},
		},
		{
			name:   "the outer layer has an unknown field",
			change: repack(replaceIn(`{`, `{"later":{"x":[1,2]},`)),
			state:  Verified, causes: []Cause{CauseUnknownMembers},
		},
		{
			name:   "the outer layer has two plans",
			change: repack(replaceIn(`{`, `{"plan":"x",`)),
			state:  Unknown, causes: []Cause{CauseNonCanonical, CauseReceiptMissing},
		},
		{
			name:   "white space in the outer layer",
			change: repack(replaceIn(`,"artifacts":`, " ,\n\t\"artifacts\" : ")),
			state:  Verified,
		},
		{
			name:   "the evidence changed",
			change: repack(func(outer string) string { return outer[:len(outer)-6] + "0000\"}" }),
			state:  Damaged, causes: []Cause{CauseEvidenceMismatch},
		},
		{
			name: "the evidence has a different prefix",
			change: repack(func(outer string) string {
				return strings.Replace(outer, `"evidence":"sha256:`, `"evidence":"sha512:`, 1)
			}),
			state: Damaged, causes: []Cause{CauseEvidenceMismatch},
		},
		rebuilt("a backend lost a line", fixtureOptions{backends: `{"be":{"body":["server s1 10.0.0.1:80"],"comments":null}}`},
			Damaged, CauseBackendTextMismatch),
		rebuilt("a backend has an extra comment", fixtureOptions{backends: `{"be":{"body":["server s1 10.0.0.1:80","option x"],"comments":["x"]}}`},
			Damaged, CauseBackendTextMismatch),
		rebuilt("a backend has no text", fixtureOptions{backends: `{}`}, Damaged, CauseBackendsMismatch),
		rebuilt("there are no backend texts at all", fixtureOptions{backends: `null`}, Damaged, CauseBackendsMismatch),
		rebuilt("a backend is in the payload only",
			fixtureOptions{backends: strings.Replace(refBackends, "{", `{"stray":{"body":null,"comments":null},`, 1)}, Damaged, CauseBackendsMismatch),
	}
}

// planText returns the valid plan JSON with one change applied. It recomputes the ID unless keepID
// is set.
func planText(change func(string) string, keepID bool) string {
	text, id := refPlanJSON(refConfiguration, refFiles())
	changed := change(text)
	if changed == text {
		panic("the change had no effect")
	}
	if keepID {
		return changed
	}
	unnamed := strings.Replace(changed, `"id":"`+id+`"`, `"id":""`, 1)
	return strings.Replace(unnamed, `"id":""`, `"id":"`+refPlanDigest(unnamed)+`"`, 1)
}

func planFaults() []fault {
	withPlan := func(change func(string) string) fixtureOptions {
		return fixtureOptions{planJSON: planText(change, false)}
	}
	withFile := func(path, field, value string) func(string) string {
		return func(text string) string {
			at := strings.Index(text, `{"path":"`+path+`","kind"`)
			field := `"` + field + `":`
			from := at + strings.Index(text[at:], field) + len(field)
			to := from + strings.IndexAny(text[from:], ",}")
			return text[:from] + value + text[to:]
		}
	}
	onRow := func(f fault, row string) fault {
		f.row = row
		return f
	}
	// The fixture's receipt names the original plan ID, so any plan with a different ID also
	// reports ReceiptMissing.
	return []fault{
		rebuilt("a plan field changed but the ID did not", fixtureOptions{planJSON: planText(replaceIn(`"name":"global"`, `"name":"other"`), true)},
			Damaged, CausePlanIDMismatch),
		rebuilt("the plan ID changed", fixtureOptions{planJSON: planText(replaceIn(`"id":"`, `"id":"0`), true)},
			Damaged, CausePlanIDMismatch, CauseReceiptMissing),
		rebuilt("the plan ID is empty", fixtureOptions{planJSON: planText(func(text string) string {
			_, id := refPlanJSON(refConfiguration, refFiles())
			return strings.Replace(text, id, "", 1)
		}, true)}, Damaged, CausePlanIDMismatch, CauseReceiptMissing),
		rebuilt("the plan is null", fixtureOptions{planJSON: "null"}, Damaged, append(nullPlan(), CauseReceiptMissing)...),
		rebuilt("the plan has a newer schema version", fixtureOptions{planJSON: planText(replaceIn(`:1,`, `:2,`), true)},
			Unknown, CauseUnsupportedSchema, CauseReceiptMissing),
		rebuilt("the plan has an unknown field", withPlan(replaceIn(`"name":"be"`, `"color":"red","name":"be"`)),
			Verified, CauseUnknownMembers, CauseReceiptMissing),
		rebuilt("the plan has a duplicate field", withPlan(replaceIn(`"profiles":{`, `"profiles":{},"profiles":{`)),
			Unknown, CauseNonCanonical, CauseReceiptMissing),
		rebuilt("a section is one byte short", withPlan(replaceIn(`"length":21`, `"length":20`)),
			Damaged, CauseSectionMismatch, CauseSectionMismatch, CauseSectionMismatch, CauseSectionMismatch, CauseReceiptMissing),
		rebuilt("a section is longer than the configuration", withPlan(replaceIn(`"length":21`, `"length":2100`)),
			Damaged, CauseSectionMismatch, CauseReceiptMissing),
		rebuilt("a section has a negative length", withPlan(replaceIn(`"length":21`, `"length":-1`)),
			Damaged, CauseSectionMismatch, CauseReceiptMissing),
		rebuilt("a section has a different digest", withPlan(replaceIn(`"textDigest":"`, `"textDigest":"0`)),
			Damaged, CauseSectionMismatch, CauseReceiptMissing),
		rebuilt("a section is missing", withPlan(func(text string) string {
			from := strings.Index(text, `,{"kind":"backend"`)
			to := strings.Index(text, `],"backends"`)
			return text[:from] + text[to:]
		}), Damaged, CauseSectionMismatch, CauseBackendsMismatch, CauseReceiptMissing),
		rebuilt("a backend has two sections", withPlan(replaceIn(`{"kind":"backend"`, `{"kind":"backend","name":"be","textDigest":"`+
			refPlanDigest("")+`","length":0},{"kind":"backend"`)), Damaged, CauseBackendTextMismatch, CauseDuplicateSection, CauseReceiptMissing),
		rebuilt("a profile has two sections", withPlan(replaceIn(`{"kind":"profile"`, `{"kind":"profile","name":"http","textDigest":"`+
			refPlanDigest("")+`","length":0},{"kind":"profile"`)), Damaged, CauseProfileTextMismatch, CauseDuplicateSection, CauseReceiptMissing),
		rebuilt("recordDigest covers textDigest", withPlan(hashedWithText), Damaged, CauseBackendRecordMismatch, CauseReceiptMissing),
		rebuilt("a profile has no section", withPlan(replaceIn(`"profiles":{`, `"profiles":{"a":{"name":"a","bodyDigest":""},`)),
			Damaged, CauseProfilesMismatch, CauseReceiptMissing),
		rebuilt("a profile section has no profile", withPlan(replaceIn(`"profiles":{"http"`, `"profiles":{},"later":{"http"`)),
			Damaged, CauseUnknownMembers, CauseProfilesMismatch, CauseReceiptMissing),
		rebuilt("the plan has map entries for a file that is not a map", withPlan(replaceIn(`"maps":{`, `"maps":{"general/503.http":{"path":"general/503.http","ordered":true},`)),
			Damaged, CauseMapsMismatch, CauseReceiptMissing),
		rebuilt("too many sections", withPlan(replaceIn(`"sections":[`, `"sections":[`+strings.Repeat("{},", 65536))),
			Damaged, CauseTooManySections, CauseReceiptMissing),
		rebuilt("too many plan files", withPlan(replaceIn(`"files":[`, `"files":[`+strings.Repeat("{},", MaxFiles))),
			Damaged, CauseTooManyFiles, CauseReceiptMissing),
		rebuilt("a plan file has a different path", withPlan(replaceIn(`{"path":"`+generalRow, `{"path":"general/other.http`)),
			Damaged, CausePlanFilesMismatch, CausePlanFilesMismatch, CauseReceiptMissing),
		rebuilt("the plan has no file for the configuration", withPlan(replaceIn(`{"path":"haproxy.cfg"`, `{"path":"other.cfg"`)),
			Damaged, CausePlanFilesMismatch, CausePlanFilesMismatch, CauseReceiptMissing),
		rebuilt("a plan file occurs twice", withPlan(replaceIn(`"files":[`, `"files":[{"path":"maps/host.map","kind":"map","reloadOnChange":false,"digest":"`+
			refPlanDigest(refFiles()[0].content)+`","size":`+fmt.Sprint(len(refFiles()[0].content))+`},`)),
			Damaged, CausePlanFilesMismatch, CauseReceiptMissing),
		rebuilt("the configuration's size differs from the plan", withPlan(withFile("haproxy.cfg", "size", "1")),
			Damaged, CausePlanDigestMismatch, CauseReceiptMissing),
		rebuilt("the configuration's digest differs from the plan", withPlan(withFile("haproxy.cfg", "digest", `"0123456789abcdef"`)),
			Damaged, CausePlanDigestMismatch, CauseReceiptMissing),
		onRow(rebuilt("a file's size differs from the plan", withPlan(withFile(certificateRow, "size", "1")),
			Damaged, CausePlanDigestMismatch, CauseReceiptMissing), certificateRow),
		onRow(rebuilt("a file's digest differs from the plan", withPlan(withFile(certificateRow, "digest", `"0123456789abcdef"`)),
			Damaged, CausePlanDigestMismatch, CauseReceiptMissing), certificateRow),
		onRow(rebuilt("a map's entries differ from the plan", withPlan(replaceIn(`"value":"be one"`, `"value":"be two"`)),
			Damaged, CauseMapEntriesMismatch, CauseReceiptMissing), mapRow),
		rebuilt("the plan has no maps", withPlan(func(text string) string {
			from := strings.Index(text, `"maps":{`)
			to := strings.Index(text, `,"files":[`)
			return text[:from] + `"maps":null` + text[to:]
		}), Damaged, CauseMapsMismatch, CauseMapsMismatch, CauseReceiptMissing),
	}
}

// hashedWithText gives the backend a recordDigest that also covers textDigest.
func hashedWithText(text string) string {
	_, record, _ := strings.Cut(text, `"backends":{"be":`)
	record, _, _ = strings.Cut(record, `},"profiles"`)
	start, rest, _ := strings.Cut(record, `"recordDigest":"`)
	start += `"recordDigest":"`
	return strings.Replace(text, record, start+refPlanDigest(start+rest[16:])+rest[16:], 1)
}

// nullPlan returns the causes expected for a payload without a plan.
func nullPlan() []Cause { return []Cause{CausePayloadUnreadable} }

func descriptorFaults() []fault {
	change := func(old, with string) func(*testing.T, *fixture) { return repack(replaceIn(old, with)) }
	return []fault{
		{
			name:   "an artifact has an unknown family",
			change: change(`{"Family":5`, `{"Family":9`),
			state:  Unknown, row: "ssl/list.txt", causes: []Cause{CauseUnsupportedFamily, CauseUnsupportedFamily, CauseUnsupportedFamily},
		},
		{
			name:   "an artifact's family number does not fit in a byte",
			change: change(`{"Family":5`, `{"Family":500`),
			state:  Unknown, row: "ssl/list.txt", causes: []Cause{CauseUnsupportedFamily, CauseUnsupportedFamily, CauseUnsupportedFamily},
		},
		{
			name:   "an artifact is declared as another family",
			change: change(`{"Family":2`, `{"Family":6`),
			state:  Damaged, row: generalRow, causes: []Cause{CauseFileKindMismatch, CauseFamilyMismatch},
		},
		{
			name: "an artifact is not declared",
			change: repack(func(outer string) string {
				from := strings.Index(outer, `{"Family":3`)
				to := strings.Index(outer, `{"Family":4`)
				return outer[:from] + outer[to:]
			}),
			state: Damaged, row: certificateRow, causes: []Cause{CausePlanFilesMismatch, CauseUndeclaredChild},
		},
		{
			name: "no artifact is declared",
			change: repack(func(outer string) string {
				from := strings.Index(outer, `[{"Family":1`)
				to := strings.Index(outer, `,"evidence"`)
				return outer[:from] + "null" + outer[to:]
			}),
			state: Damaged, row: "every", causes: append(repeat(CausePlanFilesMismatch, 7), repeat(CauseUndeclaredChild, 7)...),
		},
		{
			name:   "an artifact is declared with a different path",
			change: change(`"Path":"/etc/haproxy/ssl/a_example.pem"`, `"Path":"/etc/haproxy/ssl/other.pem"`),
			state:  Damaged, row: certificateRow, causes: []Cause{CausePathMismatch},
		},
		{
			name:   "an artifact is declared with the path of another artifact",
			change: change(`"Path":"/etc/haproxy/maps/void.map"`, `"Path":"/etc/haproxy/maps/host.map"`),
			state:  Damaged, row: "maps/void.map", causes: []Cause{CauseDuplicateArtifact, CausePathMismatch},
		},
		{
			name:   "a general file is declared with a different name",
			change: change(`"Name":"503.http"`, `"Name":"504.http"`),
			state:  Damaged, row: generalRow, causes: []Cause{CauseFileNameMismatch},
		},
		{
			name:   "an artifact's reload flag changed",
			change: change(`"ReloadOnChange":true`, `"ReloadOnChange":false`),
			state:  Damaged, causes: []Cause{CauseReloadFlagMismatch},
		},
		{
			name:   "an artifact has the configuration's runtime path",
			change: change(`"RuntimePath":"maps/void.map"`, `"RuntimePath":"haproxy.cfg"`),
			state:  Damaged, row: "maps/void.map",
			causes: []Cause{CauseDuplicatePath, CausePlanFilesMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "two artifacts share a runtime path",
			change: change(`"RuntimePath":"maps/void.map"`, `"RuntimePath":"general/503.http"`),
			state:  Damaged, row: "maps/void.map",
			causes: []Cause{CauseDuplicatePath, CausePlanFilesMismatch, CauseFileKindMismatch, CauseMapsMismatch, CausePlanDigestMismatch},
		},
		{
			name:   "a non-secret artifact has a seal",
			change: change(`"RuntimePath":"maps/void.map"`, `"RuntimePath":"maps/void.map","Seal":"x"`),
			state:  Damaged, causes: []Cause{CauseSealMismatch, CauseSealMismatch},
		},
		{
			name: "a secret file's seal differs from its child's", options: withSecrets(6),
			change: onChild("secrets/sso", func(c *StoredChild) { c.Seal = "other" }),
			state:  Damaged, row: "secrets/sso", causes: []Cause{CauseChildNameMismatch, CauseSealMismatch, CauseSealUnverifiable},
		},
		{
			name: "a secret file is labelled as read by HAProxy", options: withSecrets(7),
			change: onChild("secrets/sso", func(c *StoredChild) { c.HAProxyReads = true }),
			state:  Damaged, row: "secrets/sso", causes: []Cause{CauseReloadFlagMismatch, CauseSealUnverifiable},
		},
		{
			name: "a sensitive map has a different length", options: withSecrets(7),
			change: onChild("maps/keys.map", func(c *StoredChild) { c.Text += "x"; c.Checksum = refChecksum(c.Text) }),
			state:  Damaged, row: "maps/keys.map", causes: []Cause{CausePlanDigestMismatch, CauseSealUnverifiable},
		},
		{
			name:   "two artifacts are stored under the same name",
			change: change(`"Path":"/etc/haproxy/ssl/list.txt"`, `"Path":"/503.http"`),
			state:  Damaged, row: "ssl/list.txt", causes: []Cause{CauseDuplicateArtifact, CausePathMismatch},
		},
		{
			name:   "an artifact has no runtime path",
			change: change(`"RuntimePath":"maps/void.map"`, `"RuntimePath":""`),
			state:  Damaged, causes: []Cause{CausePlanFilesMismatch, CausePlanFilesMismatch},
		},
	}
}
