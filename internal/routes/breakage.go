package routes

import (
	"sync"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
)

// breakingEdit is an edit that would take a working path offline.
type breakingEdit struct {
	changedMember
	problem model.Problem
}

// separateBreaking returns the edits that would take a working path offline, and the other changes.
func (d *Decider) separateBreaking(in *Input, changed []changedMember) (breaking []breakingEdit, others []changedMember) {
	objects := sync.OnceValue(func() *resolve.Input {
		return &resolve.Input{Services: resolve.NewServices(in.Services, nil, nil), Options: &d.Options}
	})
	for _, decl := range changed {
		problem := admit.Breakage(decl.inBase, decl.Declaration, func(c *parse.Draft) error { return backendErr(objects(), c) })
		if problem == nil {
			others = append(others, decl)
		} else {
			breaking = append(breaking, breakingEdit{changedMember: decl, problem: *problem})
		}
	}
	return breaking, others
}

// refuseBreaking returns a refusal for each edit. It counts them, so it must be the last use of the ledger.
//
// An edit that would break a path is checked again with every edit of its namespace, whereas one without room backs off.
// Size is therefore checked first, which bounds that work by the capacity of the namespace.
func (a *admission) refuseBreaking(edits []breakingEdit) (refused []Refusal) {
	for _, edit := range edits {
		outcome := model.Outcome{From: edit.Origin, State: model.Closed, Problems: []model.Problem{edit.problem}}
		if err := a.ledger.AdmitRevision(edit.inBase, edit.Declaration, a.roomFor(edit.Namespace)); err != nil {
			outcome = overCapacity(edit.Origin, err)
		}

		refused = append(refused, Refusal{Outcome: outcome})
	}
	return refused
}

// reportBreakage adds the cause of each such hold to the problems, which are stored with the output and so outlast events.
func reportBreakage(objects *resolve.Input, problems model.Problems) {
	for _, m := range objects.Members {
		if !m.Served || !m.Held || m.Pending == nil {
			continue
		}
		if found := admit.Breakage(m.Declaration, m.Pending, func(c *parse.Draft) error { return backendErr(objects, c) }); found != nil {
			problem := *found
			problem.Message = "the earlier revision is still served, because " + problem.Message
			problems.Add(problem)
		}
	}
}

// backendErr returns an error if the Service port of a draft cannot get requests.
func backendErr(objects *resolve.Input, c *parse.Draft) error {
	switch {
	case objects.Resolves(c.Target(), c.To.Port):
		return nil
	case objects.Services.Get(c.Target()) == nil:
		return model.Errorf("%s does not exist", c.Target())
	}
	return model.Errorf("%s has no usable port %s", c.Target(), parse.PortName(c.To.Port))
}
