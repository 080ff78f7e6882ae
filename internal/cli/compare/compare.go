// Package compare describes the difference between two outputs in terms of Ingresses, for diff, rollback and resume.
//
// Each row, backend, file and line of an output belongs to the Ingresses that depend on it, or else to the fleet. A
// difference that the package does not understand is therefore reported as a change of the fleet's settings.
package compare

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/ingress/access"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// maxChangedLines bounds the lines that are listed for one file or backend, because redacting them is slow.
const maxChangedLines = 200

// Outputs compares two outputs.
func Outputs(from, to *Output) *Result {
	r := changesBetween(from, to)
	r.compareAccess()
	for _, host := range cli.KeysOf(r.from.byHost, nil) {
		was := r.from.namespacesOf(host)
		is := r.to.namespacesOf(host)
		if len(was) > 0 && len(is) > 0 && !slices.Equal(was, is) {
			r.Warn("hosts that change namespace", fmt.Sprintf("%s: %s -> %s", host, strings.Join(was, ", "), strings.Join(is, ", ")))
		}
	}
	return r
}

// Ingresses returns the sorted names, such as "shop/web", of the Ingresses that differ, and whether the fleet's settings
// may differ. It is cheaper than Outputs, because it does not judge access.
func Ingresses(from, to *Output) (names []string, fleetDiffers bool) {
	r := changesBetween(from, to)
	return cli.KeysOf(r.Ingresses, nil), len(r.Fleet)+len(r.NotChecked) > 0
}

func changesBetween(from, to *Output) *Result {
	withoutSecrets := from.HasStandIns != to.HasStandIns
	r := NewResult()
	r.from = newIndex(from, withoutSecrets)
	r.to = newIndex(to, withoutSecrets)
	r.compareRoutes()
	r.compareSettings(fleet, "", r.from.Fleet, r.to.Fleet)
	r.compareSecretFiles()
	r.compareTexts()
	if withoutSecrets {
		r.compareRevisions()
	} else if r.IsEmpty() {
		for _, name := range cli.KeysOf(from.Files, to.Files) {
			if name != plan.OutcomesPath && !bytes.Equal(from.Files[name], to.Files[name]) {
				r.add(fleet, "", name+": differs, for example in comments or in the order of its lines")
			}
		}
	}
	return r
}

func (r *Result) compareRoutes() {
	for _, key := range cli.KeysOf(r.from.routes, r.to.routes) {
		was := r.from.routes[key]
		is := r.to.routes[key]
		switch {
		case is == nil:
			r.add(was.Ingress, "", fmt.Sprintf("removed %s -> %s", was.Name, was.Target))
			r.addRivals(was, r.to, "may get the requests for ")
		case was == nil:
			r.add(is.Ingress, "", fmt.Sprintf("added   %s -> %s", is.Name, is.Target))
			r.compareSettings(is.Ingress, is.Name, nil, is.Settings)
			r.addRivals(is, r.from, "may lose the requests for ")
		default:
			if was.Target != is.Target {
				r.add(is.Ingress, "", fmt.Sprintf("%s: %s -> %s", is.Name, was.Target, is.Target))
			}
			r.compareSettings(is.Ingress, is.Name, was.Settings, is.Settings)
			if was.Settings[rows.AlsoMatches] != is.Settings[rows.AlsoMatches] {
				r.addRivals(is, r.to, "may get or lose requests that resemble ")
			}
		}
	}
	for _, host := range cli.KeysOf(r.to.Scans, nil) {
		was := r.from.Scans[host]
		is := r.to.Scans[host]
		if !slices.Equal(common(was, is), common(is, was)) {
			for _, route := range r.to.byHost[host] {
				r.add(route.Ingress, "", "the paths of "+host+" are tried in another order")
			}
		}
	}
}

// common returns the items that others has too.
func common(items, others []string) []string {
	set := sets.New(others...)
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return !set.Has(item) })
}

// addRivals names the other Ingresses that a route affects. For example, a new path /api takes requests from the path /.
func (r *Result) addRivals(route *rows.DescribedRoute, other *index, effect string) {
	for _, rival := range other.rivalsOf(route) {
		if rival.Ingress != route.Ingress && rival.Ingress != fleet {
			r.add(rival.Ingress, "", effect+route.Name)
		}
	}
}

func (r *Result) compareSettings(owner, route string, from, to rows.Values) {
	for _, name := range cli.KeysOf(from, to) {
		if from[name] != to[name] {
			r.add(owner, route, name+": "+transition(from[name].Shown, to[name].Shown))
		}
	}
}

func transition(was, is string) string {
	if was == is {
		return "changed"
	}
	return cmp.Or(was, "(none)") + " -> " + cmp.Or(is, "(none)")
}

