//go:build integration

package aggregation

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestDiscovery_NamesDoNotCollide checks that our resource names and short names shadow no other
// resource. Our resources must also be in no category but ours, so that "kubectl get all" does not depend on
// our server.
func TestDiscovery_NamesDoNotCollide(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	serve(t, "")
	var lists []*metav1.APIResourceList
	eventually(t, "discovery is complete", settleTimeout, func(context.Context) error {
		_, found, err := discovery.NewDiscoveryClientForConfigOrDie(owncluster.Config(t)).ServerGroupsAndResources()
		lists = found
		return err
	})
	ours := map[string]bool{}
	others := map[string]string{}
	for _, list := range lists {
		for i := range list.APIResources {
			r := &list.APIResources[i]
			for _, name := range append(slices.Clone(r.ShortNames), r.Name, r.SingularName, strings.ToLower(r.Kind)) {
				if list.GroupVersion == group+"/v1alpha1" {
					ours[name] = true
				} else {
					others[name] = list.GroupVersion + " " + r.Name
				}
			}
			if list.GroupVersion == group+"/v1alpha1" && len(r.Categories) > 0 && !slices.Equal(r.Categories, []string{"holdfast"}) {
				t.Errorf("%s has the categories %v, want only holdfast", r.Name, r.Categories)
			}
		}
	}
	if !ours["rckpt"] || !ours["dintent"] || others["rc"] == "" {
		t.Fatalf("discovery lacks rckpt, dintent or rc; our names are %v", ours)
	}
	for name := range ours {
		if other, taken := others[name]; taken && name != "" {
			t.Errorf("%q is also a name of %s", name, other)
		}
	}
}

// TestOpenAPI_DefinesOurKindsOnce checks our group's OpenAPI v3 document, and the OpenAPI v2
// document in which the aggregator merges all groups.
func TestOpenAPI_DefinesOurKindsOnce(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	serve(t, "")
	merged := aggregator(t, owncluster.Config(t))
	var v3 struct {
		Paths      map[string]json.RawMessage
		Components struct{ Schemas map[string]definition }
	}
	// The aggregator downloads our documents some time after the APIService becomes available.
	var text string
	eventually(t, "the OpenAPI v3 document is served", openAPITimeout, func(ctx context.Context) (err error) {
		text, err = getJSON(ctx, merged, "/openapi/v3"+groupPath, &v3)
		return err
	})
	checkRefsResolve(t, text, v3.Components.Schemas)
	for path := range v3.Paths {
		if !strings.HasPrefix(path, groupPath) {
			t.Errorf("our OpenAPI document has the path %s of another group", path)
		}
	}
	checkOnlyOurKinds(t, v3.Components.Schemas)
	var v2 struct{ Definitions map[string]definition }
	eventually(t, "the schema is merged", openAPITimeout, func(ctx context.Context) (err error) {
		if text, err = getJSON(ctx, merged, "/openapi/v2", &v2); err != nil {
			return err
		}
		if _, found := v2.Definitions["org.haproxy-haptic.retained.v1alpha1.RetainedCheckpoint"]; !found {
			return fmt.Errorf("none of the %d definitions is RetainedCheckpoint", len(v2.Definitions))
		}
		return nil
	})
	checkRefsResolve(t, text, v2.Definitions)
	ours := map[string]definition{}
	for name, d := range v2.Definitions {
		if strings.HasPrefix(name, "org.haproxy-haptic.retained.") {
			ours[name] = d
		}
	}
	checkOnlyOurKinds(t, ours)
}

type definition struct {
	Kinds []struct{ Group, Kind string } `json:"x-kubernetes-group-version-kind"`
}

// checkOnlyOurKinds checks that each of our kinds has exactly one schema, and that no schema
// claims a kind of another group.
func checkOnlyOurKinds(t *testing.T, schemas map[string]definition) {
	t.Helper()
	found := map[string]int{}
	for name, s := range schemas {
		if len(s.Kinds) != 1 || !strings.HasPrefix(name, "org.haproxy-haptic.") {
			continue // not a top-level kind, or a type that all groups share
		}
		if s.Kinds[0].Group != group {
			t.Errorf("schema %s has a kind of another group: %v", name, s.Kinds)
		}
		found[s.Kinds[0].Kind]++
	}
	for _, kind := range []string{"RetainedCheckpoint", "RetainedCheckpointList", "DeploymentIntent", "DeploymentIntentList"} {
		if found[kind] != 1 {
			t.Errorf("%s has %d schemas, want 1", kind, found[kind])
		}
		delete(found, kind)
	}
	if len(found) > 0 {
		t.Errorf("unexpected kinds: %v", found)
	}
}

var reference = regexp.MustCompile(`"\$ref":"#/(?:components/schemas|definitions)/([^"]+)"`)

// checkRefsResolve checks that every $ref in the document names one of the schemas.
func checkRefsResolve(t *testing.T, document string, schemas map[string]definition) {
	t.Helper()
	references := reference.FindAllStringSubmatch(document, -1)
	if len(references) == 0 {
		t.Error("the document has no $ref")
	}
	for _, match := range references {
		if _, found := schemas[match[1]]; !found {
			t.Errorf("the document refers to the missing schema %s", match[1])
		}
	}
}

// getJSON decodes a response into the given value and returns the raw body.
func getJSON(ctx context.Context, c client, path string, into any) (string, error) {
	got, err := c.get(ctx, path)
	if err != nil {
		return "", err
	}
	if got.Status != http.StatusOK {
		return "", fmt.Errorf("GET %s returned status %d", path, got.Status)
	}
	return got.Body, json.Unmarshal([]byte(got.Body), into)
}
