//go:build integration

package demo

import (
	"context"
	"os/exec"
	"regexp"
	"testing"
	"time"
)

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
