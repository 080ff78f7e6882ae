package library

import (
	"encoding/json"
	"encoding/xml"
	"flag"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var (
	h2spec  = flag.String("h2spec", "", "path of the h2spec to test with")
	testssl = flag.String("testssl", "", "path of the testssl.sh to test with")
)

// startScanTarget serves an application for localhost, with the shipped settings.
func startScanTarget(t *testing.T, scanner string) (address string) {
	t.Helper()
	if scanner == "" {
		t.Skip("run make test-haproxy")
	}
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "a body for the tests of flow control")
	})
	return serveWithRSA(t, strings.Replace(objects, "shop.example", "localhost", 1), unchanged)
}

// scan runs a scanner, and returns the report that it writes to the file that reportFlag names.
func scan(t *testing.T, scanner, reportFlag string, arguments ...string) []byte {
	t.Helper()
	file := filepath.Join(t.TempDir(), "report")
	// Expected findings also change the exit code, so only the report decides.
	output, err := exec.CommandContext(t.Context(), scanner, append([]string{reportFlag, file}, arguments...)...).CombinedOutput()
	t.Logf("%s\nerror: %v", output, err)
	report, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestScanners_H2spec(t *testing.T) {
	_, port, _ := net.SplitHostPort(startScanTarget(t, *h2spec))
	var report struct {
		Cases []struct {
			Section string    `xml:"package,attr"`
			Name    string    `xml:"classname,attr"`
			Failure *struct{} `xml:"failure"`
			Error   *struct{} `xml:"error"`
		} `xml:"testsuite>testcase"`
	}
	if err := xml.Unmarshal(scan(t, *h2spec, "--junit-report", "--tls", "--insecure", "--timeout=5", "--host=localhost", "--port="+port), &report); err != nil {
		t.Fatal(err)
	}
	if len(report.Cases) < 145 {
		t.Errorf("%d cases ran, want at least 145", len(report.Cases))
	}
	for _, c := range report.Cases {
		// Case 4.2/3 assumes that its frame is too large, but HAProxy accepts frames up to the size of its buffer.
		isExpected := c.Section == "http2/4.2" && strings.Contains(c.Name, "large size HEADERS frame")
		if (c.Failure != nil || c.Error != nil) && !isExpected {
			t.Errorf("%s failed: %s", c.Section, c.Name)
		}
	}
}

func TestScanners_Testssl(t *testing.T) {
	effort.SkipIfShort(t)
	address := startScanTarget(t, *testssl)
	var findings []struct{ ID, Severity, Finding string }
	report := scan(t, *testssl, "--jsonfile", "--quiet", "--color", "0", "--warnings", "off", "--nodns", "none", "-p", "-s", "-f", "-U", address)
	if err := json.Unmarshal(report, &findings); err != nil {
		t.Fatal(err)
	}
	var passed []string
	for _, f := range findings {
		switch f.Severity {
		case "OK":
			passed = append(passed, f.ID)
		case "LOW", "MEDIUM", "HIGH", "CRITICAL", "FATAL":
			t.Errorf("%s: %s: %s", f.Severity, f.ID, f.Finding)
		}
	}
	for _, id := range []string{"TLS1_2", "TLS1_3", "ROBOT", "LUCKY13", "RC4"} {
		if !slices.Contains(passed, id) {
			t.Errorf("the check %s did not pass", id)
		}
	}
}
