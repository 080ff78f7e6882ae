package portcheck

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t testing.TB, address string) (*net.TCPListener, netip.AddrPort) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener.(*net.TCPListener), netip.MustParseAddrPort(listener.Addr().String())
}

// silentAddress drops all packets, because its queue of connections is full.
func silentAddress(t testing.TB) netip.AddrPort {
	listener, at := listen(t, "127.0.0.1:0")
	raw, err := listener.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { must(t, unix.Listen(int(fd), 0)) }))
	queued, err := net.Dial("tcp", at.String())
	must(t, err)
	t.Cleanup(func() { _ = queued.Close() })
	return at
}

func TestFailing(t *testing.T) {
	_, open := listen(t, "127.0.0.1:0")
	refusing := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), open.Port())
	silent := silentAddress(t)
	addresses := append(slices.Repeat([]netip.AddrPort{open}, burst+1), refusing, silent)
	if listener, err := net.Listen("tcp", "[::1]:0"); err == nil {
		defer listener.Close()
		addresses = append(addresses, netip.MustParseAddrPort(listener.Addr().String()))
	}

	if got, want := Failing(t.Context(), addresses), sets.New(refusing, silent); !got.Equal(want) {
		t.Errorf("Failing() = %v, want %v", got, want)
	}
}

func TestFailing_EndsWithoutVerdict(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), pollInterval)
	defer cancel()
	if got := Failing(ctx, []netip.AddrPort{silentAddress(t)}); len(got) > 0 {
		t.Errorf("Failing() = %v, want none", got)
	}
}

// BenchmarkFailing checks 3,000 healthy pods. On the loopback interface, the CPU time includes that of their kernels.
func BenchmarkFailing(b *testing.B) {
	var addresses []netip.AddrPort
	for range 3000 {
		_, at := listen(b, "127.0.0.1:0")
		addresses = append(addresses, at)
	}

	cpuTime := func() float64 {
		var usage unix.Rusage
		must(b, unix.Getrusage(unix.RUSAGE_SELF, &usage))
		return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6
	}

	before := cpuTime()
	for b.Loop() {
		if failing := Failing(b.Context(), addresses); len(failing) > 0 {
			b.Fatalf("%d healthy pods have failed", len(failing))
		}
	}
	b.ReportMetric((cpuTime()-before)/float64(b.N), "cpu-ms/op")
}
