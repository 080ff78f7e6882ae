package portcheck

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"
)

// connect returns a socket that has begun to connect to an address.
//
// The socket delays the last packet of the handshake, and resets the connection when it is closed. The application
// therefore rarely sees a connection, and neither side keeps one in TIME_WAIT.
func connect(at netip.AddrPort) (socket int, err error) {
	family := unix.AF_INET6
	var target unix.Sockaddr = &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}
	if at.Addr().Unmap().Is4() {
		family = unix.AF_INET
		target = &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}
	}

	socket, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}

	// The check also works without these options.
	_ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
	_ = unix.SetsockoptLinger(socket, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})

	if err := unix.Connect(socket, target); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return 0, errors.Join(err, unix.Close(socket))
	}
	return socket, nil
}
