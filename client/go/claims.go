// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

// This file has a session's side of a lock's life: acquire, reentry, release and expiry.

// startAcquire returns false if the session is retired.
func (s *session) startAcquire(c *call) bool {
	now := s.enter()
	defer s.mu.Unlock()
	if s.retired {
		return false
	}
	c.owner = s.ownerLocked(c.request, now)
	s.borrowLocked(c, now)
	if c.earlier.session == s && c.earlier.owner == c.owner {
		c.commandID = c.earlier.commandID
	}
	s.calls.add(c, now)
	return true
}

// reenter finishes the call without the daemon if its owner already holds all that it asks for.
func (s *session) reenter(c *call) (entered bool, err error) {
	now := s.enter()
	defer s.mu.Unlock()
	r, owner := c.request, s.ownerLocked(c.request, now)
	var holds []*hold
	for _, key := range r.keys {
		h := s.holds.byOwner[ownerKey{owner, key}]
		if h != nil && !h.expired && now >= h.validity.Until() {
			s.expireLocked(now)
		}
		switch {
		case h == nil || len(h.claims) == 0:
		case h.loss != nil:
			return false, h.loss
		case h.covers(r):
			holds = append(holds, h)
		}
	}
	if len(holds) < len(r.keys) {
		return false, nil
	}
	if r.mode == pb.Mode_MODE_PERMIT {
		s.log.permitReentered(r.keys[0])
	}
	c.claim, c.done = &claim{request: r}, make(chan struct{})
	for _, h := range holds {
		c.claim.add(h)
	}
	c.finish(nil)
	return true, nil
}

// finishAcquire waits for the call. After an error it holds nothing.
func (s *session) finishAcquire(ctx context.Context, client *Client, c *call) (*Lock, error) {
	err := c.await(ctx)
	if !c.request.scoped {
		ctx = context.WithoutCancel(ctx)
	}
	lock := newLock(ctx, client, s)
	if err = s.deliver(c, lock, err); err != nil {
		lock.finish(err)
		return nil, err
	}
	return lock, nil
}

// deliver gives the call's grant to lock, or abandons the call if it failed or the grant is already lost.
func (s *session) deliver(c *call, lock *Lock, err error) error {
	now := s.enter()
	defer s.mu.Unlock()
	if err == nil {
		err = lock.attachLocked(c.claim, now)
	}
	if err != nil {
		if errors.Is(err, ErrUnavailable) && c.sent != 0 && c.doubt == (doubt{}) {
			c.doubt = doubt{c.begun, c.commandID}
		}
		c.loan.end()
		s.calls.abandon(c, err)
		if c.claim != nil {
			s.releaseLocked(c.claim, now)
		}
		return err
	}
	c.claim.loan = c.loan
	for _, h := range c.claim.holds {
		h.used = true
	}
	if lock.scoped = c.request.scoped; lock.scoped {
		s.blocks++
	}
	return nil
}

func (s *session) checkLocked(c *claim, now time.Duration) error {
	for _, h := range c.holds {
		s.holds.check(h, now)
	}
	if c.loss != nil {
		return c.loss
	}
	return nil
}

// releaseLocked returns the calls to wait for. Repeating it sends nothing twice.
func (s *session) releaseLocked(c *claim, now time.Duration) (calls []*call) {
	c.detach()
	for _, h := range c.holds {
		calls = append(calls, s.settleLocked(h, now)...)
	}
	return calls
}

// settleLocked returns to the daemon the grants that the hold's remaining claims do not need.
func (s *session) settleLocked(h *hold, now time.Duration) (calls []*call) {
	if current := s.holds.byID[h.known.HoldId]; s.ctx.Err() != nil || current != nil && current != h {
		return nil
	}
	// A lost hold is acknowledged instead, unless it was never used: only a release drops its minimum hold.
	for h.grants > len(h.claims) && (h.loss == nil || !h.used && len(h.claims) == 0) {
		h.grants--
		h.returning++
		calls = append(calls, s.calls.add(&call{kind: releaseCall, hold: h, undo: !h.used}, now))
	}
	if h.loss != nil && len(h.claims) == 0 && h.grants > 0 {
		s.acknowledgeLocked(h, now)
	}
	return calls
}

