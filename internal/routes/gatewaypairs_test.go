package routes

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// TestGatewayPairs compares the owners, the routes and the status for each testdata/gateway/NAME.in.yaml with
// NAME.out.txt. The inputs are like those of TestPairs. A document of the kind Owners has those of the served output.
func TestGatewayPairs(t *testing.T) {
	inputs, _ := filepath.Glob("testdata/gateway/*.in.yaml") // the pattern is well-formed
	for _, input := range inputs {
		name := strings.TrimSuffix(input, ".in.yaml")
		t.Run(filepath.Base(name), func(t *testing.T) {
			in, options := readInput(t, input)
			compareWithGolden(t, name+".out.txt", summarizeGateways(decide(t, in, options)))
		})
	}
}

// A cached declaration depends on the listeners, grants and namespaces of an earlier decision.
func TestDecide_CachedRoutesFollowOtherObjects(t *testing.T) {
	in, options := readInput(t, "testdata/gateway/permissions.in.yaml")
	cached := &Decider{Options: *decide(t, in, options).objects.Options}
	for step, edit := range []func(){
		func() {},
		func() { in.Held = Objects{} },
		func() { in.GatewayAPI.Grants = nil },
		func() { in.Namespaces = nil },
		func() {
			in.GatewayAPI.Gateways[0].Annotations = map[string]string{"nginx.ingress.kubernetes.io/auth-url": "x"}
		},
	} {
		edit()
		if diff := cmp.Diff(summarizeGateways(decide(t, in, options)), summarizeGateways(cached.Decide(in))); diff != "" {
			t.Errorf("step %d (-new +cached):\n%s", step, diff)
		}
	}
}

func addGatewayObject(t testing.TB, group *gateway.Objects, document string, created metav1.Time) {
	fields := *decode[map[string]any](t, document)
	if _, isPolicy := gateway.PolicyKinds[fields["kind"].(string)]; isPolicy && fields["apiVersion"] == nil {
		gateway.TrimPolicy(fields)
		group.Policies = append(group.Policies, gateway.DecodePolicy(fields))
		return
	}

	object, err := gateway.Decode(fields)
	if err != nil {
		t.Fatal(err)
	}
	switch o := object.(type) {
	case *gateway.Gateway:
		o.CreationTimestamp = created
		group.Gateways = append(group.Gateways, o)
	case *gateway.Route:
		o.CreationTimestamp = created
		group.Routes = append(group.Routes, o)
	case *gateway.BackendTLSPolicy:
		o.CreationTimestamp = created
		group.BackendTLS = append(group.BackendTLS, o)
	case *gateway.Grant:
		group.Grants = append(group.Grants, o)
	default:
		t.Fatalf("unknown kind in %s", document)
	}
}

// summarizeGateways omits the conditions that say that all is well.
func summarizeGateways(r *Result) string {
	var out strings.Builder
	printFaults := func(subject string, conditions []metav1.Condition) {
		fmt.Fprintln(&out, subject)
		for _, c := range conditions {
			if c.Reason != c.Type {
				fmt.Fprintf(&out, "    %s=%s %s: %s\n", c.Type, c.Status, c.Reason, c.Message)
			}
		}
	}

	var owners []string
	for owner, hosts := range encodeOwners(r.Owners) {
		for _, host := range hosts {
			owners = append(owners, fmt.Sprintln("owner", host, owner))
		}
	}
	slices.Sort(owners)
	out.WriteString(strings.Join(owners, ""))

	for _, host := range r.Fleet.GatewayHosts {
		fmt.Fprintln(&out, "host", host.Host, tableNames(host, model.HTTP), tableNames(host, model.HTTPS))
	}
	for route := range r.Fleet.Routes {
		fmt.Fprintln(&out, "route", route.Site.String()+route.Path.Value, route.From.Object, strings.TrimSuffix(fmt.Sprint(rows.BackendOf(route), " ", route.Action.Status), " 0"))
	}
	for _, c := range r.Certificates {
		fmt.Fprintln(&out, "certificate", c)
	}
	byAge := func(a, b *gateway.ObjectStatus) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) }
	for _, o := range slices.SortedFunc(maps.Values(r.GatewayAPI.Objects), byAge) {
		if g := o.Gateway; g != nil {
			subject := fmt.Sprint(o.Object(), ", addresses: ", len(g.Addresses))
			if g.AttachedListenerSets != nil {
				subject += fmt.Sprint(", sets: ", *g.AttachedListenerSets)
			}
			printFaults(subject, g.Conditions)
			for _, l := range g.Listeners {
				printFaults(fmt.Sprint("  listener ", l.Name, ", routes: ", l.AttachedRoutes), l.Conditions)
			}
		}
		for _, p := range o.Parents {
			printFaults(fmt.Sprint(o.Object(), " on ", p.ParentRef.Name), p.Conditions)
		}
		for _, a := range o.Ancestors {
			printFaults(fmt.Sprint(o.Object(), " on ", a.AncestorRef.Name), a.Conditions)
		}
	}
	return out.String()
}

func tableNames(host model.GatewayHost, scheme string) (names []model.SiteName) {
	for _, table := range host.Tables[scheme] {
		names = append(names, table.Name)
	}
	return names
}
