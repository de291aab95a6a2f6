// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

const (
	// The first attempts of a renewal get a third of the validity, so that a silent daemon leaves time for the next.
	minRenewTimeout   = 250 * time.Millisecond
	blindRenewTimeout = time.Second // for a handle that does not know how long the lock lasts
)

// SessionlessLock is a lock that outlives its client and its process. Only Renew renews it, and it
// ends with Release, its lease or its max hold. It is safe for concurrent use.
type SessionlessLock struct {
	client *Client
	name   *holdName     // a pointer, so that fmt never prints the owner
	warnAt time.Duration // that the default max hold is near; zero for never

	mu           sync.Mutex
	until        time.Duration
	maxHoldEnd   time.Duration // zero if there is none, or it is unknown
	loss         error         // reported by the daemon, and final
	releaseID    string        // set when the first release begins
	releaseValid bool          // the lock was held at that time
	releaseSent  bool
	released     bool
}

// Restore returns the lock that [SessionlessLock.Serialize] wrote, in any Holdfast library. It does no
// I/O, so the lock does not count as held until it has been renewed.
func (c *Client) Restore(serialized string) (*SessionlessLock, error) {
	name, err := parseHoldName(serialized)
	if err != nil {
		return nil, err
	}
	return &SessionlessLock{client: c, name: name}, nil
}

// Key returns the lock's key.
func (l *SessionlessLock) Key() string { return l.name.key }

// Token returns the fencing token; see [Lock.Token].
func (l *SessionlessLock) Token() int64 { return l.name.token }

// Serialize returns the text for [Client.Restore]. It is a secret: whoever has it can renew and release the lock.
func (l *SessionlessLock) Serialize() string { return l.name.serialize() }

// String describes the lock without revealing its owner.
func (l *SessionlessLock) String() string {
	return fmt.Sprintf("sessionless lock %q, token %d", l.Key(), l.Token())
}

// Err returns nil if this handle's grant or last renewal is still valid, else a [*LostError] or
// [ErrReleased]. It does no I/O, and does not know what other handles have done.
func (l *SessionlessLock) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.endedLocked(); err != nil || clock.Now() < l.until {
		return err
	}
	return &LostError{Key: l.Key(), Reason: LossLeaseExpired, detail: "this handle has no valid renewal; see Renew"}
}

func (l *SessionlessLock) endedLocked() error {
	if l.releaseID != "" {
		return ErrReleased
	}
	return l.loss
}

// Renew extends the lease to this long from now, or with 0 to the lease of the acquire. It never
// shortens the lease or passes the max hold. If the lock has ended, the result is a [*LostError].
func (l *SessionlessLock) Renew(ctx context.Context, lease time.Duration) error {
	request := &pb.RenewRequest{Namespace: l.name.namespace, Key: l.name.key, Owner: l.name.owner, HoldId: l.name.holdID}
	if lease != 0 {
		request.Lease = durationpb.New(lease)
	}
	if lease != 0 && lease < minPeriod {
		return fmt.Errorf("%w: Renew needs 0 or a lease of at least %v, not %v", ErrInvalidArgument, minPeriod, lease)
	}
	l.mu.Lock()
	err := cmp.Or(checkContext(ctx), l.endedLocked())
	timeout := blindRenewTimeout
	if left := l.until - clock.Now(); left > 0 {
		timeout = max(left/3, minRenewTimeout)
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	ctx, cancel := l.client.untilClosed(ctx)
	defer cancel()
	var sent time.Duration
	var renewed *pb.RenewResponse
	err = l.client.unary.callWithin(ctx, timeout, func(ctx context.Context, service pb.LockServiceClient, options ...grpc.CallOption) (err error) {
		sent = clock.Now()
		renewed, err = service.Renew(ctx, request, options...)
		return err
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, ok := errors.AsType[*Error](err); ok && e.holdIsGone() {
		l.loss = l.lost(e)
	} else if err == nil {
		l.until, l.maxHoldEnd = max(l.until, validity.Sessionless(sent, renewed)), validity.MaxHoldEnd(sent, renewed)
		if l.warnAt != 0 && sent >= l.warnAt {
			l.client.log.nearMaxHold(l.Key())
		}
	}
	return cmp.Or(l.endedLocked(), err)
}

// Release releases the lock, and returns a [*LostError] if it had ended before. After those two
// outcomes further calls return nil. After any other error, call it again or let the lease end.
func (l *SessionlessLock) Release(ctx context.Context) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	ctx, cancel := l.client.untilClosed(ctx)
	defer cancel()
	return l.release(ctx)
}

func (l *SessionlessLock) release(ctx context.Context) error {
	l.mu.Lock()
	if l.released {
		l.mu.Unlock()
		return nil
	}
	if l.releaseID == "" {
		l.releaseID, l.releaseValid, l.released = rand.Text(), clock.Now() < l.until, l.loss != nil
	}
	loss, known := l.loss, l.released
	l.mu.Unlock()
	if known {
		return loss
	}
	return l.client.unary.retry(ctx, 0, func() error {
		l.mu.Lock()
		request := &pb.ReleaseRequest{
			Namespace: l.name.namespace, Key: l.name.key, Owner: l.name.owner, HoldId: l.name.holdID, CommandId: l.releaseID,
		}
		l.mu.Unlock()
		sent, err := l.client.unary.once(ctx, 0, func(ctx context.Context, service pb.LockServiceClient, options ...grpc.CallOption) error {
			_, err := service.Release(ctx, request, options...)
			return err
		})
		return l.afterRelease(sent, err)
	})
}

func (l *SessionlessLock) afterRelease(sent bool, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	repeated := l.releaseSent
	l.releaseSent = repeated || sent
	e, _ := errors.AsType[*Error](err)
	if e != nil && e.Reason == pb.ErrorReason_ERROR_REASON_COMMAND_FORGOTTEN {
		l.releaseID = rand.Text() // the release may not have run; if it has, the next finds the hold gone
		return fmt.Errorf("%w: %s", ErrUnavailable, e.Message)
	}
	if err != nil && (e == nil || !e.holdIsGone()) {
		return err
	}
	l.released = true
	// An earlier attempt may have ended the hold. If it was valid then, nothing else had.
	if err == nil || repeated && l.releaseValid {
		return nil
	}
	return l.lost(e)
}

func (l *SessionlessLock) lost(e *Error) error {
	detail := e.Message
	if l.maxHoldEnd != 0 && clock.Now() >= l.maxHoldEnd {
		detail = "its max hold has passed; see WithMaxHold"
	}
	return &LostError{Key: l.Key(), Reason: LossLeaseExpired, detail: detail}
}
