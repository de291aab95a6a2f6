// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
)

type failing struct {
	net.Conn
	err error
}

func (f failing) Read([]byte) (int, error)  { return 0, f.err }
func (f failing) Write([]byte) (int, error) { return 0, f.err }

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
