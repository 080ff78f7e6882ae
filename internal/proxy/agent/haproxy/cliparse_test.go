package haproxy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const sampleTable = `#<PID>          <type>          <reloads>       <uptime>        <version>      
9256            master          2 [failed: 1]   0d00h00m05s     3.4.12-1+deb12u4
# workers
9557            worker          1               0d00h00m00s     3.4.12-1+deb12u4
# old workers
9267            worker          3               0d00h01m00s     3.4.12-1+deb12u4
# programs

`

func TestParseProcesses(t *testing.T) {
	old := []OldWorker{{PID: 9267, Reloads: 3}}
	many := strings.Split(sampleTable, "# programs")[0]
	manyOld := slices.Clone(old)
	for i := range 250 {
		many += fmt.Sprintf("%d            worker          %d               0d00h01m00s     3.4.12-1+deb12u4\n", 10000+i, i+4)
		manyOld = slices.Insert(manyOld, 0, OldWorker{PID: int64(10000 + i), Reloads: int64(i + 4)})
	}
	tests := []struct {
		name     string
		response string
		want     ProcessTable
		fails    bool
	}{
		{name: "current and old worker", response: sampleTable, want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1, Worker: 9557, Old: old}},
		{name: "250 old workers, sorted oldest first", response: many + "# programs\n\n",
			want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1, Worker: 9557, Old: manyOld}},
		{name: "250 old workers without the final empty line", response: many, fails: true},
		{name: "truncated between rows", response: many[:strings.LastIndex(many[:len(many)-1], "\n")+1], fails: true},
		{name: "unknown column before the reloads column", response: insertColumn(sampleTable, "<cpu>", "7%"),
			want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1, Worker: 9557, Old: old}},
		{name: "no reloads column", response: strings.Replace(sampleTable, "<reloads>", "<loads>", 1), fails: true},
		{name: "non-numeric reload count", response: strings.Replace(sampleTable, "worker          3", "worker          x", 1), fails: true},
		{name: "old process of an unknown type counts as an old worker", response: strings.Replace(sampleTable, "worker          3", "thing           3", 1),
			want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1, Worker: 9557, Old: old}},
		{name: "an unknown last column is ignored",
			response: strings.ReplaceAll(sampleTable, "3.4.12-1+deb12u4", "3.4.12 x"), want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1, Worker: 9557, Old: old}},
		{name: "no worker yet", response: strings.Join(strings.Split(sampleTable, "\n")[:3], "\n") + "\n\n", want: ProcessTable{MasterPID: 9256, Reloads: 2, Failed: 1}},
		{name: "truncated within a row", response: many[:len(many)-75], fails: true},
		{name: "truncated within the master's row", response: sampleTable[:110], fails: true},
		{name: "empty response", response: "", fails: true},
		{name: "error message instead of a table", response: "Unknown command.\n", fails: true},
		{name: "two current workers", response: strings.Replace(sampleTable, "# old workers\n", "", 1), fails: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := parseProcesses(tc.response)
			if (err != nil) != tc.fails {
				t.Fatalf("error = %v, want error: %t", err, tc.fails)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("table (-want +got):\n%s", diff)
			}
		})
	}
}

// insertColumn inserts a column after the type column in every row of a table.
func insertColumn(table, header, value string) string {
	var rows []string
	for line := range strings.SplitSeq(table, "\n") {
		switch fields := strings.Fields(line); {
		case strings.HasPrefix(line, "#<PID>"):
			line = strings.Join(slices.Insert(fields, 2, header), " ")
		case len(fields) > 2 && fields[0] != "#":
			line = strings.Join(slices.Insert(fields, 2, value), " ")
		}
		rows = append(rows, line)
	}
	return strings.Join(rows, "\n")
}

