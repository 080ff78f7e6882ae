package routes

import (
	"sync"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/lookup"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// refuseBreakage refuses the edits that would take a working path offline, and returns the other changes.
func (d *Decider) refuseBreakage(in *Input, changed []changedMember) (refused []Refusal, others []changedMember) {
	objects := sync.OnceValue(func() *lookup.Input {
		return &lookup.Input{Services: lookup.NewServices(in.Services, nil, nil), Options: &d.Options}
	})
	for _, i := range changed {
		problem := admit.Breakage(i.inBase, i.Declaration, func(c *parse.Draft) error { return backendErr(objects(), c) })
		if problem == nil {
			others = append(others, i)
			continue
		}
		refused = append(refused, Refusal{Outcome: model.Outcome{From: i.Origin, State: model.Closed, Problems: []model.Problem{*problem}}})
	}
	return refused, others
}

// reportBreakage adds the cause of each such hold to the problems, which are stored with the output and so outlast events.
func reportBreakage(objects *lookup.Input, problems model.Problems) {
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
func backendErr(objects *lookup.Input, c *parse.Draft) error {
	switch {
	case objects.Resolves(c.Target(), c.To.Port):
		return nil
	case objects.Services.Get(c.Target()) == nil:
		return model.Errorf("%s does not exist", c.Target())
	}
	return model.Errorf("%s has no usable port %s", c.Target(), parse.PortName(c.To.Port))
}
