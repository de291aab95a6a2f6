// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

var errGrantExpired = fmt.Errorf("%w: the grant expired before it arrived", ErrUnavailable)

// AcquireSessionless waits like [Client.Acquire] for a lock that another process can take over. Each
// call is a new owner. The lock lasts for its lease, 30 s by default, unless it is renewed, and at most
// for its max hold. [WithOwner], [WithMinHold], [WithHeartbeat] and [WithReconnectGrace] are errors.
// Waiting for a lock that ctx holds is [ErrSelfWait].
func (c *Client) AcquireSessionless(ctx context.Context, key string, options ...Option) (*SessionlessLock, error) {
	r, err := newRequest(ctx, c.config.Namespace, []string{key}, c.config.withDefaults(options))
	if err != nil {
		return nil, err
	}
	if r.owner != "" || r.minHold.AsDuration() != 0 || r.feed.AsDuration() != 0 || r.grace != 0 {
		return nil, fmt.Errorf("%w: WithOwner, WithMinHold, WithHeartbeat and WithReconnectGrace do not apply to a sessionless lock",
			ErrInvalidArgument)
	}
	if r.wait > 0 {
		if err := resolveNesting(ctx, c, r); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		return nil, ErrClosed
	}
	c.sessionless.Add(1)
	c.mu.Unlock()
	defer c.sessionless.Done()

	ctx, cancel := c.untilClosed(ctx)
	defer cancel()
	a := &sessionlessAcquire{client: c, request: r, owner: rand.Text(), commandID: rand.Text(), deadline: time.Now().Add(r.wait)}
	settle(ctx, c.releases.on(r.keys, nil))
	var lock *SessionlessLock
	err = c.unary.retry(ctx, r.wait, func() (err error) {
		lock, err = a.await(ctx)
		return err
	})
	if err != nil && a.unanswered {
		c.sessionless.Go(a.undo)
	}
	return lock, err
}

// TryAcquireSessionless returns [ErrBusy] instead of waiting for another holder.
func (c *Client) TryAcquireSessionless(ctx context.Context, key string, options ...Option) (*SessionlessLock, error) {
	return c.AcquireSessionless(ctx, key, append(slices.Clip(options), WithWait(0))...)
}

// sessionlessAcquire is one acquire over all its attempts.
type sessionlessAcquire struct {
	client     *Client
	request    *request
	deadline   time.Time
	owner      string // another daemon recognizes a repeated command only if it names the same owner
	commandID  string
	unanswered bool // the command may have been granted
}

// await waits at the current daemon, and returns a lock that is held.
func (a *sessionlessAcquire) await(ctx context.Context) (*SessionlessLock, error) {
	for {
		wait := max(time.Until(a.deadline), 0)
		lock, err := a.send(ctx, min(wait, maxWait))
		e, _ := errors.AsType[*Error](err)
		switch {
		case err == nil && lock.Err() != nil:
			_ = lock.release(ctx) // at worst it ends with its lease, which is all but over
			fallthrough
		case e != nil && (e.holdIsGone() || e.Reason == pb.ErrorReason_ERROR_REASON_COMMAND_FORGOTTEN):
			a.owner, a.commandID, a.unanswered = rand.Text(), rand.Text(), false
			return nil, errGrantExpired
		case wait <= maxWait || !errors.Is(err, ErrBusy):
			return lock, err
		}
	}
}

func (a *sessionlessAcquire) send(ctx context.Context, wait time.Duration) (*SessionlessLock, error) {
	ctx = withProcessMetadata(ctx)
	if name := a.client.config.Name; isPrintable(name) {
		ctx = metadata.AppendToOutgoingContext(ctx, "holdfast-client-name", name)
	}
	var response *pb.AcquireResponse
	var sentAt time.Duration
	sent, err := a.client.unary.once(ctx, wait, func(ctx context.Context, service pb.LockServiceClient, options ...grpc.CallOption) (err error) {
		sentAt = clock.Now()
		response, err = service.Acquire(ctx, a.request.command(a.commandID, a.owner, wait, nil).GetAcquire(), options...)
		return err
	})
	if err != nil {
		e, _ := errors.AsType[*Error](err)
		a.unanswered = a.unanswered || sent && (e == nil || e.Reason == pb.ErrorReason_ERROR_REASON_UNSPECIFIED)
		return nil, err
	}
	g := response.GetGrant()
	if g == nil {
		return nil, busyError(a.request.keys[0], response.GetReason(), response.GetHolders())
	}
	name := &holdName{g.GetFencingToken(), g.GetNamespace(), g.GetKey(), g.GetOwner(), g.GetHoldId()}
	lock := &SessionlessLock{client: a.client, name: name, until: validity.Sessionless(sentAt, g), maxHoldEnd: validity.MaxHoldEnd(sentAt, g)}
	if left := g.GetMaxHoldRemaining(); left != nil {
		// The margin stands in for the part of the max hold that has passed.
		lock.warnAt = a.client.log.granted(a.request, left.AsDuration()+g.GetSafetyMargin().AsDuration(), lock.maxHoldEnd)
	}
	return lock, nil
}

// undo fetches a grant whose response was lost, and releases it. If that fails, the lease ends it.
func (a *sessionlessAcquire) undo() {
	ctx, cancel := context.WithTimeout(context.Background(), a.client.config.ConnectTimeout)
	defer cancel()
	_ = a.client.unary.retry(ctx, 0, func() error {
		lock, err := a.send(ctx, 0)
		if err != nil {
			return err
		}
		return lock.release(ctx)
	})
}