func (r *Result) compareSecretFiles() {
	for _, name := range cli.KeysOf(r.from.Versions, r.to.Versions) {
		was, existed := r.from.Versions[name]
		is, exists := r.to.Versions[name]
		users := r.from.users[name].Union(r.to.users[name])
		isFromSecret := len(users) > 0
		switch {
		case existed == exists && was == is:
		case isFromSecret && (r.to.HasStandIns || existed != exists): // the settings of its users name the Secret
		case !existed:
			r.add(fleet, "", name+": added")
		case !exists:
			r.add(fleet, "", name+": removed")
		case r.from.HasStandIns != r.to.HasStandIns || !content.ProvesChange(was, is):
			r.Skip("%s: may have changed (its Secret was not read)", r.Describe(name))
		case isFromSecret:
			for user := range users {
				r.add(user, "", secretOf(name)+": changed"+r.fingerprints(name))
			}
		default:
			r.add(fleet, "", name+": changed"+r.fingerprints(name))
		}
	}
	// The change log has fingerprints by TLS name.
	for _, host := range cli.KeysOf(r.from.Fingerprints, r.to.Fingerprints) {
		change := r.fingerprints(host)
		if _, isFile := r.to.Versions[host]; isFile || change == "" {
			continue
		}
		if r.to.byHost[host] == nil {
			r.add(fleet, "", "certificate for "+host+": changed"+change)
		}
		for _, route := range r.to.byHost[host] {
			r.add(route.Ingress, "", "certificate for "+host+": changed"+change)
		}
	}
}

// fingerprints returns "" unless both fingerprints of a certificate are known, and differ.
func (r *Result) fingerprints(name string) string {
	was := r.from.Fingerprints[name]
	is := r.to.Fingerprints[name]
	if was == "" || is == "" || was == is {
		return ""
	}
	return fmt.Sprintf(", fingerprint %.16s -> %.16s", was, is)
}

// compareRevisions names the edited Ingresses whose change the stand-ins for Secrets can hide. For example,
// auth-tls-verify-depth changes only the CA file.
func (r *Result) compareRevisions() {
	digests := func(x *index) map[string]string {
		found := map[string]string{}
		text, exists := x.Files[plan.OutcomesPath]
		_, all, err := ingress.DecodeOutcomes(string(text))
		if err != nil && exists {
			r.Skip("the revisions of the Ingresses: %v", err)
		}
		for _, i := range all {
			found[i.Namespace+"/"+i.Name] = i.Digest
		}
		return found
	}
	was := digests(r.from)
	is := digests(r.to)
	for file := range r.to.Versions {
		for user := range r.to.users[file] {
			if was[user] != is[user] && r.Ingresses[user] == nil {
				r.add(user, "", "was edited; any effect depends on the content of its Secrets")
			}
		}
	}
}

func (r *Result) compareTexts() {
	for _, name := range cli.KeysOf(r.from.backends, nil) {
		if r.to.backends[name] == "" {
			continue // the routes that led to it have changed
		}
		for _, line := range r.changedLines(r.from.backends[name], r.to.backends[name]) {
			for user := range r.to.users[name] {
				r.add(user, "", "backend: "+line)
			}
		}
	}
	for _, name := range cli.KeysOf(r.from.texts, r.to.texts) {
		if len(r.from.Files[plan.ConfigPath]) == 0 && r.to.texts[name] != "" {
			r.add(fleet, "", name+": added")
			continue
		}
		for _, line := range r.changedLines(r.from.texts[name], r.to.texts[name]) {
			r.Fleet = append(r.Fleet, &Change{Text: name + ": " + line})
		}
	}
}

func (r *Result) changedLines(was, is string) (lines []string) {
	if was == is {
		return nil
	}
	omitted := 0
	_, hunks, _ := strings.Cut(udiff.Unified("a", "b", was, is), "\n@")
	for line := range strings.Lines(hunks) {
		text := strings.TrimSpace(line[1:])
		switch {
		case line[0] != '-' && line[0] != '+':
		case len(lines) == maxChangedLines:
			omitted++
		case line[0] == '-':
			lines = append(lines, "removed "+r.from.show(text))
		default:
			lines = append(lines, "added   "+r.to.show(text))
		}
	}
	if omitted > 0 {
		lines = append(lines, textutil.AndMore(omitted))
	}
	return lines
}

func (r *Result) compareAccess() {
	d := access.Compare(r.from.maps, r.to.maps, nil)
	for _, w := range d.Weakened {
		subject := w.Subject()
		weakening := Weakening{Ingress: subject.Namespace + "/" + subject.Name, Before: w.Before.String(), After: w.After.String(), Reason: w.Reason}
		if !slices.Contains(r.Weakened, weakening) {
			r.Weakened = append(r.Weakened, weakening)
			r.Warn("paths that reopen or lose protection", fmt.Sprintf("Ingress %s: %s -> %s: %s", weakening.Ingress, w.Before, w.After, w.Reason))
		}
	}
	for _, namespace := range d.Skipped {
		r.Skip("the access to the routes of namespace %s, because they are too many to compare", namespace)
	}
	if d.Incomplete {
		r.Skip("the access to routes, because the template no longer has the maps of the Ingress library")
	}
}

// MarkClosed warns of the changed Ingresses whose routes are closed in served, and may seem open only because of a stand-in.
func (r *Result) MarkClosed(served *Output) {
	routes := newIndex(served, false).routes
	for _, key := range cli.KeysOf(routes, nil) {
		is := r.to.routes[key]
		seemsOpen := is != nil && is.Target != rows.ClosedTarget && r.Ingresses[is.Ingress] != nil
		if seemsOpen && routes[key].Target == rows.ClosedTarget {
			r.add(is.Ingress, is.Name, "uncertain: it stays closed if it needs a Secret that is missing or invalid")
		}
	}
}
