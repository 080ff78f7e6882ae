package parse

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// This file applies the rows of directiveTable. A directive that means the same as an annotation is turned into that
// annotation before the fleet's defaults are merged, so no later step can treat the two differently.

var (
	errNotInLocation = errors.New("is not supported in a location")
	errArguments     = errors.New("has unexpected arguments; check them, and its semicolon")
)

// addFromTable applies a directive without a block. For one that sets annotations, it only checks the arguments.
func (b *block) addFromTable(name string, args []string) error {
	group := directivesByName[name]
	switch {
	case (group == nil || group.closes) && b.kind == locationBlock:
		return errNotInLocation
	case group == nil, group.closes, len(args) == 0:
		return errUnsupported
	case !group.allows(args):
		return fmt.Errorf("is supported only with the value %s", group.only)
	case group.apply != nil:
		return group.apply(b, name, args)
	// Without its semicolon, a directive swallows the next one, which could be "deny all".
	case len(args) > 1 && slices.ContainsFunc(args, isDirectiveName):
		return errArguments
	case !group.setsAnnotationsIn(b.kind):
		b.ignored = append(b.ignored, name)
		return nil
	}

	_, err := group.valuesOf(args)
	return err
}

func (g *directiveGroup) allows(args []string) bool {
	return g.only == "" || len(args) == 1 && strings.EqualFold(args[0], g.only)
}

// setsAnnotationsIn is false for a location, because none of its requests reaches a Service.
func (g *directiveGroup) setsAnnotationsIn(kind blockKind) bool {
	return g.annotations != "" && (kind == configurationSnippet || kind == serverSnippet && !g.setInEveryLocation)
}

func (g *directiveGroup) valuesOf(args []string) ([]string, error) {
	if g.convert == nil {
		return []string{strings.Join(args, " ")}, nil
	}
	return g.convert(args)
}

func asLastArgument(args []string) ([]string, error) { return args[len(args)-1:], nil }

// asSeconds converts a time such as "1m30s", and rounds it up. It passes any other text on, for the annotation to judge.
func asSeconds(args []string) ([]string, error) {
	if duration, ok := parseNginxTime(args[0]); ok {
		return []string{strconv.Itoa(int(math.Ceil(duration.Seconds())))}, nil
	}
	return args, nil
}

// trueIf converts on and off to a boolean, which is true for the given one of them.
func trueIf(word string) func([]string) ([]string, error) {
	return func(args []string) ([]string, error) {
		choice, err := parseChoice(args[0], "on", "off")
		if err != nil {
			return nil, errors.New("needs on or off")
		}
		return []string{strconv.FormatBool(choice == word)}, nil
	}
}

// directiveSetting is the value that one directive gives to one annotation.
type directiveSetting struct {
	directive, key, value, separator string
}

// directiveSettingsOf returns the settings of a snippet, with those that take precedence last. It skips the directives for
// which block.parse returns an error.
//
// nginx reads either the grpc_ or the proxy_ directives for a backend. The others count here too, because a Service can
// also select gRPC with its appProtocol, but they yield.
func directiveSettingsOf(snippet string, kind blockKind, isGRPC bool) []directiveSetting {
	var yielding, preferred []directiveSetting
	directives, _ := parseDirectives(snippet)
	for _, d := range directives {
		name, args := d.words[0], d.words[1:]
		group := directivesByName[name]
		if group == nil || d.err != nil || len(args) == 0 || !group.allows(args) || !group.setsAnnotationsIn(kind) {
			continue
		}
		values, err := group.valuesOf(args)
		if err != nil {
			continue
		}

		list := &preferred
		if strings.HasPrefix(name, "grpc_") != isGRPC {
			list = &yielding
		}
		for at, key := range keys(ingressNginx, group.annotations) {
			if values[at] != "" {
				*list = append(*list, directiveSetting{directive: name, key: key, value: values[at], separator: group.separator})
			}
		}
	}
	return append(yielding, preferred...)
}

// directiveSources records how the directives of snippets have changed the annotations of an object.
type directiveSources struct {
	// byKey has the directive that each annotation comes from.
	byKey map[string]string
	// overridden has the directives that lost to an annotation or to another directive.
	overridden []string
	// conflicts has an error for each directive that contradicts a protection.
	conflicts []error
}

