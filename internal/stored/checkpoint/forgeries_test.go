package checkpoint

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// withSecrets returns options for a HAPTIC checkpoint with secret files. lists is the number of
// file lists that the set ID covers: 6 for HAPTIC 0.10 and 7 for its main branch.
func withSecrets(lists int) fixtureOptions {
	return fixtureOptions{foreign: true, lists: lists, files: append(refFiles(), refSecretFiles(lists)...)}
}

// mapFields are the plan fields whose keys are names. firstDiffers are the lists whose first
// element is checked differently from the others.
var (
	mapFields    = []string{".backends", ".profiles", ".maps", ".crtLists"}
	firstDiffers = []string{".sections", ".files"}
)

// visitLeaves calls visit for each scalar in a JSON tree, with its path and a function that
// replaces it.
func visitLeaves(path string, value any, set func(any), visit func(path string, value any, set func(any))) {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			below := path + "." + key
			if slices.Contains(mapFields, path) {
				below = path + ".*"
			}
			visitLeaves(below, value[key], func(changed any) { value[key] = changed }, visit)
		}
	case []any:
		for i := range value {
			below := path
			if i == 0 && slices.Contains(firstDiffers, path) {
				below += ".0"
			}
			visitLeaves(below, value[i], func(changed any) { value[i] = changed }, visit)
		}
	default:
		visit(path, value, set)
	}
}

// differentValue returns a different value of the same type.
func differentValue(value any) any {
	switch value := value.(type) {
	case bool:
		return !value
	case float64:
		return value + 1
	case string:
		return value + "x"
	}
	return value
}

// forgedPlan encodes a modified plan and gives it a correct ID.
func forgedPlan(t *testing.T, tree map[string]any) string {
	t.Helper()
	tree["id"] = ""
	raw, err := json.Marshal(tree)
	if err != nil {
		t.Fatal(err)
	}
	var forged plan.Plan
	if err := json.Unmarshal(raw, &forged); err != nil {
		t.Fatal(err)
	}
	forged.ID, err = forged.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	if raw, err = forged.Marshal(); err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// HAPTIC verifies digests by re-encoding the decoded plan. A plan with an omitted, null or
// reordered field must therefore fail, even if its ID and recordDigest match the stored text.
func TestVerify_RejectsNonCanonicalPlanWithMatchingID(t *testing.T) {
	valid, _ := refPlanJSON(refConfiguration, refFiles())
	for _, change := range [][2]string{
		{`"address":"10.0.0.1",`, ``}, {`,"port":80`, `,"port":null`}, {`"shape":"dynamic",`, ``}, {`"ordered":false,`, ``},
		{`"kind":"core","name":"global"`, `"name":"global","kind":"core"`}, {`"cert":"a.pem"`, ``},
	} {
		forged := strings.Replace(valid, change[0], change[1], 1)
		from := strings.Index(forged, `"be":{`) + len(`"be":`)
		to := strings.Index(forged, `},"profiles"`)
		record := forged[from:to]
		at := strings.Index(record, `"recordDigest":"`) + len(`"recordDigest":"`)
		digest := refPlanDigest(record[:at] + `","textDigest":""}`)
		forged = forged[:from+at] + digest + forged[from+at+16:]
		id := strings.Index(forged, `"id":"`) + len(`"id":"`)
		forged = forged[:id] + refPlanDigest(forged[:id]+forged[id+16:]) + forged[id+16:]
		if v := newFixture(t, fixtureOptions{foreign: true, planJSON: forged}).verifySummary(); v.State == Verified || forged == valid {
			t.Errorf("replacing with %s the text %s: state is %s, want a failure", change[1], change[0], v.State)
		}
	}
}

// Anyone who modifies a plan can recompute its ID, so every value must also be covered by another
// check. The exceptions are the values that HAPTIC's loader ignores.
func TestVerify_DetectsForgedPlanValues(t *testing.T) {
	want := map[string][]Cause{
		".schemaVersion":         {CauseUnsupportedSchema},
		".sections.0.name":       {CauseVerified},
		".sections.0.kind":       {CauseSectionKindMismatch},
		".sections.0.textDigest": {CauseSectionMismatch},
		".sections.0.length":     {CauseSectionMismatch},
		".sections.name":         {CauseBackendsMismatch, CauseProfilesMismatch},
		".sections.kind":         {CauseSectionKindMismatch},
		".sections.textDigest":   {CauseSectionMismatch},
		".sections.length":       {CauseSectionMismatch},

		".backends.*.name":            {CauseBackendsMismatch},
		".backends.*.shape":           {CauseBackendRecordMismatch},
		".backends.*.servers.name":    {CauseBackendRecordMismatch},
		".backends.*.servers.address": {CauseBackendRecordMismatch},
		".backends.*.servers.port":    {CauseBackendRecordMismatch},
		".backends.*.bodyDigest":      {CauseBackendRecordMismatch},
		".backends.*.commentsDigest":  {CauseBackendRecordMismatch},
		".backends.*.recordDigest":    {CauseBackendRecordMismatch},
		".backends.*.textDigest":      {CauseBackendTextMismatch},
		".profiles.*.name":            {CauseProfilesMismatch},
		".profiles.*.bodyDigest":      {CauseProfileTextMismatch},

		".maps.*.path":             {CauseMapsMismatch},
		".maps.*.ordered":          {CauseVerified},
		".maps.*.entries.key":      {CauseMapEntriesMismatch},
		".maps.*.entries.value":    {CauseMapEntriesMismatch},
		".crtLists.*.path":         {CauseCRTListsMismatch},
		".crtLists.*.entries.cert": {CauseVerified},

		".files.0.path":           {CausePlanFilesMismatch},
		".files.0.kind":           {CauseFileKindMismatch},
		".files.0.reloadOnChange": {CauseVerified},
		".files.0.digest":         {CausePlanDigestMismatch},
		".files.0.size":           {CausePlanDigestMismatch},
		".files.path":             {CausePlanFilesMismatch},
		".files.kind":             {CauseFileKindMismatch},
		".files.reloadOnChange":   {CauseReloadFlagMismatch},
		".files.digest":           {CausePlanDigestMismatch, CauseSealMismatch},
		".files.size":             {CausePlanDigestMismatch},
		".files.seal":             {CauseSealMismatch},
	}
	seen := map[string]bool{".id": true}
	for _, lists := range []int{6, 7} {
		options := withSecrets(lists)
		planJSON, _ := refPlanJSON(refConfiguration, options.files)
		for n, last := 0, false; !last; n++ {
			tree := plainTree(t, planJSON)
			i := 0
			changed := ""
			last = true
			visitLeaves("", tree, nil, func(path string, value any, set func(any)) {
				if i == n {
					changed = path
					last = false
					set(differentValue(value))
				}
				i++
			})
			if last || changed == ".id" {
				continue
			}
			seen[changed] = true
			forged := options
			forged.planJSON = forgedPlan(t, tree)
			if v := newFixture(t, forged).verifySummary(); !slices.Contains(want[changed], v.Cause) {
				t.Errorf("%d lists, value %d, %s: %s, want %s: %s", lists, n, changed, v.Cause, want[changed], v.Message)
			}
		}
	}
	if len(seen) != len(want)+1 {
		t.Errorf("modified %d distinct fields, want %d", len(seen)-1, len(want))
	}
}

func plainTree(t *testing.T, text string) map[string]any {
	t.Helper()
	var tree map[string]any
	if err := json.Unmarshal([]byte(text), &tree); err != nil {
		t.Fatal(err)
	}
	return tree
}