func TestParseInfo(t *testing.T) {
	got, err := parseInfo("Name: HAProxy\nVersion: 3.0.11-1\nPid: 7\nCurrConns: 2\ndescription: holdfast-x: y\nStart_time_sec: 1700000000\n\n")
	want := WorkerInfo{PID: 7, StartTime: 1700000000, Description: "holdfast-x: y", FullVersion: "3.0.11-1", Connections: 2}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("info (-want +got), %v:\n%s", err, diff)
	}
	for _, response := range []string{"", "Can't find the target PID matching the prefix '@!9'\n", "Pid: x\n", "Pid: 7\n"} {
		if _, err := parseInfo(response); err == nil {
			t.Errorf("parseInfo(%q) succeeded, want an error", response)
		}
	}
}

func TestParseReload(t *testing.T) {
	tests := []struct {
		response string
		rejected bool
		log      string
	}{
		{"", false, ""},
		{"Success=1\n--\n[NOTICE] loaded\n", false, "[NOTICE] loaded"},
		{"Success=0\n--\n[ALERT] no\n[ALERT] really\n", true, "[ALERT] no\n[ALERT] really"},
		{"Success=0\n", true, ""},
		{"Success=10\n", false, ""},
	}
	for _, tc := range tests {
		rejected, log := parseReload(tc.response)
		if rejected != tc.rejected || log != tc.log {
			t.Errorf("parseReload(%q) = %t, %q; want %t, %q", tc.response, rejected, log, tc.rejected, tc.log)
		}
	}
}

func TestShortVersion(t *testing.T) {
	for full, want := range map[string]string{"3.4.12-1+deb12u4": "3.4.12", "3.0.11": "3.0.11", "3.3-dev1": "3.3", "": ""} {
		if got := shortVersion.FindString(full); got != want {
			t.Errorf("short version of %q = %q, want %q", full, got, want)
		}
	}
}

// FuzzCLIResponses checks that the parsers never panic and never accept a process without a valid
// identity.
func FuzzCLIResponses(f *testing.F) {
	f.Add(sampleTable)
	f.Add("Pid: 7\nStart_time_sec: 1\n")
	f.Add("Success=0\n--\n")
	f.Fuzz(func(t *testing.T, response string) {
		if p, err := parseProcesses(response); err == nil && p.MasterPID <= 0 {
			t.Errorf("master without a PID: %+v", p)
		}
		if info, err := parseInfo(response); err == nil && (info.PID <= 0 || info.StartTime <= 0) {
			t.Errorf("worker without identity: %+v", info)
		}
		parseReload(response)
	})
}

// HAProxy lists the serving worker under "# old workers" after a failed reload.
func TestParseProcesses_FindsWorkerAfterFailedReload(t *testing.T) {
	// One reload has succeeded and one has failed. Worker 9557 is serving, and worker 9267 still has a session.
	got, err := parseProcesses("#<PID> <type> <reloads>\n9256 master 2 [failed: 1]\n# workers\n# old workers\n9557 worker 1\n9267 worker 2\n\n")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]OldWorker{{PID: 9267, Reloads: 2}}, got.Old); got.Worker != 9557 || diff != "" {
		t.Errorf("current worker = %d, want 9557; old workers (-want +got):\n%s", got.Worker, diff)
	}
	for _, stopping := range []int64{0, 1} { // 1 means that the pod is terminating.
		if got.inferredWorkerWasReplaced(WorkerInfo{PID: 9557, Stopping: stopping}) {
			t.Errorf("serving worker is reported as replaced (stopping: %d)", stopping)
		}
	}
}

// A worker that a successful reload told to stop keeps serving its connections. It must not count
// as current if its successor dies.
func TestParseProcesses_ReplacedWorkerIsNotCurrent(t *testing.T) {
	got, err := parseProcesses("#<PID> <type> <reloads>\n9256 master 1 [failed: 0]\n# workers\n# old workers\n9267 worker 1\n\n")
	if err != nil {
		t.Fatal(err)
	}
	if !got.inferredWorkerWasReplaced(WorkerInfo{PID: 9267, Stopping: 1}) {
		t.Error("stopping worker is reported as current")
	}
	if got.inferredWorkerWasReplaced(WorkerInfo{PID: 9267}) {
		t.Error("worker that still serves during a reload is reported as replaced")
	}
}
