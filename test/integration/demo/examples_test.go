//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestExamples_WorkAsDocumented runs the commands in the comments of the files in examples/, and
// compares their output with those comments. Meanwhile, the example program watches the checkpoints.
func TestExamples_WorkAsDocumented(t *testing.T) {
	effort.Require(t, effort.Nightly)
	program := filepath.Join(t.TempDir(), "watch-checkpoints")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", program, "../../../"+docs.ExampleProgram)
	if _, err := owncluster.Output(build); err != nil {
		t.Fatal(err)
	}
	shell := newExampleShell(t)
	printed := shell.start(t, program+" --namespace "+fleet)
	awaitNewestPrinted(t, printed)

	// Later tests expect the demo's own routes.
	defer awaitRoutes(t, mustNewest(t).Status.Routes)
	defer shell.follow(t, docs.ExamplesCleanup.Steps(t))
	shell.follow(t, docs.ExamplesSetup.Steps(t))
	shell.start(t, fmt.Sprintf("kubectl -n edge port-forward service/proxy %d:80 %d:443", shell.httpPort, shell.httpsPort))
	for _, example := range docs.Examples {
		t.Run(filepath.Base(string(example)), func(t *testing.T) { shell.follow(t, example.Steps(t)) })
	}
	eventually(t, "a gRPC client can call the example", shell.callGRPC)
	awaitNewestPrinted(t, printed)
}

// exampleShell runs documented commands beside a copy of examples/, with free ports in place of 8080 and 8443.
type exampleShell struct {
	dir                 string
	httpPort, httpsPort int
}

func newExampleShell(t *testing.T) exampleShell {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "examples"), os.DirFS("../../../examples")); err != nil {
		t.Fatal(err)
	}
	return exampleShell{dir: dir, httpPort: freeport.Reserve(t), httpsPort: freeport.Reserve(t)}
}

func (s exampleShell) command(ctx context.Context, script string) *exec.Cmd {
	ports := strings.NewReplacer(":8080", fmt.Sprintf(":%d", s.httpPort), ":8443", fmt.Sprintf(":%d", s.httpsPort))
	cmd := exec.CommandContext(ctx, "bash", "-c", shellPrelude+ports.Replace(script))
	cmd.WaitDelay = time.Second
	cmd.Dir = s.dir
	return cmd
}

// follow runs the steps in order. It continues after a failure, because a later step may undo a change.
func (s exampleShell) follow(t *testing.T, steps []docs.Step) {
	t.Helper()
	for _, step := range steps {
		if step.Output == "" {
			runDocumented(t, s.dir, step.Script)
			continue
		}
		// Steps with output change nothing, so they can be repeated until the proxy has the latest change.
		err := owncluster.Poll(t.Context(), step.Script, 30*time.Second, func(ctx context.Context) error { return s.compare(ctx, step) })
		if err != nil {
			t.Error(err)
		}
	}
}

var trailingSpace = regexp.MustCompile(`(?m)[ \r]+$`)

// compare judges a step by its output and not by exit codes, because "kubectl auth can-i" fails when it prints "no".
func (s exampleShell) compare(ctx context.Context, step docs.Step) error {
	out, err := s.command(ctx, "set +e\n"+step.Script).CombinedOutput()
	if got := trailingSpace.ReplaceAllString(string(out), ""); got != step.Output {
		return errors.Join(fmt.Errorf("the output is %q, want %q", got, step.Output), err)
	}
	return nil
}

// start runs a command until the test ends, and returns the path of the file that receives its output.
func (s exampleShell) start(t *testing.T, line string) string {
	t.Helper()
	output := filepath.Join(t.TempDir(), "output")
	cmd := s.command(t.Context(), fmt.Sprintf("exec %s > %q", line, output))
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return output
}

// callGRPC opens a stream, which the sample server ends with the status OK.
func (s exampleShell) callGRPC(ctx context.Context) error {
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", s.httpPort),
		grpc.WithAuthority("grpc.example"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := grpc_health_v1.NewHealthClient(conn).Watch(ctx, &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		return err
	}
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("the stream did not end with the status OK: %w", err)
	}
	return nil
}

// awaitNewestPrinted waits until the last table of the example program shows the newest checkpoint as recoverable.
func awaitNewestPrinted(t *testing.T, output string) {
	t.Helper()
	eventually(t, "the program prints the newest checkpoint", func(ctx context.Context) error {
		found, err := newest(ctx)
		if err != nil {
			return err
		}
		printed, err := os.ReadFile(output)
		if err != nil {
			return err
		}
		tables := strings.Split(strings.TrimSpace(string(printed)), "\n\n")
		last := tables[len(tables)-1] + "\n"
		want := fmt.Sprintf("%s is Recoverable, routes: %d\n", found.Name, found.Status.Routes)
		if !strings.Contains(last, want) {
			return fmt.Errorf("the program printed %q, want the line %q", last, want)
		}
		return nil
	})
}

// awaitRoutes waits until the newest checkpoint is recoverable and has at most the given number of routes.
func awaitRoutes(t *testing.T, limit int32) {
	t.Helper()
	eventually(t, "the routes of the examples are gone", func(ctx context.Context) error {
		found, err := newest(ctx)
		if err != nil {
			return err
		}
		if found.Status.Routes > limit {
			return fmt.Errorf("the newest checkpoint has %d routes, want at most %d", found.Status.Routes, limit)
		}
		return recoverable(ctx)
	})
}
