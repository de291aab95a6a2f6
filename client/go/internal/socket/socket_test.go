// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
)

type failing struct {
	net.Conn
	err error
}

func (f failing) Read([]byte) (int, error)  { return 0, f.err }
func (f failing) Write([]byte) (int, error) { return 0, f.err }

func TestEachIPAddressKeepsItsPlaceInTheCycle(t *testing.T) {
	d := NewDialer([]string{"locks.test:1", "unix:///s"})
	ips := []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}, {IP: net.IPv4(127, 0, 0, 3)}, {IP: net.IPv4(127, 0, 0, 4)}}
	d.Lookup = func(context.Context, string) ([]net.IPAddr, error) {
		found := ips
		ips = slices.Concat(ips[1:], ips[:1]) // as a name server rotates them
		return found, nil
	}
	var got []string
	for range 5 {
		c := d.Preferred()
		place := d.Address(c)
		if c.address == 0 {
			peers, _ := d.resolve(t.Context(), c)
			place = peers[0]
		}
		got = append(got, place)
		d.Avoid(c)
		d.Avoid(c) // a second failure at the same place
	}
	if want := []string{"127.0.0.2:1", "127.0.0.3:1", "127.0.0.4:1", "unix:///s", "127.0.0.2:1"}; !slices.Equal(got, want) || d.Len() != 4 {
		t.Errorf("tried %v of %d", got, d.Len())
	}
}

func TestOnlyErrorsThatThisProcessDidNotCauseAreCuts(t *testing.T) {
	cases := map[error]bool{
		nil: false, io.EOF: true, &net.OpError{Err: net.ErrClosed}: false, &net.OpError{Err: os.ErrDeadlineExceeded}: false,
	}
	for _, errno := range []syscall.Errno{syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ENETDOWN} {
		cases[&net.OpError{Err: os.NewSyscallError("io", errno)}] = true
	}
	for err, want := range cases {
		for name, use := range map[string]func(*Conn, []byte) (int, error){"read": (*Conn).Read, "write": (*Conn).Write} {
			conn := &Conn{Conn: failing{err: err}}
			if _, got := use(conn, nil); got != err || conn.Cut() != want {
				t.Errorf("%s with %v: error %v, cut %v", name, err, got, conn.Cut())
			}
		}
	}
}
