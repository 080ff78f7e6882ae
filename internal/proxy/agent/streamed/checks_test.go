package streamed

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func onPorts(ports ...uint16) (addresses []netip.AddrPort) {
	for _, port := range ports {
		addresses = append(addresses, netip.AddrPortFrom(netip.IPv6Loopback(), port))
	}
	return addresses
}

func TestWantedServers_AfterChecks(t *testing.T) {
	for name, tc := range map[string]struct {
		ready, terminating, down, avoided []netip.AddrPort
		// want has the port, the weight and the state of each server.
		want string
	}{
		"all pass":             {ready: onPorts(1, 2), down: onPorts(9), want: "1:1:ready 2:1:ready"},
		"two of three fail":    {ready: onPorts(1, 2, 3), down: onPorts(1, 2), want: "3:1:ready 1:1:maint 2:1:maint"},
		"all fail":             {ready: onPorts(1, 2), down: onPorts(1, 2), want: "1:1:ready 2:1:ready"},
		"all ready ones fail":  {ready: onPorts(1), terminating: onPorts(2), down: onPorts(1), want: "1:1:ready 2:0:ready"},
		"a terminating one":    {ready: onPorts(1), terminating: onPorts(2), down: onPorts(2), want: "1:1:ready 2:1:maint"},
		"the other is avoided": {ready: onPorts(1, 2), down: onPorts(1), avoided: onPorts(2), want: "2:1:ready 1:1:maint"},
	} {
		t.Run(name, func(t *testing.T) {
			b := &backend{want: endpoints.Answer{Ready: tc.ready, Terminating: tc.terminating}, down: sets.New(tc.down...)}
			b.avoidance.until = map[netip.AddrPort]time.Time{}
			for _, at := range tc.avoided {
				b.avoidance.until[at] = time.Time{}
			}

			var got []string
			for _, s := range b.wantedServers() {
				got = append(got, fmt.Sprintf("%d:%d:%s", s.address.Port(), s.weight, s.state))
			}
			if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
				t.Errorf("servers (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAddressesToCheck(t *testing.T) {
	var config strings.Builder
	answers := map[endpoints.Key]endpoints.Answer{}
	add := func(namespace, service, settings string, ports ...uint16) {
		r := endpoints.Reference{Key: endpoints.Key{Namespace: namespace, Service: service, Port: "80"}, Settings: settings}
		fmt.Fprintf(&config, "backend b%d\n    # %s\n", config.Len(), r.Comment())
		answers[r.Key] = endpoints.Answer{State: endpoints.Known, Ready: onPorts(ports...)}
	}
	add("large", "calls", "proto h2 ws h1", 1, 2, 3, 4, 5)
	add("small", "calls", "ssl alpn h2 proto h2", 11, 12)
	add("small", "calls", "proto h2", 11, 12)
	add("small", "single", "proto h2", 21)
	add("small", "pages", "ssl alpn http/1.1", 31, 32)

	o, err := ParseOutput([]byte(config.String()))
	if err != nil {
		t.Fatal(err)
	}
	w := newWorker(&Config{}, haproxy.WorkerInfo{})
	w.start(o, answers, nil)

	got, omitted := addressesToCheck(w.http2, 5)
	if want := onPorts(1, 2, 3, 11, 12); fmt.Sprint(got) != fmt.Sprint(want) || omitted != 2 {
		t.Errorf("addressesToCheck() = %v, %d, want %v, 2", got, omitted, want)
	}
}

func TestCheckedAddresses_AreComputedOnlyAfterAChange(t *testing.T) {
	key := endpoints.Key{Namespace: "shop", Service: "calls", Port: "80"}
	output := func(settings string) *ParsedOutput {
		o, err := ParseOutput(fmt.Appendf(nil, "backend b\n    # %s\n", endpoints.Reference{Key: key, Settings: settings}.Comment()))
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	answers := map[endpoints.Key]endpoints.Answer{key: {State: endpoints.Known, Ready: onPorts(1, 2)}}
	w := newWorker(&Config{}, haproxy.WorkerInfo{})
	expect := func(step string, ports ...uint16) {
		t.Helper()
		if got, _ := w.checkedAddresses(); fmt.Sprint(got) != fmt.Sprint(onPorts(ports...)) {
			t.Errorf("%s: checkedAddresses() = %v, want the ports %v", step, got, ports)
		}
		if allocations := testing.AllocsPerRun(1, func() { w.checkedAddresses() }); allocations > 0 {
			t.Errorf("%s: another call allocates %v times", step, allocations)
		}
	}

	expect("before the start")
	w.start(output("proto h2"), answers, nil)
	expect("after the start", 1, 2)

	answers[key] = endpoints.Answer{State: endpoints.Known, Ready: onPorts(2, 3)}
	w.setAnswers([]endpoints.Key{key}, answers)
	expect("new endpoints", 2, 3)

	w.switchTo(output(""), answers)
	expect("no more HTTP/2")
}
