package scripts

import (
	"os"
	"os/exec"
	"testing"
	"testing/fstest"
)

func TestDebianMirror_FollowsAptSources(t *testing.T) {
	sources := map[string]string{
		"URL":                          "http://mirror.example/debian/",
		"mirror list of a cloud image": "mirror+file:${0%/*}/debian.list/",
	}
	for name, source := range sources {
		t.Run(name, func(t *testing.T) {
			dir := writeFiles(t, fstest.MapFS{
				"debian-mirror.sh": script(t, "setup/debian-mirror.sh"),
				"apt-get":          {Data: []byte("#!/bin/sh\necho " + source + "\n"), Mode: 0o755},
				"docker":           {Data: []byte("#!/bin/sh\nexit 1\n"), Mode: 0o755},
				"debian.list":      {Data: []byte("# http://old.example/debian\nhttp://mirror.example/debian\tpriority:1\n")},
			})
			cmd := exec.CommandContext(t.Context(), dir+"/debian-mirror.sh")
			cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			const want = "http://mirror.example\n"
			if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
				t.Errorf("got %q and error %v, want %q", got, err, want)
			}
		})
	}
}
