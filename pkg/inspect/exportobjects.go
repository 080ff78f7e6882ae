package inspect

import (
	"fmt"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// lastApplied is where kubectl apply repeats a whole object, keys of Secrets included.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

const withoutSecrets = "--with-secrets was not given"

// objects takes in the stored objects as they were given, but for what is left out.
func (x *Export) objects() error {
	items := []any{}
	wanted := x.wanted()
	for i, id := range wanted {
		if slices.Contains(wanted[:i], id) {
			continue
		}
		given := x.report.in.objects[id]
		if given == nil {
			if err := x.absent(id); err != nil {
				return err
			}
			continue
		}
		value := map[string]any{}
		if err := kjson.UnmarshalCaseSensitivePreserveInts(given.raw, &value); err != nil {
			return fmt.Errorf("%s: %w", id, decodeError(err))
		}
		if err := x.redact(id, value); err != nil {
			return err
		}
		items = append(items, value)
	}
	x.leave("other checkpoints of the template", "an export holds one")
	var err error
	x.contents[exportObjects], err = encoded(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, "  ")
	return err
}

// wanted are the stored objects that a verdict on the checkpoint depends on.
func (x *Export) wanted() []identity {
	namespace := x.cfg.Namespace
	template, _ := record.TemplateOf(x.cfg)
	wanted := append([]identity{
		{v1alpha1.KindTemplateConfig, namespace, template},
		{v1alpha1.KindCfg, namespace, checkpoint.OrdinaryName(template)},
		{v1alpha1.KindCfg, namespace, x.cfg.Name},
	}, referencesOf(x.cfg)...)
	if t := x.report.in.templateIn(namespace, template); t != nil {
		election, retained := inventory.LeaseNames(t)
		for _, name := range append(election, retained) {
			wanted = append(wanted, identity{inventory.KindLease, namespace, name})
		}
	}
	return wanted
}

// absent says why an object is not there. A Secret that was asked for is not
// silently left out: its keys would be missed when it is too late.
func (x *Export) absent(id identity) error {
	in, object := x.report.in, id.String()
	denied := in.denied[id] || in.unreadable[id.kind]
	switch {
	case denied && id.kind == v1alpha1.KindSecret && x.Manifest.Secrets:
		return fmt.Errorf("%w: there is no right to read %s in namespace %s", ErrSecretsWithheld, object, id.namespace)
	case denied:
		x.leave(object, "there is no right to read it")
	case in.live:
		x.leave(object, "it does not exist")
	default:
		x.leave(object, "it is not in the input")
	}
	return nil
}

// redact takes out of an object what must not, or need not, leave the cluster.
func (x *Export) redact(id identity, value map[string]any) error {
	object := id.String()
	meta, ok := value["metadata"].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no metadata", object)
	}
	// Items of typed lists leave these out.
	meta["namespace"] = id.namespace
	value["apiVersion"], value["kind"] = resourceOf(id.kind).GroupVersion().String(), id.kind
	annotations, _ := meta["annotations"].(map[string]any)
	delete(annotations, lastApplied)
	spec, _ := value["spec"].(map[string]any)
	switch {
	case id.kind == v1alpha1.KindTemplateConfig:
		value["spec"] = map[string]any{"podSelector": spec["podSelector"], "controller": electionOf(spec)}
		x.leave(object, "all of spec but the pod selector and the leader election, since no verdict depends on it")
	case id.kind == v1alpha1.KindCfg && id.name != x.cfg.Name:
		delete(spec, "content")
		delete(spec, "compressed")
		x.leave(object+", spec.content", "it is the newest output, and not the checkpoint")
	case id.kind == v1alpha1.KindGeneralFile && spec["caFile"] == true && !x.Manifest.Secrets:
		delete(spec, "content")
		x.leave(object+", spec.content", "it is a bundle of authorities, and "+withoutSecrets)
	case id.kind == v1alpha1.KindSecret && !x.Manifest.Secrets:
		for member := range value {
			if !slices.Contains([]string{"apiVersion", "kind", "metadata", "type"}, member) {
				delete(value, member)
			}
		}
		for name := range annotations {
			// Anybody may have put anything into others.
			if !strings.HasPrefix(name, v1alpha1.GroupName+"/") {
				delete(annotations, name)
			}
		}
		x.leave(object+", data", withoutSecrets)
	case id.kind == v1alpha1.KindSecret:
		if data, _ := value["data"].(map[string]any); len(data) == 0 {
			return fmt.Errorf("%w: %s in namespace %s was given without its data", ErrSecretsWithheld, object, id.namespace)
		}
	}
	return nil
}

func electionOf(spec map[string]any) map[string]any {
	controller, _ := spec["controller"].(map[string]any)
	return map[string]any{"leaderElection": controller["leaderElection"]}
}
