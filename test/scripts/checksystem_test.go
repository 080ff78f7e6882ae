package scripts

import (
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCheckSystem_SaysWhatToDo(t *testing.T) {
	tests := map[string]struct {
		kernel            string
		hasApt, hasMirror bool
		haproxy           string
		// commands maps the names of more programs to their scripts.
		commands map[string]string
		// wantAdvice is empty if the system is supported.
		wantAdvice string
	}{
		"Debian":                  {kernel: "Linux", hasApt: true, hasMirror: true},
		"Ubuntu without a mirror": {kernel: "Linux", hasApt: true, wantAdvice: "DEBIAN_MIRROR"},
		"Fedora":                  {kernel: "Linux", wantAdvice: "HAPROXY=installed"},
		"Fedora with HAProxy":     {kernel: "Linux", haproxy: "installed", commands: map[string]string{"haproxy": "exit 0"}},
		"missing HAProxy":         {kernel: "Linux", haproxy: "installed", wantAdvice: "3.4 or later"},
		"old HAProxy":             {kernel: "Linux", haproxy: "installed", commands: map[string]string{"haproxy": "exit 1"}, wantAdvice: "3.4 or later"},
		"only user namespaces":    {kernel: "Linux", hasApt: true, hasMirror: true, commands: map[string]string{"unshare": `[ "$1" = --map-root-user ]`}},
		"forbidden namespaces":    {kernel: "Linux", hasApt: true, hasMirror: true, commands: map[string]string{"unshare": "exit 1"}, wantAdvice: "sysctl"},
		"macOS with HAProxy":      {kernel: "Darwin", haproxy: "installed", wantAdvice: ".devcontainer"},
	}
	command := func(body string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("#!/bin/sh\n" + body + "\n"), Mode: 0o755}
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			files := fstest.MapFS{
				"check-system.sh":  script(t, "setup/check-system.sh"),
				"debian-mirror.sh": command("exit 1"),
				"uname":            command("echo " + test.kernel),
			}
			if test.hasApt {
				files["apt-get"] = command("exit 0")
			}
			if test.hasMirror {
				files["debian-mirror.sh"] = command("exit 0")
			}
			for program, body := range test.commands {
				files[program] = command(body)
			}
			dir := writeFiles(t, files)
			cmd := exec.CommandContext(t.Context(), dir+"/check-system.sh", test.haproxy)
			cmd.Env = []string{"PATH=" + dir}
			output, err := cmd.CombinedOutput()
			wantErr := test.wantAdvice != ""
			if (err != nil) != wantErr || !strings.Contains(string(output), test.wantAdvice) {
				t.Errorf("want advice %q, got error %v and output:\n%s", test.wantAdvice, err, output)
			}
		})
	}
}
