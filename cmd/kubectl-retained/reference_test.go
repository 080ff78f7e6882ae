package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/holdfast-project/holdfast/internal/util/logflags"
	"github.com/holdfast-project/holdfast/test/framework/reference"
)

func TestReference_Commands(t *testing.T) {
	streams := genericiooptions.NewTestIOStreamsDiscard()
	shared := pflag.NewFlagSet("kubectl", pflag.ContinueOnError)
	newOptions(streams, &progress{}, new(int)).config.AddFlags(shared)
	logflags.Add(shared, "v")

	var index [][]string
	var details string
	for _, cmd := range newCommand("kubectl retained", streams, new(int)).Commands() {
		if !strings.Contains(cmd.Long, "\nExit codes:\n") {
			t.Errorf("the help of %s does not list its exit codes", cmd.Name())
		}
		link := fmt.Sprintf("[%s](#kubectl-retained-%s)", reference.Code(cmd.Name()), cmd.Name())
		index = append(index, []string{link, reference.Sentence(cmd.Short)})
		details += reference.Command(2, cmd, shared)
	}
	text := reference.Table([]string{"Command", "Purpose"}, index) + details +
		"## Common flags\n\nEvery command that reads a cluster accepts these standard kubectl flags.\n\n" + reference.Flags(shared)
	reference.Check(t, "../../docs/reference/cli.md", "commands", text)
}
