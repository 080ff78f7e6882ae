package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/pkg/inspect"
)

const statusHelp = `One screen on every template: would replacement pods start now; if not, why;
what is blocked since when; who leads, what is retained, and how many proxies
are ready.

It reads the stored objects themselves, so that it works while the aggregated
API does not, which it says then. Those who may read only the views
(retained-viewer) get the same answer from these. It writes nothing and talks to
no pod.

Exit codes:
  0  replacement pods of every template would start
  1  those of some template would not
  2  that is not known: something could not be read, or there is no template
  3  wrong usage, or input that cannot be read`

const statusExamples = `  # Everything in one namespace
  %[1]s status -n edge

  # Every namespace
  %[1]s status -A

  # From an export
  kubectl get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases,pods -n edge -o yaml |
    %[1]s status -f -`

// exitCodes of answers. They are documented in the help.
var exitCodes = map[inspect.Answer]int{inspect.AnswerYes: 0, inspect.AnswerNo: 1, inspect.AnswerUnknown: 2}

// answers are coloured where they stand.
var answers = strings.NewReplacer("start: YES", "start: \x1b[1;32mYES\x1b[0m", "start: NO", "start: \x1b[1;31mNO\x1b[0m",
	"start: UNKNOWN", "start: \x1b[1;33mUNKNOWN\x1b[0m", "NOT RENDERING", "\x1b[1;31mNOT RENDERING\x1b[0m", " GONE,", " \x1b[1;31mGONE\x1b[0m,")

// pause is the time between two reads, and false if there is to be no other.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(2 * time.Second):
		return true
	}
}

func newStatusCommand(s *source) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "status [-f FILE|DIR|-]...",
		Short:   "Would replacement pods start now, and if not, why",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if watch { // else a signal would not end the reading of standard input
				var stop context.CancelFunc
				ctx, stop = untilInterrupted(ctx)
				defer stop()
			}
			if watch && s.fromFiles() {
				return errors.New("--watch and -f contradict each other: files do not change")
			}
			for {
				found, err := status(ctx, s)
				if watch && ctx.Err() != nil {
					return nil
				}
				if err != nil {
					return err
				}
				*s.code = exitCodes[found.Answer()]
				var screen strings.Builder
				if err := found.Print(&screen, s.output); err != nil {
					return err
				}
				text := screen.String()
				if s.output == "table" && s.colour.wanted(s.Out) {
					text = answers.Replace(text)
				}
				if watch && isTerminal(s.Out) {
					text = "\x1b[H\x1b[2J" + text
				}
				if _, err := io.WriteString(s.Out, text); err != nil || !watch || !pause(ctx) {
					return err
				}
			}
		},
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "Look again every two seconds, until interrupted.")
	s.colour.addFlag(cmd)
	s.addFlags(cmd, "Show", inspect.ScreenFormats...)
	return cmd
}

func status(ctx context.Context, s *source) (*inspect.Status, error) {
	report, err := s.read(ctx, true, (*inspect.Cluster).Status)
	if err != nil {
		return nil, err
	}
	if report.Unserved != nil {
		_, err = fmt.Fprintf(s.ErrOut, "the aggregated API does not answer, so kubectl get retainedcheckpoints fails; this screen needs the stored objects alone: %v\n", report.Unserved)
	}
	return inspect.NewStatus(report), err
}

const reportHelp = `One page for a browser, for who was not there: the answer of status, when
outputs, outages and recoveries began, each checkpoint with its verdict, and
what changed between them.

The page is one file that loads nothing and runs no script. It names files,
backends and pods, and holds no content, no key and no digest of a single file.
Needs the rights that status needs.

Exit codes:
  0  written, whatever the answer
  3  wrong usage, or something that cannot be read or written`

const reportExamples = `  # A page on one namespace
  %[1]s report -n edge -o edge.html

  # From an export
  %[1]s report -f edge.yaml -o edge.html`

func newReportCommand(s *source) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:     "report -o FILE.html|- [-f FILE|DIR|-]...",
		Short:   "Write a page about what is retained, for a browser",
		Long:    reportHelp,
		Example: reportExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if to == "" {
				return errors.New("give a file with -o, or - for standard output")
			}
			found, err := status(cmd.Context(), s)
			if err != nil {
				return err
			}
			var page bytes.Buffer
			if err := found.WriteHTML(&page, time.Now()); err != nil {
				return err
			}
			if to == "-" {
				_, err = page.WriteTo(s.Out)
				return err
			}
			if err := os.WriteFile(to, page.Bytes(), 0o600); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "Wrote %s\n", to)
			return err
		},
	}
	cmd.Flags().StringVarP(&to, "output", "o", "", "File to write or replace, or - for standard output.")
	s.addFlags(cmd, "Show")
	return cmd
}
