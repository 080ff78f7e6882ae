//go:build integration

package demo

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/docs"
)

// inTutorial reports whether the command belongs to a tutorial that uses the demo's applications.
func inTutorial(c docs.Command) bool {
	return c.Document == "getting-started.md" || c.Heading == "Check your Ingress or route"
}

// tutorialOutput is a pattern that the output of a command in docs/getting-started.md must match.
type tutorialOutput struct {
	// step begins the heading, and command ends the command.
	step, command, pattern string
}

func (o tutorialOutput) appliesTo(c docs.Command) bool {
	return strings.HasPrefix(c.Heading, o.step) && strings.HasSuffix(c.Text, o.command)
}

var tutorialOutputs = []tutorialOutput{
	{step: "2.", command: "visit hello.example", pattern: `blog says hello`},
	{step: "3.", command: "get retainedcheckpoints -n edge", pattern: `Recoverable`},
	{step: "4.", command: `echo "exit code $?"`, pattern: `held +template`},
	{step: "5.", command: "visit hello.example", pattern: `blog says hello`},
	{step: "5.", command: "get deploymentintents -n edge", pattern: `edge +False +3/3 +\w+ +NoLeader`},
	{step: "5.", command: "reason=RetainedConfigActive", pattern: `is used to start new pods .*NoLeader`},
	{step: "7.", command: `'{.status.checkpoint}')`, pattern: `edge-[0-9a-f]{16}`},
	{step: "7.", command: `echo "exit code $?"`, pattern: `error: 404`},
	{step: "8.", command: "retained rollback -n edge", pattern: `Recoverable +\d+ +web/hello.*\n.*Superseded`},
	{step: "8.", command: `"$good" --yes`, pattern: `Done: all Ready proxies run the pinned checkpoint`},
	{step: "8.", command: "visit hello.example", pattern: `blog says hello`},
	{step: "9.", command: "routes -n edge", pattern: `web +hello +edge +Served +Restricted`},
	{step: "9.", command: "--public --at 1m", pattern: `web +hello +edge +Public +hello\.example`},
}

// assignment matches a command that sets a shell variable, and captures the variable's name.
var assignment = regexp.MustCompile(`^(\w+)=\$\(`)

// TestTutorials_DocumentedCommandsWork follows the tutorials in the running demo. It repeats a command until
// it succeeds with the documented output, because the fleet needs a moment to act on the previous one.
func TestTutorials_DocumentedCommandsWork(t *testing.T) {
	defer kube(t, "-n", web, "delete", "--ignore-not-found", "ingress/hello")
	commands := docs.Find(t, inTutorial)
	for _, want := range tutorialOutputs {
		if !slices.ContainsFunc(commands, want.appliesTo) {
			t.Fatalf("step %s has no command that ends with %s", want.step, want.command)
		}
	}

	// Each command gets a new shell, which must know the functions and variables of the earlier commands.
	definitions := ""
	dir := t.TempDir()
	for _, c := range commands {
		variable := assignment.FindStringSubmatch(c.Text)
		switch {
		case strings.Contains(c.Text, "make "):
			// Skip make commands, because TestMain starts and stops the demo.
		case strings.Contains(c.Text, "() {"):
			definitions += c.Text + "\n"
		case variable != nil:
			definitions += followTutorial(t, dir, c, definitions+c.Text+"\ndeclare -p "+variable[1])
		default:
			followTutorial(t, dir, c, definitions+c.Text)
		}
	}
}

// followTutorial repeats the script until it succeeds with the output that is expected of c, and returns that output.
func followTutorial(t *testing.T, dir string, c docs.Command, script string) (output string) {
	t.Helper()
	eventually(t, c.Text, func(ctx context.Context) error {
		var err error
		output, err = outputOfDocumented(ctx, dir, script)
		if err != nil {
			return err
		}

		for _, want := range tutorialOutputs {
			if want.appliesTo(c) && !regexp.MustCompile(want.pattern).MatchString(output) {
				return fmt.Errorf("the output does not match %q:\n%s", want.pattern, output)
			}
		}
		return nil
	})
	return output
}
