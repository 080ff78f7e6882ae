package netns

import (
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// localTable is the ID of the kernel's "local" routing table (RT_TABLE_LOCAL).
const localTable = 255

// Configure sets up the caller's network namespace. It brings up the loopback interface and adds
// local routes for the pod and Service ranges, so any address in them can be bound and reached
// without an interface per pod. There is no route to the outside.
func Configure() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("finding the loopback interface: %w", err)
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return fmt.Errorf("bringing up the loopback interface: %w", err)
	}
	for _, cidr := range []string{PodCIDR, ServiceCIDR} {
		_, dst, err := net.ParseCIDR(cidr)
		if err != nil {
			return fmt.Errorf("parsing %s: %w", cidr, err)
		}
		route := &netlink.Route{
			LinkIndex: lo.Attrs().Index,
			Dst:       dst,
			Table:     localTable,
			Type:      unix.RTN_LOCAL,
			Scope:     netlink.SCOPE_HOST,
		}
		if err := netlink.RouteAdd(route); err != nil {
			return fmt.Errorf("adding a local route for %s: %w", cidr, err)
		}
	}
	// Like container runtimes, let unprivileged pods bind ports below 1024.
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_unprivileged_port_start", []byte("0"), 0o644); err != nil {
		return fmt.Errorf("allowing unprivileged binds to low ports: %w", err)
	}
	return nil
}
