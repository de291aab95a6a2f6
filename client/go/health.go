// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"

	pb "holdfast.example/holdfast/api/v1"
)

// This file checks the connections of calls without a session. To those, a daemon that is frozen or
// has lost its store looks like a busy key or a quiet watch.

const (
	checkInterval = 2 * time.Second
	checkTimeout  = 3 * time.Second
)

var errNotServing = fmt.Errorf("%w: the daemon cannot use its store", ErrUnavailable)

// check returns why calls should leave the connection, or nil. If no daemon is serving, as in a grace
// period, a waiter keeps its queue entry where it is.
func (d *dialer) check(ctx context.Context, conn *connection) error {
	limited, cancel := withRunningTimeout(ctx, checkTimeout)
	defer cancel()
	// Any other error is a response too, such as that of a daemon without this method.
	if _, err := pb.NewLockServiceClient(conn).WhoAmI(limited, &pb.WhoAmIRequest{}); err != nil && limited.Err() != nil {
		return context.Cause(limited)
	}
	if d.round() == 1 {
		return nil
	}
	if serving, err := isServing(ctx, conn, checkTimeout); serving || err != nil {
		return nil
	}
	candidate := conn.candidate()
	for range d.round() - 1 {
		candidate = d.sockets.After(candidate)
		other, err := d.dial(candidate)
		if err != nil {
			continue
		}
		serving, _ := isServing(ctx, other, d.attemptTimeout())
		if other.Close(); serving {
			d.sockets.Prefer(other.candidate())
			return errNotServing
		}
	}
	return nil
}

// monitor checks the connection until calls should leave it or ctx ends, and returns the cause.
func (d *dialer) monitor(ctx context.Context, conn *connection) error {
	for {
		select {
		case <-time.After(checkInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := d.check(ctx, conn); err != nil {
			return err
		}
	}
}

func isServing(ctx context.Context, conn *connection, timeout time.Duration) (bool, error) {
	ctx, cancel := withRunningTimeout(ctx, timeout)
	defer cancel()
	request := &grpc_health_v1.HealthCheckRequest{Service: pb.LockService_ServiceDesc.ServiceName}
	response, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, request)
	return response.GetStatus() == grpc_health_v1.HealthCheckResponse_SERVING, err
}

// afterRunning calls f once this process has run for the timeout, unless ctx ends or stop is called first.
// It waits in steps, so that a stall of any length uses up only one.
func afterRunning(ctx context.Context, timeout time.Duration, f func()) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(ctx)
	step := min(maxTick, max(timeout/4, time.Millisecond))
	go func() {
		for left := timeout; left > 0; left -= step {
			select {
			case <-time.After(min(left, step)):
			case <-ctx.Done():
				return
			}
		}
		if ctx.Err() == nil {
			f()
		}
	}()
	return stop
}

// withRunningTimeout returns a context that afterRunning ends with errNoResponse.
func withRunningTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	afterRunning(ctx, timeout, func() { cancel(errNoResponse) })
	return ctx, func() { cancel(nil) }
}
