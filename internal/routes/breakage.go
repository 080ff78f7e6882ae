package routes

import (
	"sync"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
)

// refuseBreakage refuses the edits that would take a working path offline, and returns the other changes.
func (d *Decider) refuseBreakage(in *Input, changed []changedMember) (refused []Refusal, others []changedMember) {
	objects := sync.OnceValue(func() *resolve.Input {
		return &resolve.Input{Services: resolve.NewServices(in.Services, nil, nil), Options: &d.Options}
	})
	for _, decl := range changed {
		problem := admit.Breakage(decl.inBase, decl.Declaration, func(c *parse.Draft) error { return backendErr(objects(), c) })
		if problem == nil {
			others = append(others, decl)
			continue
		}

		refused = append(refused, Refusal{
			Outcome: model.Outcome{From: decl.Origin, State: model.Closed, Problems: []model.Problem{*problem}},
		})
	}
	return refused, others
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
