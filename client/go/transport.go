// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/connectivity"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	stableStream     = time.Second // one that ends sooner counts as a failed attempt
	minAttempt       = time.Second
	maxResumeBackoff = 3 // keeps the attempts less than 500 ms apart
)

// transport carries one session over successive gRPC streams.
type transport struct {
	session *session
	dialer  *dialer
	abort   atomic.Pointer[context.CancelCauseFunc] // of the current stream

	// A stream and its goroutines leave these to the next one.
	attempts int         // since the last stable stream
	next     *connection // nil leaves the choice to the dialer
}

// run returns when the session has ended and its connection is closed.
func (t *transport) run() {
	s := t.session
	var ticker sync.WaitGroup
	defer ticker.Wait()
	ticker.Go(t.keepTime)
	for established := false; s.ctx.Err() == nil; {
		start := time.Now()
		cut, err := t.attempt()
		wasOnline, resumable := s.disconnected(cut)
		established = established || wasOnline
		if t.attempts++; wasOnline && time.Since(start) > stableStream {
			t.attempts = 1
		}
		e, isRPC := errors.AsType[*Error](err)
		switch {
		case s.ctx.Err() != nil:
		case !established:
			if !errors.Is(err, ErrUnavailable) {
				s.end(err)
			} else if t.attempts >= t.dialer.round() {
				backoff(s.ctx, 0, forever) // limits the dial rate, however many callers retry
				s.end(err)
			}
		case !resumable || isRPC && !e.allowsResume(wasOnline):
			s.end(err)
		default:
			if wasOnline && !errors.Is(err, errGoAway) {
				s.log.warn("holdfast: connection ended, resuming the session", "error", err)
			}
			if t.attempts > 1 {
				backoff(s.ctx, min(t.attempts-2, maxResumeBackoff), forever)
			}
		}
	}
	if t.next != nil {
		t.next.Close()
	}
}

func (t *transport) keepTime() {
	for {
		pause, silent := t.session.tick()
		if silent {
			(*t.abort.Load())(errNoResponse)
		}
		select {
		case <-time.After(pause):
		case <-t.session.reschedule:
		case <-t.session.ctx.Done():
			return
		}
	}
}

// attemptTimeout leaves time for another attempt if this one meets a silent daemon.
func (t *transport) attemptTimeout() time.Duration {
	return min(t.dialer.attemptTimeout(), max(t.session.remaining()/2, minAttempt))
}

// attempt runs a stream on a new connection. It returns why the stream ended, which is never nil,
// and whether that was because the other side ended the connection.
func (t *transport) attempt() (cut bool, err error) {
	conn := t.next
	if t.next = nil; conn == nil {
		if conn, err = t.dialer.dial(nil); err != nil {
			return false, err
		}
	}
	defer conn.Close()
	cut, err = t.stream(conn)
	if _, endedByPeer := errors.AsType[*Error](err); endedByPeer && t.next == nil && t.session.direct() {
		// Only that daemon watches this process, and has kept its holds through a stall.
		t.next, _ = t.dialer.dial(conn) // the next attempt reports an error that lasts
	}
	if t.next == nil {
		t.dialer.avoid(conn)
	}
	return cut, fmt.Errorf("%w (daemon %s)", err, conn.address)
}

func (t *transport) stream(conn *connection) (cut bool, err error) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	t.abort.Store(&abort)
	giveUp := func() { abort(errNoResponse) }
	opening := time.AfterFunc(t.attemptTimeout(), giveUp)
	defer opening.Stop()
	stop := context.AfterFunc(t.session.ctx, func() { time.AfterFunc(closeTimeout, giveUp) })
	defer stop()

	stream, err := pb.NewLockServiceClient(conn).Session(withProcessMetadata(ctx))
	if err != nil {
		return false, causeOr(ctx, rpcError(err, nil))
	}
	open := t.session.openRequest(conn.socket.Load().Process())
	workers.Go(func() { t.write(ctx, stream, open) })
	for first := true; ; first = false {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			t.session.confirmClose()
		}
		if err != nil {
			trailer := stream.Trailer()
			cut = conn.socket.Load().Cut() && len(trailer) == 0 && !errors.Is(err, io.EOF) && ctx.Err() == nil
			return cut, causeOr(ctx, rpcError(err, trailer))
		}
		if first {
			opening.Stop()
			t.dialer.connected.Store(true)
		}
		if err := t.session.receive(response); err != nil {
			return false, err
		}
		if first {
			workers.Go(func() {
				if t.next = t.awaitSuccessor(ctx, conn); t.next != nil {
					abort(errGoAway)
				}
			})
		}
	}
}

// awaitSuccessor returns a connection that is ready to replace conn after a GOAWAY, or nil. The old
// stream serves meanwhile, because a proxy that is shutting down may have no replacement yet.
func (t *transport) awaitSuccessor(ctx context.Context, conn *connection) *connection {
	// gRPC reports a GOAWAY only as a change of state. A stream can work before the state is Ready.
	if !conn.WaitForStateChange(ctx, connectivity.Connecting) || !conn.WaitForStateChange(ctx, connectivity.Ready) {
		return nil
	}
	wanted := func() bool { return ctx.Err() == nil && !conn.socket.Load().Cut() && t.session.goingAway() }
	for attempt, like := 0, conn; wanted(); attempt, like = attempt+1, nil {
		if next, err := t.dialer.dial(like); err == nil {
			if next.connect(ctx, t.attemptTimeout()) != connectivity.Ready {
				t.dialer.avoid(next)
			} else if wanted() {
				return next
			}
			next.Close()
		}
		backoff(ctx, min(attempt, maxResumeBackoff), forever)
	}
	return nil
}

// write leaves errors to the reader, which gets them with their status.
func (t *transport) write(ctx context.Context, stream pb.LockService_SessionClient, open *pb.SessionRequest) {
	for err := stream.Send(open); err == nil; {
		select {
		case <-t.session.calls.ready:
			runtime.Gosched() // lets callers that were woken together share a message
		case <-t.session.ctx.Done():
		case <-ctx.Done():
			return
		}
		message := t.session.nextMessage()
		if message != nil {
			err = stream.Send(message)
		}
		if message.GetClose() {
			_ = stream.CloseSend()
			return
		}
	}
}

func causeOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
