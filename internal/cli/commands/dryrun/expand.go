package dryrun

import (
	"context"
	"fmt"
	"io"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// PrintExpansion prints the custom template that is equivalent to a fleet's template, as YAML. It reads the template
// from the request's Cluster or, without one, from its Files.
func PrintExpansion(ctx context.Context, out io.Writer, request Request) error {
	r := newRun(request)
	template, err := r.readTemplate(ctx)
	if err != nil {
		return err
	}
	if r.Cluster != nil && r.noteOtherBuiltInTemplate(template) {
		return fmt.Errorf("the fleet has another built-in template; use the plugin of release %s, or pass the template with -f", display.Printable(template.Status.Library.Release))
	}

	spec, err := library.Expand(&template.Spec, template.Namespace)
	if err != nil {
		return fmt.Errorf("expanding %s", display.Printable(fmt.Sprintf("%s/%s: %v", template.Namespace, template.Name, err)))
	}

	spec.Ingress = nil
	manifest, err := yaml.Marshal(map[string]any{
		"apiVersion": template.APIVersion,
		"kind":       template.Kind,
		"metadata":   metav1.ObjectMeta{Namespace: template.Namespace, Name: template.Name},
		"spec":       spec,
	})
	if err != nil {
		return fmt.Errorf("encoding the template: %w", err)
	}

	_, err = out.Write(manifest)
	return err
}

func (r *run) readTemplate(ctx context.Context) (*v1alpha1.HAProxyTemplateConfig, error) {
	if r.Cluster != nil {
		installed, err := r.installedTemplate(ctx)
		if err != nil {
			return nil, err
		}
		return decodeTemplate(installed)
	}

	r.setNamespaces()
	manifest, err := r.chooseTemplate(r.Files.Objects, "the files")
	if err != nil {
		return nil, err
	}
	return decodeManifest(ctx, manifest, nil)
}

// expandedSpec returns the spec with the watches and values of the built-in template. An invalid spec is returned as it
// is, because rendering it reports the error.
func expandedSpec(template *v1alpha1.HAProxyTemplateConfig) *v1alpha1.HAProxyTemplateConfigSpec {
	spec, err := library.Expand(&template.Spec, template.Namespace)
	if err != nil {
		return &template.Spec
	}
	return spec
}

// optionsOf returns a template's settings for Ingresses and routes, with their defaults.
func optionsOf(template *v1alpha1.HAProxyTemplateConfig) parse.Options {
	return render.IngressOptions(expandedSpec(template), template.Namespace)
}

// noteOtherBuiltInTemplate reports if the fleet's leader expands the installed template differently than this plugin.
func (r *run) noteOtherBuiltInTemplate(installed *v1alpha1.HAProxyTemplateConfig) (differs bool) {
	fleet := installed.Status.Library
	if installed.Spec.Ingress == nil || fleet.Digest == "" {
		return false
	}
	if installed.Status.ObservedGeneration != installed.Generation {
		r.report.assume("The fleet has the built-in template of this plugin. Its status is outdated, so that was not compared.")
		return false
	}
	if fleet.Digest == library.Digest(expandedSpec(installed)) {
		return false
	}

	r.report.Skip("the fleet's own HAProxy rules and defaults, because its built-in template differs from the plugin's; use the plugin of release %s", fleet.Release)
	return true
}
