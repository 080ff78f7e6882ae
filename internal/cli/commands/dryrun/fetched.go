package dryrun

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fetchedFiles returns the paths of the maps and files whose templates name an HTTP resource. isComplete is false if a
// resource may affect any other part of the output.
func fetchedFiles(spec v1alpha1.HAProxyTemplateConfigSpec) (paths []string, isComplete bool) {
	templates := map[string]string{}
	for name, t := range spec.Maps {
		templates["maps/"+name] = t.Template
	}

	for name, t := range spec.Files {
		templates["files/"+name] = t.Template
	}

	resources := spec.HTTPResources
	spec.HTTPResources = nil
	spec.Maps = nil
	spec.Files = nil
	rest, _ := json.Marshal(spec) // it was decoded from JSON

	isComplete = true
	for name := range resources {
		isInFile := false
		for path, text := range templates {
			if strings.Contains(text, strconv.Quote(name)) {
				paths = append(paths, path)
				isInFile = true
			}
		}

		isElsewhere := strings.Contains(string(rest), `\"`+name+`\"`)
		if isElsewhere || !isInFile {
			isComplete = false
		}
	}

	slices.Sort(paths)
	return slices.Compact(paths), isComplete
}

// keepFetchedFiles gives the files that are rendered from HTTP resources their served content. Nothing is fetched, so their
// lines would otherwise seem to be removed. It returns false if the resources may affect other parts of the output.
func (r *run) keepFetchedFiles(pending *rendering) bool {
	paths, isComplete := fetchedFiles(pending.template.Spec)

	// Outputs share memory, so modify a copy.
	output := *pending.output
	output.Artifacts = slices.Clone(output.Artifacts)
	output.Plan = new(*output.Plan)
	output.Plan.Maps = maps.Clone(output.Plan.Maps)
	pending.output = &output

	for _, path := range paths {
		hasPath := func(a checkpoint.Artifact) bool { return a.RuntimePath == path || a.Path == path }
		served := slices.IndexFunc(r.served.Artifacts, hasPath)
		rendered := slices.IndexFunc(output.Artifacts, hasPath)
		if served < 0 || rendered < 0 {
			isComplete = false
			continue
		}

		output.Artifacts[rendered] = r.served.Artifacts[served]
		if servedMap, isMap := r.served.Plan.Maps[path]; isMap {
			output.Plan.Maps[path] = servedMap
		}

		r.report.assume("%s does not change. It is rendered from an HTTP resource, which this preview does not fetch.", path)
	}
	return isComplete
}