// AnnotationOf returns the value of an annotation, which a directive of the Ingress's snippets may set.
func AnnotationOf(i *networkingv1.Ingress, key string) string {
	if !keysOfDirectives.Has(key) {
		return i.Annotations[key]
	}
	declared, _ := withDirectives(i.Annotations)
	return declared[key]
}

// keysOfDirectives has the annotations that directives can set.
var keysOfDirectives = func() sets.Set[string] {
	all := sets.New[string]()
	for _, group := range annotationDirectives {
		all.Insert(keys(ingressNginx, group.annotations)...)
	}
	return all
}()

// HasDirectivesForOwnPaths reports whether a server-snippet has a directive that nginx applies to the whole host, but
// Holdfast only to the paths of its Ingress.
func HasDirectivesForOwnPaths(serverSnippetText string) bool {
	directives, _ := parseDirectives(serverSnippetText) // an error closes the Ingress, and is reported there
	return slices.ContainsFunc(directives, func(d directive) bool {
		name := d.words[0]
		group := directivesByName[name]
		editsHeaders := group != nil && group.apply != nil && (name == "expires" || strings.Contains(name, "_header"))
		return editsHeaders || group != nil && group.setsAnnotationsIn(serverSnippet)
	})
}

// withDirectives adds the annotations that directives set to a copy of all. As in nginx, the configuration-snippet wins over an
// annotation, and both win over the server-snippet.
func withDirectives(all map[string]string) (declared map[string]string, sources directiveSources) {
	isGRPC := strings.HasPrefix(strings.ToUpper(strings.TrimSpace(all[ingressNginx+"backend-protocol"])), "GRPC")
	settingsOf := func(key string, kind blockKind) []directiveSetting {
		if all[key] == "" || slices.Contains(splitList(all[AnnotationWaiver]), key) {
			return nil
		}
		return directiveSettingsOf(all[key], kind, isGRPC)
	}

	inLocation := settingsOf(ingressNginx+"configuration-snippet", configurationSnippet)
	inServer := settingsOf(ingressNginx+"server-snippet", serverSnippet)
	if len(inLocation)+len(inServer) == 0 {
		return all, sources
	}

	declared = maps.Clone(all)
	sources.byKey = map[string]string{}
	for _, s := range inLocation {
		sources.set(declared, s)
	}

	ofLocation := maps.Clone(declared)
	for _, s := range inServer {
		if _, isSet := ofLocation[s.key]; isSet {
			sources.overridden = append(sources.overridden, s.directive)
		} else {
			sources.set(declared, s)
		}
	}
	return declared, sources
}

// set writes a setting into declared. It never replaces another value of a protection, which nginx would reject too.
func (d *directiveSources) set(declared map[string]string, s directiveSetting) {
	earlier := strings.TrimSpace(declared[s.key])
	switch {
	case earlier == "":
	case strings.EqualFold(earlier, s.value):
		return
	case s.separator != "":
		s.value = earlier + s.separator + s.value
	case affectsAccess(s.key):
		d.conflicts = append(d.conflicts, fmt.Errorf("a snippet's %s contradicts annotation %s; remove one of them", s.directive, d.label(s.key)))
		return
	case d.byKey[s.key] != "" && d.byKey[s.key] != s.directive:
		d.overridden = append(d.overridden, d.byKey[s.key])
	}

	declared[s.key] = s.value
	d.byKey[s.key] = s.directive
}

// label returns the name of an annotation, with or without its prefix, followed by the directive that sets it.
func (d *directiveSources) label(name string) string {
	if directive := d.byKey[ingressNginx+strings.TrimPrefix(name, ingressNginx)]; directive != "" {
		return name + " (set by a snippet's " + directive + ")"
	}
	return name
}

func (d *directiveSources) labels(names []string) (out []string) {
	for _, name := range names {
		out = append(out, d.label(name))
	}
	return out
}

// split returns the keys that no directive sets, and the directives that set the others.
func (d *directiveSources) split(all []string) (annotationKeys, directives []string) {
	for _, key := range all {
		if directive := d.byKey[key]; directive != "" {
			directives = append(directives, directive)
		} else {
			annotationKeys = append(annotationKeys, key)
		}
	}
	return annotationKeys, directives
}