// acknowledgeLocked is not awaited: the lock may be lost because the daemon is unreachable.
func (s *session) acknowledgeLocked(h *hold, now time.Duration) {
	h.grants = 0
	h.returning++
	s.calls.add(&call{kind: lostAckCall, hold: h}, now)
}

// expireLocked drops the holds that are past their validity, and the plain handles on them. A lease
// later it frees their keys, because the application may never release a lost lock.
func (s *session) expireLocked(now time.Duration) {
	var expired []*hold
	for _, h := range s.holds.byID {
		s.holds.check(h, now)
		end := h.validity.Until()
		if s.terms.outlastsStalls() && !h.expired {
			end = h.validity.MaxHoldEnd() // the daemon keeps the key for work that may still run
		}
		if now >= end || s.expiredAt != 0 {
			h.expired = true
			expired = append(expired, h)
		}
	}
	s.dropRetainedLocked(func(h *hold) bool { return h.expired })
	for _, h := range expired {
		for _, c := range slices.Clone(h.claims) {
			if len(c.locks) == 0 || c.scoped() {
				continue // its caller is about to release it
			}
			c.loan.end()
			h.drop(c)
			if c.giveUpAt == 0 {
				c.giveUpAt = h.keepUntil()
			}
		}
		if len(h.claims) == 0 && h.returning == 0 {
			s.forgetExpiredLocked(h, now)
		}
	}
	if s.expiredAt == 0 {
		s.giveUpLocked(now)
	}
}

// giveUpLocked releases the other keys of the plain handles that expired a lease ago.
func (s *session) giveUpLocked(now time.Duration) {
	var due []*claim
	for _, h := range s.holds.byID {
		for _, c := range h.claims {
			if c.giveUpAt != 0 && now >= c.giveUpAt {
				due = append(due, c)
			}
		}
	}
	for _, c := range due {
		s.releaseLocked(c, now)
	}
}

// dropRetainedLocked stops repeating the releases of these holds that had missed the store.
func (s *session) dropRetainedLocked(drop func(*hold) bool) {
	s.calls.retained = slices.DeleteFunc(s.calls.retained, func(c *call) bool {
		dropped := drop(c.hold)
		if dropped {
			s.holds.returned(c.hold)
		}
		return dropped
	})
}

// forgetExpiredLocked keeps a hold for one more lease if the daemon's copy matters: the daemon may still
// be renewing it, or would let the next borrower of its owner reenter it.
func (s *session) forgetExpiredLocked(h *hold, now time.Duration) {
	maybeRenewed := h.loss != nil && h.loss.Reason == LossLeaseExpired
	switch {
	case s.expiredAt != 0: // the session is about to end
	case (maybeRenewed || h.borrowed) && now < h.keepUntil():
	case maybeRenewed:
		s.acknowledgeLocked(h, now)
	default:
		s.holds.forget(h)
	}
}

// close fails the waiting acquires, signals every handle and releases the plain ones. If blocks are
// running, the session lingers until they return, and the caller should wait only for the releases.
func (s *session) close() (releases []*call, lingers bool) {
	now := s.enter()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil, false
	}
	if !s.closed {
		s.closed, s.retired, s.closingSince, s.lingered = true, true, now, s.blocks > 0
	}
	for _, c := range s.calls.all() {
		if c.kind == acquireCall {
			s.calls.abandon(c, ErrClosed)
		}
	}
	for _, h := range s.holds.byID {
		for _, c := range slices.Clone(h.claims) {
			_ = s.checkLocked(c, now) // an earlier loss keeps its reason
			c.lose(&LostError{Key: c.request.keys[0], Reason: LossSessionClosed, detail: ErrClosed.Error(), closed: true})
			if c.locks = slices.DeleteFunc(c.locks, func(l *Lock) bool { return !l.scoped }); len(c.locks) == 0 {
				releases = append(releases, s.releaseLocked(c, now)...)
			}
		}
	}
	s.endIfDoneLocked(now)
	return releases, s.blocks > 0
}

