package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/util/logflags"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

// maxLogLevel is the highest log level at which client-go does not log response bodies, which can
// contain private keys.
const maxLogLevel = 7

// options holds the input and output flags that all commands share.
type options struct {
	genericiooptions.IOStreams
	// exitCode receives the exit code of a command that completes without an error.
	exitCode      *int
	progress      *progress
	config        *genericclioptions.ConfigFlags
	files         []string
	formats       []string
	output        string
	color         colorMode
	allNamespaces bool
	// onlyFleet is the namespace that clusterToRead has chosen, or empty.
	onlyFleet string
	// acceptsTeamNamespace means that the command also works in a namespace without a fleet.
	acceptsTeamNamespace bool
}

func newOptions(streams genericiooptions.IOStreams, p *progress, code *int) *options {
	o := &options{IOStreams: streams, progress: p, exitCode: code, color: "auto", config: genericclioptions.NewConfigFlags(true)}
	// Omit the --cache-dir flag. The plugin caches nothing.
	o.config.CacheDir = nil
	return o
}

// addFlags adds the standard kubectl flags and the shared plugin flags. verb starts the help text
// of -A. The -o flag is only added if formats are given.
func (o *options) addFlags(cmd *cobra.Command, verb string, formats ...string) {
	flags := cmd.Flags()
	flags.StringSliceVarP(&o.files, "filename", "f", nil, "Read from a file, a directory (searched recursively for .yaml, .yml and .json), or - for standard input. Can be repeated.")
	flags.BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, verb+" all namespaces. With -f, this is the default unless -n is set.")
	o.addClusterFlags(cmd)
	o.formats = formats
	if len(formats) > 0 {
		flags.StringVarP(&o.output, "output", "o", "table", "Output format: "+strings.Join(formats, ", ")+".")
		registerCompletion(cmd, "output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	}
}

// addClusterFlags adds the standard kubectl flags. The help lists persistent flags apart (see flagSections).
func (o *options) addClusterFlags(cmd *cobra.Command) {
	standard := pflag.NewFlagSet("kubectl", pflag.ContinueOnError)
	o.config.AddFlags(standard)
	logflags.Add(standard, "v")
	standard.VisitAll(func(flag *pflag.Flag) {
		if flag.Name == "namespace" {
			cmd.Flags().AddFlag(flag)
		} else {
			cmd.PersistentFlags().AddFlag(flag)
		}
	})
	registerCompletion(cmd, "namespace", o.completeNamespaces)
}

// rejectEmpty returns a check that none of the flags is set to an empty value. An unset variable in
// a script must not turn a verification off.
func rejectEmpty(names ...string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		for _, name := range names {
			if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" {
				return fmt.Errorf("--%s must not be empty", name)
			}
		}
		return nil
	}
}

// durationValue is a flag whose value can have days.
type durationValue time.Duration

func (d *durationValue) Type() string { return "duration" }

func (d *durationValue) String() string {
	if *d == 0 {
		return "0" // the help omits this default
	}
	return time.Duration(*d).String()
}

func (d *durationValue) Set(text string) error {
	parsed, err := timeutil.ParseDuration(text)
	*d = durationValue(parsed)
	return err
}

// registerCompletion sets the shell completion function of a flag.
func registerCompletion(cmd *cobra.Command, flag string, with cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, with); err != nil {
		panic(fmt.Sprintf("registering flag completion: %v", err))
	}
}

// validate rejects invalid flag values, including log levels at which response bodies would be
// logged.
func (o *options) validate(ctx context.Context) error {
	if len(o.formats) > 0 && !slices.Contains(o.formats, o.output) {
		return fmt.Errorf("output format %q is invalid: must be one of %s", o.output, strings.Join(o.formats, ", "))
	}
	if !slices.Contains(colorModes, string(o.color)) {
		return fmt.Errorf("--color=%s is invalid: must be one of %s", o.color, strings.Join(colorModes, ", "))
	}
	if tooDetailed := klog.FromContext(ctx).V(maxLogLevel + 1); tooDetailed.Enabled() {
		return fmt.Errorf("-v must be at most %d: higher levels log response bodies, which contain private keys", maxLogLevel)
	}
	return nil
}

