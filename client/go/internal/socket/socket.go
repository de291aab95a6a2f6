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

const maxPeers = 64 // of one host name

// Conn is a connection to a daemon or a proxy.
type Conn struct {
	net.Conn
	candidate Candidate
	cut       atomic.Bool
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

// Candidate returns the candidate that accepted the connection.
func (c *Conn) Candidate() Candidate { return c.candidate }

// Candidate is a place to look for a daemon: an address, and for a host name one of its IP addresses.
// The zero value is the first.
type Candidate struct {
	address int
	peer    string // IP:PORT, or the path of a Unix socket; empty for the first
}

// Dialer keeps the candidates in a cycle. A frozen daemon still accepts connections, so [net.Dialer]
// would choose the same IP address every time. It is safe for concurrent use.
type Dialer struct {
	// Lookup resolves a host name or an IP address.
	Lookup func(ctx context.Context, host string) ([]net.IPAddr, error)

	addresses []string

	mu        sync.Mutex
	peers     [][]string // of each address, as of its last lookup
	preferred Candidate
}

// NewDialer returns a dialer for addresses of the form HOST:PORT or unix:///path. It uses the default resolver.
func NewDialer(addresses []string) *Dialer {
	return &Dialer{Lookup: net.DefaultResolver.LookupIPAddr, addresses: addresses, peers: make([][]string, len(addresses))}
}

// Address returns the candidate's address as it was given.
func (d *Dialer) Address(c Candidate) string { return d.addresses[c.address] }

// Len returns the number of candidates. A name counts once until it is resolved.
func (d *Dialer) Len() (count int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, peers := range d.peers {
		count += max(len(peers), 1)
	}
	return count
}

// After returns the next candidate of the cycle.
func (d *Dialer) After(c Candidate) Candidate {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.after(c)
}

// Preferred returns where a new session or call should go.
func (d *Dialer) Preferred() Candidate {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.preferred
}

// Prefer makes c the preferred candidate.
func (d *Dialer) Prefer(c Candidate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.preferred = c
}

// Avoid prefers the candidate after c, unless another failure has already moved the preference.
func (d *Dialer) Avoid(c Candidate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.same(c, d.preferred) {
		d.preferred = d.after(c)
	}
}

// Same reports whether two candidates are the same place.
func (d *Dialer) Same(a, b Candidate) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.same(a, b)
}

// index returns the position of the candidate's peer, or 0 if its name no longer has it.
func (d *Dialer) index(c Candidate) int { return max(slices.Index(d.peers[c.address], c.peer), 0) }

func (d *Dialer) same(a, b Candidate) bool { return a.address == b.address && d.index(a) == d.index(b) }

func (d *Dialer) after(c Candidate) Candidate {
	if peers, next := d.peers[c.address], d.index(c)+1; next < len(peers) {
		return Candidate{c.address, peers[next]}
	}
	return Candidate{address: (c.address + 1) % len(d.addresses)}
}

// Dial connects to the candidate, or to a later IP address of its name if it does not accept in time.
func (d *Dialer) Dial(ctx context.Context, c Candidate) (*Conn, error) {
	if path, ok := strings.CutPrefix(d.Address(c), "unix://"); ok {
		return race(ctx, "unix", c.address, []string{path})
	}
	peers, err := d.resolve(ctx, c)
	if err != nil {
		return nil, err
	}
	conn, err := race(ctx, "tcp", c.address, peers)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.same(c, d.preferred) {
		d.preferred = conn.candidate
	}
	return conn, err
}

// resolve returns the candidate's peer and the later ones of its name.
func (d *Dialer) resolve(ctx context.Context, c Candidate) ([]string, error) {
	host, port, err := net.SplitHostPort(d.Address(c))
	if err != nil {
		return nil, err
	}
	ips, err := d.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	found := make([]string, len(ips))
	for i, ip := range ips {
		found[i] = net.JoinHostPort(ip.String(), port)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// Known peers keep their order, because name servers rotate their responses.
	var peers []string
	for _, peer := range slices.Concat(d.peers[c.address], found) {
		if len(peers) < maxPeers && slices.Contains(found, peer) && !slices.Contains(peers, peer) {
			peers = append(peers, peer)
		}
	}
	d.peers[c.address] = peers
	return peers[d.index(c):], nil
}

// race returns the first connection that succeeds, or else the first error.
func race(ctx context.Context, network string, address int, peers []string) (*Conn, error) {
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
		case connected <- &Conn{Conn: conn, candidate: Candidate{address, peer}}:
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
