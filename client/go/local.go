// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"net"
	"time"

	"holdfast.example/holdfast/internal/socket"
)

const returnInterval = 5 * time.Second // between two checks of the local daemon

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// hasLocal reports whether the first address is on this machine and has alternatives.
func (c Config) hasLocal() bool {
	host, _, _ := net.SplitHostPort(c.Addresses[0])
	return len(c.Addresses) > 1 && (isUnix(c.Addresses[0]) || isLoopback(host))
}

// returnToLocal retires the session once it is elsewhere and the daemon at the first address serves.
func (t *transport) returnToLocal() {
	s := t.session
	for {
		select {
		case <-time.After(returnInterval):
		case <-s.ctx.Done():
			return
		}
		if !t.isAway() {
			continue
		}
		local, err := t.dialer.dial(socket.Candidate{})
		if err != nil {
			continue
		}
		serving, _ := isServing(s.ctx, local, t.dialer.attemptTimeout())
		if local.Close(); serving {
			t.dialer.sockets.Prefer(local.candidate())
			s.retire()
			return
		}
	}
}

// isAway reports whether the session takes acquires at another address than the first.
func (t *transport) isAway() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	st := t.streams[t.selector.Current()]
	return st != nil && t.dialer.sockets.Address(st.candidate) != t.dialer.config.Addresses[0] && t.session.takesAcquires()
}
