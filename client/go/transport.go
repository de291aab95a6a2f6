// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	pb "holdfast.example/holdfast/api/v1"
)

// How long an ended session waits for the daemon to confirm the half-close.
const closeTimeout = time.Second

// transport carries one session over successive gRPC streams.
type transport struct {
	session *session
	dialer  *dialer
	abort   atomic.Pointer[context.CancelCauseFunc] // of the current stream
}

// run returns when the session has ended and its connection is closed.
func (t *transport) run() {
	s := t.session
	var ticker sync.WaitGroup
	defer ticker.Wait()
	ticker.Go(t.keepTime)
	established := false
	for failures := 0; s.ctx.Err() == nil; failures++ {
		err := t.dialer.with(t.stream)
		wasOnline, resumable := s.disconnected()
		if wasOnline {
			established, failures = true, 0
		}
		e, isRPC := errors.AsType[*Error](err)
		switch {
		case s.ctx.Err() != nil:
		case !established:
			if !errors.Is(err, ErrUnavailable) {
				s.end(err)
			} else if failures+1 >= len(s.config.Addresses) {
				backoff(s.ctx, 0, forever) // limits the dial rate, however many callers retry
				s.end(err)
			}
		case !resumable || isRPC && e.endsSession() || errors.Is(err, ErrInvalidArgument):
			s.end(err)
		default:
			if failures == 0 {
				s.log.warn("holdfast: connection ended, resuming the session", "error", err)
			}
			backoff(s.ctx, failures, forever)
		}
	}
}

func (t *transport) keepTime() {
	for {
		pause, stalled := t.session.tick()
		if stalled {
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

// stream returns why the stream ended, which is never nil.
func (t *transport) stream(conn *grpc.ClientConn) error {
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	t.abort.Store(&abort)
	giveUp := func() { abort(errNoResponse) }
	opening := time.AfterFunc(t.dialer.attemptTimeout(), giveUp)
	defer opening.Stop()
	stop := context.AfterFunc(t.session.ctx, func() { time.AfterFunc(closeTimeout, giveUp) })
	defer stop()

	stream, err := pb.NewLockServiceClient(conn).Session(withProcessMetadata(ctx))
	if err != nil {
		return causeOr(ctx, rpcError(err, nil))
	}
	writer.Go(func() { t.write(ctx, stream) })
	for first := true; ; first = false {
		response, err := stream.Recv()
		if err != nil {
			return causeOr(ctx, rpcError(err, stream.Trailer()))
		}
		if first {
			opening.Stop()
			t.dialer.connected.Store(true)
		}
		if err := t.session.receive(response); err != nil {
			return err
		}
	}
}

// write leaves errors to the reader, which gets them with their status.
func (t *transport) write(ctx context.Context, stream pb.LockService_SessionClient) {
	for err := stream.Send(t.session.openRequest()); err == nil; {
		select {
		case <-t.session.calls.ready:
			runtime.Gosched() // lets callers that were woken together share a message
			if commands := t.session.nextBatch(); len(commands) > 0 {
				err = stream.Send(&pb.SessionRequest{Commands: commands})
			}
		case <-t.session.ctx.Done():
			_ = stream.CloseSend()
			return
		case <-ctx.Done():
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
