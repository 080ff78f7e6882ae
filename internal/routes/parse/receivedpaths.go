package parse

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// ReceivedPaths returns the paths that the draft's Service receives, without conditions. For an expression, those are its
// literal starts. path is that of the draft or, if that cannot be served, a prefix of it.
func (c *Draft) ReceivedPaths(path model.Path) (paths []model.Path) {
	switch replaced := c.Traffic.NewPath; {
	case replaced != nil && replaced.KeepsRest:
		return []model.Path{model.Prefix(urlpath.Normalize(replaced.Value + "/"))}
	case replaced != nil:
		return []model.Path{{Kind: model.Exact, Value: urlpath.Normalize(replaced.Value)}}
	case path.Kind != model.Expression:
		paths = append(paths, model.Path{Kind: path.Kind, Value: path.Value})
	}

	for _, start := range c.Targets {
		paths = append(paths, model.Prefix(urlpath.Escape(start)))
	}
	return paths
}