// endIfDoneLocked ends a session that has nothing left to do on its stream, or has lost it and need not resume.
func (s *session) endIfDoneLocked(now time.Duration) {
	if s.goingAway && !s.leaving && !s.resumable() {
		s.retired = true
	}
	switch {
	case s.ctx.Err() != nil:
	case s.expiredAt != 0:
		// Without pings, the daemon ends the session too. Until then `lost_ack` frees a key early.
		over := s.uptime(now)-s.expiredAt > max(s.terms.ttl, s.terms.grace)
		if s.blocks > 0 {
			s.closingSince = now
		}
		if over || !s.online || s.silent || len(s.holds.byID) == 0 || s.closed && now-s.closingSince > closeTimeout {
			s.endLocked(errSessionExpired)
		}
	case s.closeBy != 0:
		if s.uptime(now) >= s.closeBy && !(s.resumable() && s.closeNeedsDaemon(now-s.closingSince)) {
			s.silent = true
			s.endLocked(ErrClosed)
		}
	case s.opened != nil && !s.online && s.idle():
		s.endLocked(errNoDaemon)
	case (s.silent || s.goingAway) && !s.closed && s.unused():
		s.endLocked(errNoResponse)
	case !s.retired:
	case s.blocks > 0:
		s.closingSince = now
	case s.closed:
		if s.mayCloseLocked(now - s.closingSince) {
			s.finishClosingLocked(now)
		}
	case s.unused():
		s.endLocked(errDraining)
	}
}

// finishClosingLocked keeps the holds until the daemon confirms, so that a resume can repeat `close`.
func (s *session) finishClosingLocked(now time.Duration) {
	if !s.serving() {
		s.endLocked(ErrClosed)
		return
	}
	s.closeBy = s.uptime(now) + closeTimeout
	s.calls.ready.notify()
}

// confirmClose notes that the stream ended with the status OK.
func (s *session) confirmClose() {
	s.enter()
	defer s.mu.Unlock()
	if s.closeBy != 0 {
		s.endLocked(ErrClosed)
	}
}

// mayCloseLocked reports whether `close` would release everything, or time is up.
func (s *session) mayCloseLocked(elapsed time.Duration) bool {
	if s.calls.flushing() {
		return false // each is given up after the response timeout
	}
	if !s.serving() {
		return !s.closeNeedsDaemon(elapsed)
	}
	if s.impaired && elapsed < min(moveTimeout, s.config.ConnectTimeout) && s.holds.unexpired() > 0 && s.canMove() {
		return false
	}
	if s.silent && !s.closeNeedsDaemon(elapsed) {
		return true
	}
	return !s.owesRelease() && !s.unconfirmed && !s.calls.recovering() || elapsed > max(responseTimeout, s.config.ConnectTimeout)
}

// owesRelease reports whether `close` must wait for a reply. The process may exit as soon as the last
// block returns, so its release is awaited. It requires mu.
func (s *session) owesRelease() bool { return s.calls.undoing() || s.lingered && !s.calls.empty() }

// closeNeedsDaemon reports whether a closing session goes on looking for a daemon. It requires mu.
func (s *session) closeNeedsDaemon(elapsed time.Duration) bool {
	// An unanswered acquire may have been granted.
	pending := s.owesRelease() || s.holds.unexpired() > 0 || !s.calls.empty() && elapsed < closeTimeout
	return pending && elapsed <= s.config.ConnectTimeout
}
