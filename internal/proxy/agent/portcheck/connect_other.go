//go:build !linux

package portcheck

import (
	"errors"
	"net/netip"
)

func connect(netip.AddrPort) (socket int, err error) { return 0, errors.ErrUnsupported }
