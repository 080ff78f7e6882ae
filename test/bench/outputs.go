package main

import (
	"context"
	_ "embed" // the template
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

//go:embed template.yaml
var templateText []byte

// shape describes the size of a benchmark's outputs.
type shape struct {
	configurationBytes int
	backends           int
	// blocklistLines is the number of lines, about 64 bytes each, in the blocklist file.
	// extraFiles is the number of additional copies of that file.
	blocklistLines, extraFiles int
	// extraCertificates is the number of additional copies of the certificate.
	extraCertificates int
}

// Shapes of the stored checkpoints. The backend counts give a plan size that is typical for the
// configuration size.
var (
	largeShape = shape{configurationBytes: 64 << 10, backends: 64, blocklistLines: 32}
	smallShape = shape{configurationBytes: 16 << 10, backends: 16, blocklistLines: 32}
)

// outputs renders the outputs of one shape.
type outputs struct {
	shape
	template *v1alpha1.HAProxyTemplateConfig
	rules    int
}

// newOutputs calculates how many rules are needed to reach the configuration size of the shape.
func newOutputs(ctx context.Context, s shape) (*outputs, error) {
	template := &v1alpha1.HAProxyTemplateConfig{}
	if err := yaml.UnmarshalStrict(templateText, template); err != nil {
		return nil, fmt.Errorf("reading the template: %w", err)
	}
	o := &outputs{shape: s, template: template}
	var sizes [2]int
	for rules := range sizes {
		o.rules = rules
		rendered, err := o.render(ctx, 0)
		if err != nil {
			return nil, err
		}
		sizes[rules] = len(rendered.Configuration)
	}
	o.rules = max((s.configurationBytes-sizes[0])/(sizes[1]-sizes[0]), 0)
	return o, nil
}

// render returns the output for a generation. Each generation has different content.
func (o *outputs) render(ctx context.Context, generation int) (*checkpoint.Output, error) {
	values, err := json.Marshal(map[string]int{
		"generation": generation, "rules": o.rules, "backends": o.backends, "blocked": o.blocklistLines,
	})
	if err != nil {
		return nil, fmt.Errorf("encoding the values of generation %d: %w", generation, err)
	}
	template := o.template.DeepCopy()
	for i := range o.extraFiles {
		template.Spec.Files[fmt.Sprintf("blocklist-%03d.acl", i)] = template.Spec.Files["blocklist.acl"]
	}
	for i := range o.extraCertificates {
		template.Spec.SSLCertificates[fmt.Sprintf("site-%04d.pem", i)] = template.Spec.SSLCertificates["site.pem"]
	}
	template.Spec.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: values}
	renderer, err := render.Compile(template)
	if err != nil {
		return nil, fmt.Errorf("compiling the template: %w", err)
	}
	output, err := renderer.Render(ctx, nil, render.Options{})
	if err != nil {
		return nil, fmt.Errorf("rendering generation %d: %w", generation, err)
	}
	return output.Output, nil
}