// fromFiles reports whether the input comes from files instead of a cluster.
func (o *options) fromFiles() bool { return len(o.files) > 0 }

// clusterQuery builds the report for a command from a cluster.
type clusterQuery func(*source.Cluster, context.Context) (*source.Report, error)

// focused returns a query for a command that needs only the current checkpoint and those that refs name.
func focused(query clusterQuery, refs ...string) clusterQuery {
	return func(c *source.Cluster, ctx context.Context) (*source.Report, error) {
		defer c.FocusOn(refs...)()
		return query(c, ctx)
	}
}

// read builds a report from the files given with -f, or otherwise by running query against the
// cluster.
func (o *options) read(ctx context.Context, query clusterQuery) (*source.Report, error) {
	if err := o.validate(ctx); err != nil {
		return nil, err
	}
	if o.fromFiles() {
		input, err := o.readInput(ctx)
		if err != nil {
			return nil, err
		}
		return source.Verify(input)
	}

	cluster, err := o.clusterToRead(ctx)
	if err != nil {
		return nil, err
	}

	// Handle signals only on this path. A read from standard input cannot be canceled, so there
	// the default handler must terminate the process.
	ctx, stop := signalContext(ctx)
	defer stop()
	return query(cluster, ctx)
}

// readViews is like read, for queries that prefer the aggregated API. It warns if the query fell
// back to the stored objects.
func (o *options) readViews(ctx context.Context, query clusterQuery) (*source.Report, error) {
	report, err := o.read(ctx, query)
	if err == nil && report.APIError != nil {
		err = o.warnOfFallback(report.APIError)
	}
	return report, err
}

// warnOfFallback says why the stored objects were read instead of the aggregated API.
func (o *options) warnOfFallback(apiErr error) error {
	if errors.Is(apiErr, source.ErrNotServed) {
		_, err := fmt.Fprintln(o.ErrOut, "the aggregated API does not serve this namespace, so the stored objects were read instead")
		return err
	}
	_, err := fmt.Fprintf(o.ErrOut, "the aggregated API is unavailable, so the stored objects were read instead: %v\n", apiErr)
	return err
}

// warnIfIncomplete prints why a result is incomplete, and keeps the command from exiting with 0. why may be nil.
func (o *options) warnIfIncomplete(why error) {
	if why == nil {
		return
	}
	fmt.Fprintf(o.ErrOut, "Warning: the result is incomplete: %v\n", why)
	o.addResult(source.ResultUnknown)
}

// addResult sets the exit code for one part of a command's work, unless an earlier part had a worse result.
func (o *options) addResult(result source.Result) {
	*o.exitCode = int(source.Worse(source.Result(*o.exitCode), result))
}

func (o *options) readInput(ctx context.Context) (*source.Input, error) {
	files := source.Files{Paths: o.files, Stdin: o.In, Namespace: *o.config.Namespace}
	if o.allNamespaces && files.Namespace != "" {
		return nil, errors.New("-A and -n cannot be used together")
	}
	input, err := files.Read()
	if err != nil {
		return nil, err
	}
	klog.FromContext(ctx).V(1).Info("Ignored objects of other kinds", "count", input.Ignored)
	return input, nil
}

// cluster returns a client for the cluster and namespace that the flags select.
func (o *options) cluster() (*source.Cluster, error) {
	o.progress.stop() // see requestCounter
	namespace, explicit, err := o.config.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, err
	}
	if o.allNamespaces {
		namespace = ""
	}

	config, err := o.config.ToRESTConfig()
	if err != nil {
		return nil, err
	}

	config.WarningHandler = rest.NewWarningWriter(o.ErrOut, rest.WarningWriterOptions{Deduplicate: true})
	if o.acceptsTeamNamespace {
		config.WarningHandler = withoutNotServed{config.WarningHandler}
	}

	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return requestCounter{next, o.progress} })
	cluster, err := source.NewCluster(config, namespace)
	if err != nil {
		return nil, err
	}

	cluster.NamespaceFromKubeconfig = !explicit && !o.allNamespaces
	cluster.Kubectl = o.kubectl()
	return cluster, nil
}

