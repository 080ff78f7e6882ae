package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/inspect"
	"github.com/holdfast-project/holdfast/pkg/logflags"
)

// maxLevel is the last log level at which the client library logs no bodies,
// which hold key bytes.
const maxLevel = 7

// source is where a command reads from and how it prints: what all have in common.
type source struct {
	genericiooptions.IOStreams
	// code is the exit code of what could be answered.
	code          *int
	config        *genericclioptions.ConfigFlags
	files         []string
	formats       []string
	output        string
	colour        colour
	allNamespaces bool
}

func newSource(streams genericiooptions.IOStreams, code *int) *source {
	s := &source{IOStreams: streams, code: code, colour: "auto", config: genericclioptions.NewConfigFlags(true)}
	// Only discovery uses a cache, and nothing is discovered here.
	s.config.CacheDir = nil
	return s
}

// addFlags adds the flags of kubectl and our own. What -A does is said in verb. Without
// formats text has no other form.
func (s *source) addFlags(cmd *cobra.Command, verb string, formats ...string) {
	flags := cmd.Flags()
	flags.StringSliceVarP(&s.files, "filename", "f", nil, "File, directory (read recursively for .yaml, .yml and .json) or - for standard input. May be repeated.")
	flags.BoolVarP(&s.allNamespaces, "all-namespaces", "A", false, verb+" all namespaces. Files are read for all namespaces unless -n is given.")
	s.config.AddFlags(flags)
	logflags.Add(flags, "v")
	complete(cmd, "namespace", s.namespaces)
	if s.formats = formats; len(formats) > 0 {
		flags.StringVarP(&s.output, "output", "o", "table", "Output format: "+strings.Join(formats, ", ")+".")
		complete(cmd, "output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	}
}

// complete says how the value of a flag is completed.
func complete(cmd *cobra.Command, flag string, with cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, with); err != nil {
		panic(fmt.Sprintf("a flag that was just added is not there: %v", err))
	}
}

// check refuses what no command can do, and levels at which whole answers would be
// logged.
func (s *source) check(ctx context.Context) error {
	if len(s.formats) > 0 && !slices.Contains(s.formats, s.output) {
		return fmt.Errorf("output format %q is none of %s", s.output, strings.Join(s.formats, ", "))
	}
	if !slices.Contains(colourChoices, string(s.colour)) {
		return fmt.Errorf("--color=%s is none of %s", s.colour, strings.Join(colourChoices, ", "))
	}
	if tooDetailed := klog.FromContext(ctx).V(maxLevel + 1); tooDetailed.Enabled() {
		return fmt.Errorf("-v goes up to %d: above, whole answers are logged, and with them keys", maxLevel)
	}
	return nil
}

// fromFiles reports that files are to be read, and no cluster.
func (s *source) fromFiles() bool { return len(s.files) > 0 }

// reading is what a command wants to know of a cluster.
type reading func(*inspect.Cluster, context.Context) (*inspect.Report, error)

// read judges the files, if there are any, or else the cluster. Pods and events are read
// from files only with fleet.
func (s *source) read(ctx context.Context, fleet bool, which reading) (*inspect.Report, error) {
	if err := s.check(ctx); err != nil {
		return nil, err
	}
	if s.fromFiles() {
		return s.readFiles(ctx, fleet)
	}
	cluster, err := s.cluster()
	if err != nil {
		return nil, err
	}
	// Only here: reading files, which may be a terminal, ends at once by default.
	ctx, stop := untilInterrupted(ctx)
	defer stop()
	return which(cluster, ctx)
}

// list is read for what needs no stored objects: if these were read, it says so.
func (s *source) list(ctx context.Context, which reading) (*inspect.Report, error) {
	report, err := s.read(ctx, false, which)
	if err == nil && report.Unserved != nil {
		_, err = fmt.Fprintf(s.ErrOut, "the aggregated API does not answer, so the stored objects were read: %v\n", report.Unserved)
	}
	return report, err
}

func (s *source) readFiles(ctx context.Context, fleet bool) (*inspect.Report, error) {
	files := inspect.Files{Paths: s.files, Stdin: s.In, Namespace: *s.config.Namespace, Fleet: fleet}
	if s.allNamespaces && files.Namespace != "" {
		return nil, errors.New("-A and -n contradict each other")
	}
	input, err := files.Read()
	if err != nil {
		return nil, err
	}
	klog.FromContext(ctx).V(1).Info("Ignored objects of other kinds", "count", input.Ignored)
	return inspect.Verify(input)
}

// cluster is the one that the flags lead to, and in it one namespace or all.
func (s *source) cluster() (*inspect.Cluster, error) {
	namespace, _, err := s.config.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, err
	}
	if s.allNamespaces {
		namespace = ""
	}
	config, err := s.config.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	return inspect.NewCluster(config, namespace)
}

func untilInterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}

// completionTimeout is how long a user waits for the names of what is in the cluster.
const completionTimeout = 3 * time.Second

// checkpoints completes as many checkpoints as a command takes.
func (s *source) checkpoints(most int) cobra.CompletionFunc {
	return s.names(most, (*inspect.Cluster).List, func(r *inspect.Report) (names []string) {
		for _, c := range r.Checkpoints {
			names = append(names, cobra.CompletionWithDesc(c.View.Name, string(c.View.Status.Position)))
		}
		return names
	})
}

// templates completes the name of one template.
func (s *source) templates() cobra.CompletionFunc {
	return s.names(1, (*inspect.Cluster).Intents, func(r *inspect.Report) (names []string) {
		for _, intent := range r.Intents {
			names = append(names, intent.Name)
		}
		return names
	})
}

// namespaces completes those that have templates.
func (s *source) namespaces(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	everywhere := *s
	everywhere.allNamespaces = !s.fromFiles()
	return everywhere.names(1, (*inspect.Cluster).Intents, func(r *inspect.Report) (names []string) {
		for _, intent := range r.Intents {
			names = append(names, intent.Namespace)
		}
		return slices.Compact(names)
	})(cmd, nil, typed)
}

// names completes as many arguments as a command takes with what can be found in time.
// Why there is nothing is not for the line that is being typed.
func (s *source) names(most int, which reading, of func(*inspect.Report) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		quiet := *s
		quiet.ErrOut = io.Discard
		report, err := quiet.list(ctx, which)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return of(report), cobra.ShellCompDirectiveNoFileComp
	}
}
