//go:build integration

package demo

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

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

// outageLimit is the timeout for hack/demo/demo-outage.sh. The script's steps have their own timeouts,
// which give more precise messages.
const outageLimit = 8 * time.Minute

// outageOutput lists patterns that the script's output must match, in order.
var outageOutput = []string{
	`Act 1: `,
	`the template is rejected: .*scr`,
	`the leader keeps the last working template`,
	`there is no leader until the Lease of \S+ expires`,
	`https://shop\.example/ through \S+: shop says hello`,
	`is Ready, \d+\.\d s after the kill`,
	`all three proxies serve the application's new pods`,
	`back to normal, \d+\.\d s after the repair`,

	`Act 2: `,
	`the leader reports: httpResource "blocklist"`,
	`there is no leader until the Lease of \S+ expires`,
	`it cannot render: critical httpResource "blocklist"`,
	`event RetainedConfigActive: Checkpoint `,
	`is Ready, \d+\.\d s after the kill`,
	`the leader's metrics: haptic_retained_config_active 1`,
	`all three proxies serve the application's new pods on [\d. ]+; the old pods are gone`,
	`https://shop\.example/ through \S+: shop says hello`,
	`NAME +READY +PROXIES +RECOVERY +REASON +AGE\nedge +False +3/3 +Recovering +InputUnavailable`,
	`back to normal, \d+\.\d s after the repair`,

	`Act 3: `,
	`http://shop\.example/ responds with 404`,
	`\$ kubectl retained rollback \S+ --yes`,
	`the site is back, \d+\.\d s after the command`,
	`https://shop\.example/ through \S+: shop says hello`,
	`edge +True +2/2 .*Pinned`,
	`\$ kubectl retained resume --yes`,
	`https://shop\.example/ through \S+: shop says hello`,
	`The demo is healthy again\.`,
}

// checkOutageDemo runs the script of make demo-outage, which must leave the fleet as it found it.
func checkOutageDemo(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), outageLimit)
	defer cancel()
	began := time.Now()
	out, err := exec.CommandContext(ctx, "../../../hack/demo/demo-outage.sh").CombinedOutput()
	t.Logf("hack/demo/demo-outage.sh, %.1f s:\n%s", time.Since(began).Seconds(), out)
	if err != nil {
		t.Fatal(err)
	}
	rest := string(out)
	for _, pattern := range outageOutput {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Errorf("the output does not match %q at the expected position", pattern)
			continue
		}
		rest = rest[at[1]:]
	}
	if pods, err := proxies(t.Context()); err != nil || len(pods) != 2 {
		t.Errorf("proxies %v, error %v, want two", pods, err)
	}
}
