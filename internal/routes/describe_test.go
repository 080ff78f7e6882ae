package routes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// verificationDigest depends on a CA, which is new in each run.
var verificationDigest = regexp.MustCompile(`\.verified-\w+`)

// describeResult returns a section of an output of TestRulePairs.
func describeResult(t *testing.T, in *Input, r *Result) string {
	var out strings.Builder
	owners := storedOwners(t, r)
	for _, host := range slices.Sorted(maps.Keys(owners)) {
		fmt.Fprintln(&out, "owner", host, owners[host])
	}

	for _, site := range r.Fleet.Sites {
		if site.Name.IsTable() {
			continue // its routes are listed for each host that gets them
		}
		for _, route := range site.Routes {
			fmt.Fprintln(&out, "route", describeRoute(site.Name.Host, route)+noteIf(site.OnlyChallenges))
		}
		if site.Passthrough != nil {
			fmt.Fprintln(&out, "passthrough", describeRoute(site.Name.Host, site.Passthrough))
		}
	}
	for _, i := range slices.Concat(in.Waiting.Ingresses, in.Held.Ingresses) {
		for name := range strings.SplitSeq(i.Annotations["nginx.ingress.kubernetes.io/server-alias"], ",") {
			if site := r.Fleet.Site(name); site != nil && len(site.Routes) == 0 {
				fmt.Fprintln(&out, "reserved alias", name)
			}
		}
	}
	for _, host := range r.Fleet.GatewayHosts {
		for _, scheme := range slices.Sorted(maps.Keys(host.Tables)) {
			for _, table := range host.Tables[scheme] {
				for _, route := range table.Routes {
					fmt.Fprintln(&out, "route", describeRoute(scheme+"://"+host.Host, route)+noteIf(host.OnlyChallenges != nil))
				}
			}
		}
	}
	for _, site := range r.Fleet.Sites {
		for _, p := range site.ProtectedPaths {
			routes := map[bool]string{false: "routes", true: "rewrites"}[p.Rewritten]
			fmt.Fprintf(&out, "other %s to %s refuse %s%s, which %s protects\n", routes, p.Service, site.Name, describePath(p.Path), p.ProtectedBy)
		}
	}
	for _, c := range r.Certificates {
		fmt.Fprintln(&out, "certificate", c.Secret, "for", strings.Join(c.Filters, " "))
	}

	for _, i := range in.Ingresses {
		if !slices.Contains(r.Served, i) {
			fmt.Fprintf(&out, "not in the fleet: Ingress %s/%s\n", i.Namespace, i.Name)
		}
	}
	for _, i := range r.Unserved {
		fmt.Fprintf(&out, "no address: Ingress %s/%s\n", i.Namespace, i.Name)
	}
	for _, p := range r.Problems {
		fmt.Fprintf(&out, "problem %s %s: %s\n", p.Object, p.Reason, p.ForTenant().Text())
	}
	return verificationDigest.ReplaceAllString(out.String(), ".verified")
}

func noteIf(onlyChallenges bool) string {
	if onlyChallenges {
		return ", only for challenges"
	}
	return ""
}

// storedOwners returns the owner of each host, as a checkpoint stores it.
func storedOwners(t *testing.T, r *Result) map[string]string {
	header, _, _ := strings.Cut(string(EncodeOutcomes(r, StoredTemplate{})), "\n")
	owners := map[string]string{}
	for owner, hosts := range decode[struct{ Hosts map[string][]string }](t, header).Hosts {
		for _, host := range hosts {
			owners[host] = owner
		}
	}
	return owners
}

// describeRoute returns a text such as "x.example/admin/ (Segments) of Ingress a/admin -> a_web_80, source list".
func describeRoute(host string, r *model.Route) string {
	text := host + describePath(r.Path)
	if r.From.Name != "" {
		text += " of " + r.From.Object.String()
	}
	if r.IsClosed() {
		return fmt.Sprint(text, " -> closed with ", cmp.Or(r.Action.Status, 403))
	}

	effects := []string{rows.BackendOf(r)}
	for _, split := range r.Action.Splits {
		effects = append(effects, "split to "+split.Backend.Name)
	}
	return text + " -> " + strings.Join(append(effects, describeAccess(r.Access)...), ", ")
}

func describePath(p model.Path) string {
	value := p.Value
	notes := []string{string(p.Kind)}
	switch {
	case p.Snippet != nil:
		value = " " + cmp.Or(p.Snippet.Declared, "/")
		notes = []string{"snippet"}
	case p.Kind == model.Expression:
		value = cmp.Or(p.Declared, p.Value)
	}

	if p.Widened {
		notes = append(notes, "widened")
	}
	if p.Shadow {
		notes = append(notes, "shadow")
	}
	if p.Conditions != nil {
		notes = append(notes, "if "+asJSON(p.Conditions))
	}
	return value + " (" + strings.Join(notes, ", ") + ")"
}

func describeAccess(a model.Access) (checks []string) {
	if a.Sources != nil {
		checks = append(checks, "source list")
	}
	if a.Limits != nil {
		checks = append(checks, "rate limit")
	}
	if a.ClientPolicy != nil {
		checks = append(checks, "client certificate "+a.ClientPolicy.Mode)
	}
	if a.Authentication != nil && a.Authentication.Policy.Basic != nil {
		checks = append(checks, "password")
	}
	if a.Authentication != nil && a.Authentication.Policy.External != nil {
		targets := a.Authentication.Policy.External.Targets
		for _, host := range slices.Sorted(maps.Keys(targets)) {
			checks = append(checks, "asks "+targets[host].Backend+targets[host].Address+" for "+cmp.Or(host, "all hosts"))
		}
	}
	if a.Guard != nil {
		checks = append(checks, strings.TrimSuffix("guard "+asJSON(a.Guard), " {}"))
	}
	if a.Siblings != nil {
		checks = append(checks, fmt.Sprintf("refuses protected paths of over %d bytes", a.Siblings.SpelledBytes))
	}
	if a.ForgedHeaders != nil {
		checks = append(checks, "removes "+strings.Join(a.ForgedHeaders, " "))
	}
	return checks
}

func asJSON(value any) string {
	text, _ := json.Marshal(value) // the model is plain data
	return strings.ReplaceAll(string(text), `"`, "")
}