// kubectl returns the connection flags that suggested commands repeat. It omits tokens and passwords.
func (o *options) kubectl() (k display.Kubectl) {
	keep := func(flags *[]string, name, value string) {
		if value != "" {
			*flags = append(*flags, name, value)
		}
	}

	server := *o.config.APIServer
	if address, err := url.Parse(server); err == nil && address.User != nil {
		address.User = nil
		server = address.String()
	}

	keep(&k.ClusterFlags, "--kubeconfig", *o.config.KubeConfig)
	keep(&k.ClusterFlags, "--context", *o.config.Context)
	keep(&k.ClusterFlags, "--cluster", *o.config.ClusterName)
	keep(&k.ClusterFlags, "--server", server)

	keep(&k.UserFlags, "--user", *o.config.AuthInfoName)
	keep(&k.UserFlags, "--as", *o.config.Impersonate)
	for _, group := range *o.config.ImpersonateGroup {
		keep(&k.UserFlags, "--as-group", group)
	}
	return k
}

// clusterToRead is like cluster, for a command that modifies nothing. If no namespace was chosen and the user can see
// only one fleet, it selects that fleet, and says so once.
func (o *options) clusterToRead(ctx context.Context) (*source.Cluster, error) {
	cluster, err := o.cluster()
	if err != nil {
		return cluster, err
	}

	// A kubeconfig without a namespace yields "default", so that value does not count as a choice.
	isNamespaceChosen := !cluster.NamespaceFromKubeconfig || cluster.Namespace != metav1.NamespaceDefault
	if isNamespaceChosen {
		return cluster, nil
	}

	if o.onlyFleet == "" {
		fleets := cluster.VisibleFleets(ctx)
		if len(fleets) != 1 || fleets[0].Namespace == metav1.NamespaceDefault {
			return cluster, nil
		}

		o.onlyFleet = fleets[0].Namespace
		fmt.Fprintf(o.ErrOut, "Using %s, the only fleet that you can see.\n", fleets[0])
	}

	cluster.Namespace = o.onlyFleet
	cluster.NamespaceFromKubeconfig = false
	return cluster, nil
}

// contextName returns the kubeconfig context of the input, or "" if files or other flags select the input.
func (o *options) contextName() string {
	if o.fromFiles() || *o.config.APIServer != "" || *o.config.ClusterName != "" {
		return ""
	}
	kubeconfig, _ := o.config.ToRawKubeConfigLoader().RawConfig() // cluster reports the error
	return cmp.Or(*o.config.Context, kubeconfig.CurrentContext)
}

func signalContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}

// completionTimeout limits how long shell completion waits for the cluster.
const completionTimeout = 3 * time.Second

// completeCheckpoints completes checkpoint names for up to maxArgs arguments.
func (o *options) completeCheckpoints(maxArgs int) cobra.CompletionFunc {
	return o.completeFromReport(maxArgs, (*source.Cluster).List, func(r *source.Report) (names []string) {
		for _, c := range r.Checkpoints {
			names = append(names, cobra.CompletionWithDesc(c.View.Name, string(c.View.Status.State)))
		}
		return names
	})
}

// completeTemplates completes one template name.
func (o *options) completeTemplates() cobra.CompletionFunc {
	return o.completeFromReport(1, (*source.Cluster).Intents, func(r *source.Report) (names []string) {
		for _, intent := range r.Intents {
			names = append(names, intent.Name)
		}
		return names
	})
}

// completeNamespaces completes the namespaces that contain templates.
func (o *options) completeNamespaces(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	everywhere := *o
	everywhere.allNamespaces = !o.fromFiles()
	return everywhere.completeFromReport(1, (*source.Cluster).Intents, func(r *source.Report) (names []string) {
		for _, intent := range r.Intents {
			names = append(names, intent.Namespace)
		}
		return slices.Compact(names)
	})(cmd, nil, typed)
}

// completeFromReport completes up to maxArgs arguments with names extracted from a report. It
// prints no errors, because they would disrupt the command line that the user is typing.
func (o *options) completeFromReport(maxArgs int, query clusterQuery, extract func(*source.Report) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= maxArgs {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}

		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		quiet := *o
		quiet.ErrOut = io.Discard
		quiet.progress = &progress{}
		report, err := quiet.readViews(ctx, query)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return extract(report), cobra.ShellCompDirectiveNoFileComp
	}
}
