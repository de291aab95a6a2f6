// SPDX-License-Identifier: Apache-2.0

// Package socket makes the connections under gRPC. It knows what gRPC does not report: which IP
// address of a host name is in use, and which side ended the connection.
package socket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// How long one IP address has to connect before the next is tried too, as in RFC 8305.
const headStart = 250 * time.Millisecond

// Conn is a connection to a daemon or a proxy.
type Conn struct {
	net.Conn
	target string // as given to Dial
	peer   string // IP:PORT, or the path of a Unix socket
	cut    atomic.Bool
}

func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.note(err)
	return n, err
}

func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.note(err)
	return n, err
}

// note ignores the errors of this process's own Close and deadlines, which have no errno.
func (c *Conn) note(err error) {
	if _, fromKernel := errors.AsType[syscall.Errno](err); fromKernel || errors.Is(err, io.EOF) {
		c.cut.Store(true)
	}
}

// Cut reports whether the other side or the kernel ended the connection.
func (c *Conn) Cut() bool { return c.cut.Load() }

// Dialer prefers the IP addresses of a name that have not failed, and then those that failed longest
// ago. A frozen daemon still accepts connections, so [net.Dialer] would choose it every time.
// It is safe for concurrent use.
type Dialer struct {
	// Lookup resolves a host name or an IP address.
	Lookup func(ctx context.Context, host string) ([]net.IPAddr, error)

	mu     sync.Mutex
	failed map[string]map[string]time.Time // by target, and by each peer of its last lookup
}

// NewDialer returns a dialer that uses the default resolver.
func NewDialer() *Dialer {
	return &Dialer{Lookup: net.DefaultResolver.LookupIPAddr, failed: map[string]map[string]time.Time{}}
}

// Dial connects to HOST:PORT or unix:///path. It tries the peer of like first, unless like is nil.
func (d *Dialer) Dial(ctx context.Context, target string, like *Conn) (*Conn, error) {
	if path, ok := strings.CutPrefix(target, "unix://"); ok {
		return race(ctx, "unix", target, []string{path})
	}
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return nil, err
	}
	ips, err := d.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	peers := make([]string, len(ips))
	for i, ip := range ips {
		peers[i] = net.JoinHostPort(ip.String(), port)
	}
	d.sort(target, peers)
	if like != nil {
		if i := slices.Index(peers, like.peer); i > 0 {
			peers[0], peers[i] = peers[i], peers[0]
		}
	}
	return race(ctx, "tcp", target, peers)
}

func (d *Dialer) sort(target string, peers []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	failed := map[string]time.Time{}
	for _, peer := range peers {
		failed[peer] = d.failed[target][peer]
	}
	d.failed[target] = failed
	slices.SortStableFunc(peers, func(a, b string) int { return failed[a].Compare(failed[b]) })
}

// Avoid makes later connections try the peer of c last.
func (d *Dialer) Avoid(c *Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if failed := d.failed[c.target]; failed != nil {
		failed[c.peer] = time.Now()
	}
}

// MaxPeers returns the most IP addresses that any target is known to have, and at least 1.
func (d *Dialer) MaxPeers() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	most := 1
	for _, peers := range d.failed {
		most = max(most, len(peers))
	}
	return most
}

// race returns the first connection that succeeds, or else the first error.
func race(ctx context.Context, network, target string, peers []string) (*Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connected, failed := make(chan *Conn), make(chan error, len(peers))
	dial := func(peer string) {
		conn, err := new(net.Dialer).DialContext(ctx, network, peer)
		if err != nil {
			failed <- err
			return
		}
		select {
		case connected <- &Conn{Conn: conn, target: target, peer: peer}:
		case <-ctx.Done():
			conn.Close()
			failed <- ctx.Err()
		}
	}
	var first error
	for started, failures := 0, 0; failures < len(peers); {
		var next <-chan time.Time
		if started < len(peers) {
			go dial(peers[started])
			started, next = started+1, time.After(headStart)
		}
		select {
		case conn := <-connected:
			return conn, nil
		case err := <-failed:
			first, failures = cmp.Or(first, err), failures+1
		case <-next:
		}
	}
	return nil, cmp.Or(first, errors.New("the host name has no IP address"))
}
