// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

// Lock is a held lock on one or more keys. It is safe for concurrent use.
// Release it even if it was lost: that lets the next owner start before the lease ends.
type Lock struct {
	client   *Client
	session  *session
	claim    *claim
	parent   context.Context
	ctx      context.Context
	cancel   context.CancelCauseFunc
	unlink   context.CancelFunc // detaches ctx from parent; nil if that cannot be cancelled
	scoped   bool               // a WithLock function runs under this handle
	released bool               // guarded by session.mu
}

// newLock must run without the session's mutex, because parent may be another lock's context.
func newLock(parent context.Context, client *Client, s *session) *Lock {
	l := &Lock{client: client, session: s, parent: parent}
	if parent.Done() != nil {
		// Cancelling a context calls methods of its parent, which may be the application's code.
		// This layer keeps them out of cancel, which runs under the session's mutex.
		parent, l.unlink = context.WithCancel(parent)
	}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	return l
}

// finish ends the handle's context. It must run without the session's mutex.
func (l *Lock) finish(cause error) {
	l.cancel(cause)
	if l.unlink != nil {
		l.unlink()
	}
}

// attachLocked makes l a handle of the claim, or returns why the claim can have no more.
func (l *Lock) attachLocked(c *claim, now time.Duration) error {
	if err := l.session.checkLocked(c, now); err != nil {
		return err
	}
	l.claim = c
	c.locks = append(c.locks, l)
	return nil
}

// Key returns the first key.
func (l *Lock) Key() string { return l.claim.request.keys[0] }

// Token returns the fencing token of the first key. The protected resource should reject a token
// smaller than the largest it has seen. A semaphore's token is only an identifier.
func (l *Lock) Token() int64 { return l.claim.holds[0].token }

// Tokens returns the fencing tokens in the order of the keys.
func (l *Lock) Tokens() []int64 {
	tokens := make([]int64, len(l.claim.holds))
	for i, h := range l.claim.holds {
		tokens[i] = h.token
	}
	return tokens
}

// Owner returns the secret with which another service can reenter the lock; see [WithOwner].
// Locks acquired under each other's context can have the same owner.
func (l *Lock) Owner() string { return l.claim.holds[0].known.Owner }

// String describes the lock without revealing its owner.
func (l *Lock) String() string { return fmt.Sprintf("lock %q, token %d", l.Key(), l.Token()) }

// Context is cancelled when the lock ends, with a [*LostError] or [ErrReleased] as its cause.
// It has the values of the context given to [Client.Acquire], but not its cancellation.
func (l *Lock) Context() context.Context { return lockContext{l.ctx, l} }

// Err returns nil if the lock is held at this moment, else a [*LostError] or [ErrReleased].
// It reads the clock and does no I/O, so it is right even just after a pause of the process.
func (l *Lock) Err() error {
	now := l.session.enter()
	defer l.session.mu.Unlock()
	if l.released {
		return ErrReleased
	}
	return l.session.checkLocked(l.claim, now)
}

// Reenter returns another handle to the lock, which stays held until all handles are released.
// It sends nothing. A permit of a [Semaphore] cannot be reentered.
func (l *Lock) Reenter() (*Lock, error) {
	if l.claim.request.semaphore {
		return nil, fmt.Errorf("%w: a permit cannot be reentered; acquire another from the Semaphore", ErrInvalidArgument)
	}
	inner := newLock(l.parent, l.client, l.session)
	now := l.session.enter()
	err := ErrReleased
	if !l.released {
		err = inner.attachLocked(l.claim, now)
	}
	l.session.mu.Unlock()
	if err != nil {
		inner.finish(err)
		return nil, err
	}
	if l.claim.request.mode == pb.Mode_MODE_PERMIT {
		l.client.log.permitReentered(l.Key())
	}
	return inner, nil
}

// Heartbeat reports progress on a lock acquired with [WithHeartbeat].
func (l *Lock) Heartbeat(ctx context.Context) error {
	var calls []*call
	now := l.session.enter()
	if !l.released && l.session.checkLocked(l.claim, now) == nil {
		for _, h := range l.claim.holds {
			calls = append(calls, l.session.calls.add(&call{kind: feedCall, hold: h}, now))
		}
	}
	l.session.mu.Unlock()
	err := awaitAll(ctx, calls)
	return cmp.Or(l.Err(), err)
}

// Release releases the lock, and returns a [*LostError] if it was lost before. Further calls
// return nil. It takes no context because it must also run after a cancellation. If the daemon or
// its store is silent, it returns nil after at most 10 s, and the release continues in the background.
// With [Config.BackgroundRelease] it does not wait for the daemon.
func (l *Lock) Release() error {
	calls, loss := l.startRelease()
	l.finish(ErrReleased)
	return cmp.Or(loss, awaitAll(context.Background(), calls))
}

func (l *Lock) startRelease() (calls []*call, loss error) {
	now := l.session.enter()
	defer l.session.mu.Unlock()
	if l.released {
		return nil, nil
	}
	loss = l.session.checkLocked(l.claim, now)
	l.released = true
	l.cancel(ErrReleased)
	if l.scoped {
		l.session.blocks--
	}
	l.claim.locks = slices.DeleteFunc(l.claim.locks, func(other *Lock) bool { return other == l })
	if len(l.claim.locks) == 0 {
		calls = l.session.releaseLocked(l.claim, now)
	}
	// After Close nothing would flush them, and the process may be about to exit.
	if l.client.config.BackgroundRelease && l.client.ctx.Err() == nil {
		calls = l.client.releases.adopt(l.session, calls)
	}
	return calls, loss
}

func awaitAll(ctx context.Context, calls []*call) (first error) {
	for _, c := range calls {
		first = cmp.Or(first, c.await(ctx))
	}
	return first
}

type lockKey struct{}

type lockContext struct {
	context.Context
	lock *Lock
}

func (c lockContext) Err() error {
	if c.Context.Err() == nil {
		_ = c.lock.Err() // cancels the context if the lock has expired
	}
	return c.Context.Err()
}

func (c lockContext) Value(key any) any {
	if key == (lockKey{}) {
		return c.lock
	}
	return c.Context.Value(key)
}

// FromContext returns the innermost lock from whose context ctx derives, or nil.
func FromContext(ctx context.Context) *Lock {
	lock, _ := ctx.Value(lockKey{}).(*Lock)
	return lock
}
