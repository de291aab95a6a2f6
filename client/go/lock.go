// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"slices"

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
	released bool // guarded by session.mu
}

// newLock must run without the session's mutex, because parent may be another lock's context.
func newLock(parent context.Context, client *Client, s *session) *Lock {
	l := &Lock{client: client, session: s, parent: parent}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	return l
}

func (l *Lock) attachLocked(c *claim) *Lock {
	l.claim = c
	c.locks = append(c.locks, l)
	return l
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
func (l *Lock) Reenter() (*Lock, error) {
	inner := newLock(l.parent, l.client, l.session)
	now := l.session.enter()
	defer l.session.mu.Unlock()
	err := l.session.checkLocked(l.claim, now)
	if l.released {
		err = ErrReleased
	}
	if err != nil {
		inner.cancel(err)
		return nil, err
	}
	return inner.attachLocked(l.claim), nil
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
// return nil. It takes no context because it must also run after a cancellation. If the daemon is
// silent it returns [ErrUnavailable] after 10 s, and the release continues in the background.
func (l *Lock) Release() error {
	calls, loss := l.startRelease()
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
	l.claim.locks = slices.DeleteFunc(l.claim.locks, func(other *Lock) bool { return other == l })
	if len(l.claim.locks) == 0 {
		calls = l.session.releaseLocked(l.claim, now)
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

// resolveNesting refuses a request that would wait for a lock in its own context. Such a request
// cannot reenter, because a context also flows into parallel goroutines, which would all enter.
func resolveNesting(ctx context.Context, client *Client, r *request) error {
	for outer := FromContext(ctx); outer != nil; outer = FromContext(outer.parent) {
		held := outer.claim.request
		i := slices.IndexFunc(r.keys, func(key string) bool { return slices.Contains(held.keys, key) })
		switch {
		case i < 0 || outer.client != client || r.owner == outer.Owner() || outer.Err() == ErrReleased:
		case r.mode == pb.Mode_MODE_SHARED && held.mode == r.mode:
			// Readers may all enter. As another owner this one could queue behind a writer that waits for outer.
			if len(r.keys) == 1 {
				r.owner = cmp.Or(r.owner, outer.Owner())
			}
		case r.mode == pb.Mode_MODE_PERMIT && held.mode == r.mode && held.limit > 1:
		default:
			return fmt.Errorf("%w: this context already holds %q; use Lock.Reenter", ErrSelfWait, r.keys[i])
		}
	}
	return nil
}
