package server

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
)

// If a new worker cannot bind an address, HAProxy pauses all listeners of the old worker and retries for about two
// seconds. The pod refuses connections during that time. The agent therefore tests new addresses before it reloads.

// maxListeners limits how many addresses of a configuration are tested. A port range counts once for each port.
const maxListeners = 1 << 16

// listener is a TCP address in a bind line.
type listener struct {
	Address netip.AddrPort
	Line    int // starts at 1
}

// checkNewListeners returns an error if HAProxy would certainly fail to bind an address of the staged set. It skips
// the addresses of the current set, because the worker holds them and hands them over.
func (a *agent) checkNewListeners(staged *filestore.Set) error {
	held := map[uint16][]netip.AddrPort{} // the worker's addresses, by port
	for _, l := range a.listenersOf(a.current) {
		held[l.Address.Port()] = append(held[l.Address.Port()], l.Address)
	}

	for _, l := range a.listenersOf(staged) {
		samePort := held[l.Address.Port()]
		if slices.Contains(samePort, l.Address) {
			continue
		}

		err := tryBind(l.Address)
		// The new address may overlap only with one of the worker's own, as 0.0.0.0:80 does with 10.0.0.5:80. SO_REUSEPORT
		// normally lets the agent bind it anyway. If the agent cannot bind the worker's address either, the test proves
		// nothing, so HAProxy decides.
		if errors.Is(err, unix.EADDRINUSE) && slices.ContainsFunc(samePort, isInUse) {
			continue
		}

		// HAProxy would get these errors too. Others are left to it, because its container may have a capability that the agent lacks.
		switch {
		case errors.Is(err, unix.EADDRINUSE), errors.Is(err, unix.EADDRNOTAVAIL),
			errors.Is(err, unix.EAFNOSUPPORT), errors.Is(err, unix.EINVAL):
			return fmt.Errorf("%s:%d: cannot bind %s: %w", api.ConfigPath, l.Line, l.Address, err)
		}
	}
	return nil
}

func isInUse(address netip.AddrPort) bool { return errors.Is(tryBind(address), unix.EADDRINUSE) }

// listenersOf returns the listeners of a set. It returns none if the set is nil or cannot be read.
func (a *agent) listenersOf(set *filestore.Set) []listener {
	if set == nil {
		return nil
	}
	config, err := os.ReadFile(a.layout.Config(set.ID))
	if err != nil {
		return nil
	}
	return parseListeners(string(config), a.config.PodIP)
}

// parseListeners returns up to maxListeners TCP addresses from the bind lines of a configuration. It omits lines that
// only HAProxy can interpret: those in conditional blocks, with host names or address prefixes, with variables other
// than POD_IP, or with options that change how the address is bound.
func parseListeners(config, podIP string) []listener {
	var listeners []listener
	expand := strings.NewReplacer("${POD_IP}", podIP, "$POD_IP", podIP)
	number := 0
	ifDepth := 0
	for line := range strings.Lines(config) {
		number++
		keyword := syntax.Keyword(line)
		switch keyword {
		case ".if":
			ifDepth++
		case ".endif":
			ifDepth--
		}

		if ifDepth > 0 || keyword != "bind" {
			continue
		}

		words := syntax.Words(line)
		if len(words) < 2 || slices.ContainsFunc(words, changesBinding) {
			continue
		}
		if podIP == "" && strings.Contains(words[1], "POD_IP") {
			continue
		}

		for address := range strings.SplitSeq(expand.Replace(words[1]), ",") {
			for _, parsed := range parseBindAddress(address) {
				if len(listeners) == maxListeners {
					return listeners
				}

				listeners = append(listeners, listener{Address: parsed, Line: number})
			}
		}
	}
	return listeners
}

func changesBinding(option string) bool {
	return option == "transparent" || option == "interface" || option == "namespace" || option == "disabled"
}

// parseBindAddress expands "[ip]:port" or "[ip]:first-last". It returns nil for any other form.
func parseBindAddress(address string) []netip.AddrPort {
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return nil
	}

	ip := netip.IPv4Unspecified()
	if host := strings.Trim(address[:colon], "[]"); host != "" && host != "*" {
		var err error
		ip, err = netip.ParseAddr(host)
		if err != nil || ip.Zone() != "" {
			return nil
		}
	}

	from, to, isRange := strings.Cut(address[colon+1:], "-")
	if !isRange {
		to = from
	}

	first, errFirst := strconv.ParseUint(from, 10, 16)
	last, errLast := strconv.ParseUint(to, 10, 16)
	if errFirst != nil || errLast != nil {
		return nil
	}

	var addresses []netip.AddrPort
	for port := first; port <= last; port++ {
		addresses = append(addresses, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	return addresses
}

// tryBind binds a socket with the options that HAProxy uses, and closes it. The socket never listens, so it cannot
// take connections from HAProxy.
func tryBind(address netip.AddrPort) error {
	family := unix.AF_INET6
	var target unix.Sockaddr = &unix.SockaddrInet6{Addr: address.Addr().As16(), Port: int(address.Port())}
	if address.Addr().Is4() {
		family = unix.AF_INET
		target = &unix.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())}
	}

	socket, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}

	defer unix.Close(socket)
	err = errors.Join(
		unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	if family == unix.AF_INET6 {
		err = errors.Join(err, unix.SetsockoptInt(socket, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1))
	}
	if err != nil {
		return err
	}
	return unix.Bind(socket, target)
}
