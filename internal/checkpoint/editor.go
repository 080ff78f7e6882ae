package checkpoint

import (
	"sync"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// Editor derives outputs that differ from an original only in their servers. It is safe for concurrent use.
type Editor struct {
	output *Output
	// servers indexes the output when it is first edited.
	servers func() (*plan.ServerEditor, error)
}

// NewEditor returns the editor of an output, which must not be modified afterwards.
func NewEditor(o *Output) *Editor {
	return &Editor{output: o, servers: sync.OnceValues(func() (*plan.ServerEditor, error) {
		return plan.NewServerEditor(plan.Edited{Plan: o.Plan, JSON: o.PlanJSON, Configuration: o.Configuration})
	})}
}

// WithServers returns the original with new server lists, which are keyed by backend. The caller must have validated
// the servers. The result shares its artifacts and the other lines of its backends with the original.
func (e *Editor) WithServers(lists map[string][]plan.Server) (*Output, error) {
	if len(lists) == 0 && e.output.PlanJSON != nil {
		return e.output, nil
	}
	servers, err := e.servers()
	if err != nil {
		return nil, err
	}
	edited, err := servers.Replace(lists)
	if err != nil {
		return nil, err
	}
	output := *e.output
	output.Configuration = edited.Configuration
	output.Plan = edited.Plan
	output.PlanJSON = edited.JSON
	return &output, nil
}
