package effort

import (
	"flag"
	"strconv"
	"testing"
)

func TestRequire_RunsTheLevelAndThoseBelow(t *testing.T) {
	short := flag.Lookup("test.short").Value
	setShort := func(isShort bool) {
		if err := short.Set(strconv.FormatBool(isShort)); err != nil {
			t.Fatal(err)
		}
	}
	defer setShort(testing.Short())

	for _, run := range []Level{Quick, PullRequest, Nightly} {
		setShort(run == Quick)
		t.Setenv(levelVariable, run.String())
		for _, required := range []Level{Quick, PullRequest, Nightly} {
			hasRun := false
			t.Run(run.String()+"/"+required.String(), func(t *testing.T) {
				Require(t, required)
				hasRun = true
			})
			if want := required <= run; hasRun != want {
				t.Errorf("with LEVEL=%s, a test of the level %s ran: %t, want %t", run, required, hasRun, want)
			}
		}
	}
}

func TestRunOnly_NamesTheFunctions(t *testing.T) {
	const both = "^(TestRequire_RunsTheLevelAndThoseBelow|TestRunOnly_NamesTheFunctions)$"
	tests := []func(*testing.T){TestRequire_RunsTheLevelAndThoseBelow, TestRunOnly_NamesTheFunctions}
	for pattern, want := range map[string]string{"": both, "/(a|b)": both + "/(a|b)", "TestOther": "TestOther"} {
		if got := narrow(pattern, tests); got != want {
			t.Errorf("-run %q becomes %q, want %q", pattern, got, want)
		}
	}
}
