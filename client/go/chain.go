// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

// chained reports whether the request may borrow the owner of an enclosing lock, and lend its own.
// One owner for a call chain lets the daemon detect deadlocks between chains.
func (r *request) chained() bool {
	return r.owner == "" && r.reader == nil && !r.election && r.mode != pb.Mode_MODE_PERMIT
}

// resolveNesting relates a request to the locks in its context. It refuses one that would wait for
// such a lock. That cannot reenter, because a context also flows into parallel goroutines, which
// would all enter.
func resolveNesting(ctx context.Context, client *Client, r *request) error {
	if r.semaphore {
		return nil
	}
	overlaps := false
	for outer := FromContext(ctx); outer != nil; outer = FromContext(outer.parent) {
		held := outer.claim.request
		if outer.client != client || held.semaphore {
			continue
		}
		state := outer.enclosingErr()
		i := slices.IndexFunc(r.keys, func(key string) bool { return slices.Contains(held.keys, key) })
		overlaps = overlaps || i >= 0 && !errors.Is(state, ErrReleased)
		switch {
		case i < 0:
			if r.lender == nil && state == nil && held.chained() {
				r.lender = outer
			}
		case r.owner == outer.Owner() || errors.Is(state, ErrReleased) || errors.Is(state, errExpired):
		case r.mode == pb.Mode_MODE_PERMIT && held.mode == r.mode && held.limit > 1:
		case state != nil:
			return state
		case r.mode == pb.Mode_MODE_SHARED && held.mode == r.mode:
			// Readers may all enter. As another owner this one could queue behind a writer that waits for outer.
			if len(r.keys) == 1 && r.owner == "" && r.reader == nil {
				r.reader = outer
			}
		default:
			return fmt.Errorf("%w: this context already holds %q; use Lock.Reenter, or for separate work a context that does not derive from the lock's",
				ErrSelfWait, r.keys[i])
		}
	}
	if overlaps || !r.chained() {
		r.lender = nil
	}
	return nil
}

var errExpired = errors.New("holdfast: lock expired")

// enclosingErr is like Err, but returns errExpired for a lock that no longer affects other acquires.
func (l *Lock) enclosingErr() error {
	s := l.session
	now := s.enter()
	defer s.mu.Unlock()
	if l.released {
		return ErrReleased
	}
	expired := s.ctx.Err() != nil || slices.ContainsFunc(l.claim.holds, func(h *hold) bool { return now >= h.validity.Until() })
	if expired && !l.claim.scoped() {
		return errExpired
	}
	return s.checkLocked(l.claim, now)
}

// holdsLocked reports whether l, which may be nil, is held through this session.
func (s *session) holdsLocked(l *Lock, now time.Duration) bool {
	return l != nil && l.session == s && len(l.claim.locks) > 0 && s.checkLocked(l.claim, now) == nil
}

// ownerLocked returns the owner that the request reenters as, if any.
func (s *session) ownerLocked(r *request, now time.Duration) string {
	if s.holdsLocked(r.reader, now) {
		return r.reader.Owner()
	}
	return r.owner
}

// borrowLocked gives the call the owner of its enclosing lock, unless a parallel acquire has it or
// the daemon could take the call for a reentry.
func (s *session) borrowLocked(c *call, now time.Duration) {
	lender := c.request.lender
	if !s.holdsLocked(lender, now) || lender.claim.lent {
		return
	}
	for _, key := range c.request.keys {
		if k := (ownerKey{lender.Owner(), key}); s.holds.byOwner[k] != nil || s.calls.wanted[k] > 0 {
			return
		}
	}
	lender.claim.lent = true
	c.owner, c.loan = lender.Owner(), loan{lender.claim}
}

// errOwnerHoldsKey means that work which was given a borrowed owner holds the key, perhaps in another
// process. The acquire is repeated as a new owner.
var errOwnerHoldsKey = errors.New("holdfast: the borrowed owner already holds the key")

func isReentry(grant *pb.Grant) bool { return grant.GetHoldCount() > 1 }

// loan is the use of another claim's owner, from an acquire to its release. The zero value is none.
type loan struct{ lender *claim }

func (l *loan) end() {
	if l.lender != nil {
		l.lender.lent = false
		l.lender = nil
	}
}
