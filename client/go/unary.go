// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	pb "holdfast.example/holdfast/api/v1"
)

// Well below the daemon's default limit, beyond which a probe would queue behind the waiters.
const maxCallsPerConn = 1000

// unaryCalls makes the calls that need no session, over one connection that it replaces if it fails.
type unaryCalls struct {
	dialer *dialer

	mu      sync.Mutex
	current *sharedConn
	closed  bool
}

// sharedConn is closed when it is no longer the current one and its last call has returned.
type sharedConn struct {
	*connection
	users   int
	watched int // of the users, those for which it is probed
	probing bool
	left    atomic.Pointer[error] // why a probe has closed it
}

// rpc calls one method. Its options receive the trailer.
type rpc func(context.Context, pb.LockServiceClient, ...grpc.CallOption) error

// retry repeats attempt during an outage, until each address has been tried and the retry period for
// this wait has passed.
func (u *unaryCalls) retry(ctx context.Context, wait time.Duration, attempt func() error) error {
	return u.retryFor(ctx, func() time.Duration { return u.dialer.retryPeriod(wait) }, attempt)
}

func (u *unaryCalls) retryFor(ctx context.Context, period func() time.Duration, attempt func() error) error {
	start := time.Now()
	var outage error
	for failures := 1; ; failures++ {
		err := attempt()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return interrupted(ctx, outage)
		case !errors.Is(err, ErrUnavailable):
			return err
		}
		outage = preferRefusal(outage, err)
		if rounds := failures / u.dialer.round(); rounds > 0 {
			remaining := period() - time.Since(start)
			if remaining <= 0 {
				return u.dialer.explain(outage)
			}
			if !backoff(ctx, rounds-1, remaining) {
				return interrupted(ctx, outage)
			}
		}
	}
}

// interrupted returns why ctx has ended. A deadline must not hide the outage that used it up.
func interrupted(ctx context.Context, outage error) error {
	if cause := context.Cause(ctx); outage != nil && errors.Is(cause, context.DeadlineExceeded) {
		return fmt.Errorf("%w, after: %w", cause, outage)
	}
	return context.Cause(ctx)
}

// once makes the call at the current daemon, which may take wait and then the response timeout.
// If it fails, sent reports whether the request may have left this process.
func (u *unaryCalls) once(ctx context.Context, wait time.Duration, call rpc) (sent bool, err error) {
	return u.onceWithin(ctx, wait, forever, call)
}

// onceWithin is once with a bound on the whole attempt, connecting included.
func (u *unaryCalls) onceWithin(ctx context.Context, wait, timeout time.Duration, call rpc) (sent bool, err error) {
	start := time.Now()
	conn, err := u.borrow()
	if err != nil {
		return false, err
	}
	failed := false
	defer func() { u.giveBack(conn, failed) }()
	// An address that is silent must not use up a long wait.
	state := conn.connect(ctx, min(u.dialer.attemptTimeout(), timeout))
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	err = errNoResponse
	if state == connectivity.Ready || state == connectivity.TransientFailure { // the call reports the failure's cause
		limited, cancel := context.WithTimeout(ctx, min(wait+responseTimeout, timeout-time.Since(start)))
		defer cancel()
		// With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
		if wait > 0 || u.dialer.round() > 1 {
			defer u.watch(conn)()
		}
		var trailer metadata.MD
		var remote peer.Peer
		if err = call(limited, pb.NewLockServiceClient(conn), grpc.Trailer(&trailer), grpc.Peer(&remote)); err == nil {
			u.dialer.connected.Store(true)
			return true, nil
		}
		sent, err = remote.Addr != nil || state == connectivity.Ready, rpcError(err, trailer)
		if cause := conn.left.Load(); cause != nil && errors.Is(err, ErrUnavailable) {
			err = *cause
		}
	}
	if state == connectivity.Ready {
		u.dialer.connected.Store(true)
	}
	failed = ctx.Err() == nil && errors.Is(err, ErrUnavailable)
	return sent, fmt.Errorf("%w (daemon %s)", err, conn.address)
}

// call is retry and once, for a request that does not wait and is safe to repeat.
func (u *unaryCalls) call(ctx context.Context, call rpc) error {
	return u.retry(ctx, 0, func() error {
		_, err := u.once(ctx, 0, call)
		return err
	})
}

// callWithin is call with a timeout for each attempt, which doubles after each round of the addresses.
func (u *unaryCalls) callWithin(ctx context.Context, timeout time.Duration, call rpc) error {
	var least time.Duration
	attempts := 0
	return u.retryFor(ctx, func() time.Duration { return max(u.dialer.retryPeriod(0), least) }, func() error {
		timeout = min(timeout, responseTimeout)
		start := time.Now()
		_, err := u.onceWithin(ctx, 0, timeout, call)
		if time.Since(start) >= timeout {
			least = responseTimeout // a daemon that is only slow gets as long as for any other call
		}
		if attempts++; attempts%u.dialer.round() == 0 {
			timeout *= 2
		}
		return err
	})
}

// watch has the connection probed until the returned function is called.
func (u *unaryCalls) watch(conn *sharedConn) (stop func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if conn.watched++; !conn.probing {
		conn.probing = true
		time.AfterFunc(checkInterval, func() { u.probe(conn) })
	}
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		conn.watched--
	}
}

// probe closes the connection if its calls should go to another daemon.
func (u *unaryCalls) probe(conn *sharedConn) {
	u.mu.Lock()
	needed := conn.watched > 0
	conn.probing = needed
	u.mu.Unlock()
	if !needed {
		return
	}
	if err := u.dialer.check(context.Background(), conn.connection); err != nil {
		conn.left.Store(&err)
		u.dialer.sockets.Avoid(conn.candidate())
		conn.Close()
		return
	}
	time.AfterFunc(checkInterval, func() { u.probe(conn) })
}

func (u *unaryCalls) borrow() (*sharedConn, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return nil, ErrClosed
	}
	if u.current == nil || u.current.users >= maxCallsPerConn || u.current.left.Load() != nil {
		conn, err := u.dialer.dial(u.dialer.sockets.Preferred())
		if err != nil {
			return nil, err
		}
		u.current = &sharedConn{connection: conn}
	}
	u.current.users++
	return u.current, nil
}

func (u *unaryCalls) giveBack(conn *sharedConn, failed bool) {
	u.mu.Lock()
	if failed {
		u.dialer.sockets.Avoid(conn.candidate())
		// The current connection can be a later one to the same daemon.
		if current := u.current; current != nil && u.dialer.sockets.Same(current.candidate(), conn.candidate()) {
			if u.current = nil; current.users == 0 {
				defer current.Close()
			}
		}
	}
	conn.users--
	unused := conn.users == 0 && u.current != conn
	u.mu.Unlock()
	if unused {
		conn.Close()
	}
}

func (u *unaryCalls) close() {
	u.mu.Lock()
	conn := u.current
	u.closed, u.current = true, nil
	unused := conn != nil && conn.users == 0
	u.mu.Unlock()
	if unused {
		conn.Close()
	}
}
