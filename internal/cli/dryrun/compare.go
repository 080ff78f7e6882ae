package dryrun

import (
	"bytes"
	"slices"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/diff"
	"github.com/holdfast-project/holdfast/internal/ingress/access"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// detail says which changes of a route are reported.
type detail int

const (
	withSettings detail = iota
	// onlyBackends is for a comparison with a checkpoint, whose settings can depend on the real Secrets.
	onlyBackends
)

func (r *Report) compareOutputs(before, after *checkpoint.Output) {
	r.compareRoutes(before, after, withSettings)

	names := routing.Diff(routing.Of(before, nil), routing.Of(after, nil)).TLSNames
	for _, name := range names.Added {
		r.TLSNames = append(r.TLSNames, TLSName{Change: Added, Name: name})
	}
	for _, name := range names.Removed {
		r.TLSNames = append(r.TLSNames, TLSName{Change: Removed, Name: name})
	}

	r.compareAccess(before.Plan.Maps, after.Plan.Maps)

	was := filesOf(before)
	is := filesOf(after)
	for _, path := range cli.KeysOf(was, is) {
		if !bytes.Equal(was[path], is[path]) {
			r.Files = append(r.Files, path)
		}
	}
}

func (r *Report) compareAccess(before, after rows.Maps) {
	d := access.Compare(before, after, nil)
	for _, w := range d.Weakened {
		r.Weakened = append(r.Weakened, weakeningOf(w))
	}
	r.Weakened = slices.Compact(r.Weakened)
	for _, namespace := range d.Skipped {
		r.skip("the access to the routes of namespace %s, because they are too many to compare", namespace)
	}
	if d.Incomplete {
		r.skip("the access to routes, because the template no longer has the maps of the Ingress library")
	}
}

func weakeningOf(w access.Weakening) Weakening {
	subject := w.Subject()
	return Weakening{Ingress: subject.Namespace + "/" + subject.Name, Before: w.Before.String(), After: w.After.String(), Reason: w.Reason}
}

// filesOf returns the content of an output's files by path. It omits the outcomes, which HAProxy does not read.
func filesOf(o *checkpoint.Output) map[string][]byte {
	files := map[string][]byte{plan.ConfigPath: o.Configuration}
	for _, a := range o.Artifacts {
		files[a.RuntimePath] = a.Content
	}
	delete(files, plan.OutcomesPath)
	return files
}

func (r *Report) compareRoutes(before, after *checkpoint.Output, level detail) {
	earlier := routing.New(before.Plan, nil, nil)
	backends := diff.Backends(earlier)
	d := routing.Diff(earlier, routing.New(after.Plan, nil, nil)).Routes
	for _, route := range d.Removed {
		r.Routes = append(r.Routes, Route{Change: Removed, Map: route.Map, Key: route.Key, Before: route.Backend})
	}
	for _, route := range d.Changed {
		was := backends[[2]string{route.Map, route.Key}]
		if was != route.Backend || level == withSettings {
			r.Routes = append(r.Routes, Route{Change: Changed, Map: route.Map, Key: route.Key, Before: was, After: route.Backend})
		}
	}
	for _, route := range d.Added {
		r.Routes = append(r.Routes, Route{Change: Added, Map: route.Map, Key: route.Key, After: route.Backend})
	}
}

// markClosedRoutes sets Route.MayStayClosed. served may be nil.
func (r *Report) markClosedRoutes(served *checkpoint.Output) {
	backends := diff.Backends(routing.Of(served, nil))
	for i, route := range r.Routes {
		seemsOpen := route.After != "" && route.After != rows.ClosedBackend
		r.Routes[i].MayStayClosed = seemsOpen && backends[[2]string{route.Map, route.Key}] == rows.ClosedBackend
	}
}
