// Package logging configures the logs of the controller, the agent and the issuer. Their flags and
// formats are those of the API server and of Kubernetes' own components.
package logging

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	logsapi "k8s.io/component-base/logs/api/v1"
	logsjson "k8s.io/component-base/logs/json"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/logflags"
)

// AddFlags adds -v, --vmodule and --logging-format to a command and its subcommands. It sets the
// command's PersistentPreRunE.
func AddFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	logflags.Add(flags, "v", "vmodule")
	format := flags.String("logging-format", logsapi.DefaultLogFormat, "log format, text or json; --vmodule works only with text")
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		switch *format {
		case logsapi.DefaultLogFormat:
			return nil
		case logsapi.JSONLogFormat:
			return useJSON(root)
		}
		return fmt.Errorf("--logging-format is %q, expected text or json", *format)
	}
}

func useJSON(root *cobra.Command) error {
	verbosity, err := strconv.ParseUint(root.PersistentFlags().Lookup("v").Value.String(), 10, 31)
	if err != nil {
		return fmt.Errorf("-v: %w", err)
	}
	logger, _ := logsjson.Factory{}.Create(
		logsapi.LoggingConfiguration{Verbosity: logsapi.VerbosityLevel(verbosity)},
		logsapi.LoggingOptions{ErrorStream: root.ErrOrStderr()})
	klog.SetLoggerWithOptions(logger, klog.ContextualLogger(true))
	root.SetErr(errorWriter{logger})
	return nil
}

// errorWriter logs the error that cobra prints when a command fails.
type errorWriter struct{ logger klog.Logger }

func (w errorWriter) Write(text []byte) (int, error) {
	w.logger.Error(nil, "Command failed", "err", strings.TrimSpace(strings.TrimPrefix(string(text), "Error:")))
	return len(text), nil
}
