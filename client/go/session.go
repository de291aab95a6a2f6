// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

// Timers stop during a suspend, so the clock is read at least this often.
const maxTick = 250 * time.Millisecond

// How long a session waits for the daemon to confirm `close`.
const closeTimeout = time.Second

var (
	errSessionExpired = fmt.Errorf("%w: no heartbeat was confirmed within the session's TTL", ErrUnavailable)
	errDraining       = fmt.Errorf("%w: the daemon is shutting down", ErrUnavailable)
	errGoAway         = fmt.Errorf("%w: the connection is being shut down", ErrUnavailable)
)

// session is the protocol state of one session. It does no I/O: a transport feeds it.
// Methods whose names end in Locked require mu.
type session struct {
	config     Config
	log        *warnings
	ctx        context.Context // ends with the session
	cancel     context.CancelCauseFunc
	reschedule signal // tick is due earlier than planned

	mu       sync.Mutex
	calls    callTable
	holds    holdTable
	opened   *pb.SessionOpened // the latest; nil before the first
	terms    terms
	validity *validity.Session
	openSent time.Duration
	pings    map[uint64]time.Duration // send times of the unanswered ones
	lastPing time.Duration
	validFor time.Duration // from the last pong
	heard    time.Duration // when the silence began, plus the stalls of this process since
	nextTick time.Duration
	blocks   int // running WithLock functions

	online      bool // the current stream has been opened
	unconfirmed bool // it resumed the session, and no ping has been answered
	leaving     bool // its daemon is draining, and the session is moving
	detached    bool // that daemon has let it go
	retired     bool // takes no new acquires, and ends when idle

	closed       bool          // by the client
	lingered     bool          // blocks were running then
	closingSince time.Duration // the close, or the end of the last block
	closeBy      time.Duration // set once the current stream has only `close` left to send
}

func newSession(config Config, log *warnings) *session {
	s := &session{
		config:     config,
		log:        log,
		reschedule: make(signal, 1),
		calls: callTable{
			ready: make(signal, 1), limit: inFlightLimit(config), idPrefix: rand.Text(),
			inFlight: map[uint64]*call{}, wanted: map[ownerKey]int{},
		},
		holds:    holdTable{byID: map[string]*hold{}, byOwner: map[ownerKey]*hold{}, log: log},
		pings:    map[uint64]time.Duration{},
		validFor: validity.Never,
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// serving reports whether a command would reach a daemon that runs it. It requires mu.
func (s *session) serving() bool { return s.online && !s.leaving }

// resumable reports whether the holds would survive the end of the stream. It requires mu.
func (s *session) resumable() bool {
	return (s.terms.survivesBreak || s.detached) && s.holds.unexpired() <= maxResumed
}

// idle reports whether a resume would have nothing to carry. It requires mu.
func (s *session) idle() bool { return s.calls.empty() && s.holds.unexpired() == 0 }

// direct reports whether the daemon of the current stream watches this process.
func (s *session) direct() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.online && s.terms.direct
}

// remaining returns for how much longer the session is valid.
func (s *session) remaining() time.Duration {
	now := s.enter()
	defer s.mu.Unlock()
	return s.validity.Until() - now
}

// enter locks the session, ends it if it has expired, and returns the time.
func (s *session) enter() time.Duration {
	s.mu.Lock()
	now := clock.Now()
	if until := s.validity.Until(); now >= until && s.ctx.Err() == nil {
		for _, h := range s.holds.byID {
			s.holds.check(h, until)
		}
		s.endLocked(errSessionExpired)
	}
	return now
}

func (s *session) end(cause error) {
	s.enter()
	defer s.mu.Unlock()
	s.endLocked(cause)
}

func (s *session) endLocked(cause error) {
	reason := LossSessionClosed
	if e, ok := errors.AsType[*Error](cause); ok && e.Reason == pb.ErrorReason_ERROR_REASON_TAKEN_OVER {
		reason = LossTakenOver
	}
	for _, h := range s.holds.byID {
		s.holds.lose(h, reason, cause.Error())
	}
	for _, c := range s.calls.all() {
		if c.kind == acquireCall {
			c.finish(cause)
		} else {
			c.finish(nil) // the hold ends with the session
		}
	}
	s.holds.byID, s.holds.byOwner, s.calls.queued = nil, nil, nil
	clear(s.calls.inFlight)
	s.retired = true
	s.cancel(cause)
}

// openRequest returns the first message of a stream.
func (s *session) openRequest(process *pb.ClientProcess) *pb.SessionRequest {
	now := s.enter()
	defer s.mu.Unlock()
	s.openSent = now
	open := requestTerms(s.config, process, s.opened != nil)
	if s.opened != nil {
		s.expireLocked(now)
		open.Resume = &pb.SessionResume{
			SessionId: s.opened.SessionId, ResumeSecret: s.opened.ResumeSecret, StoreId: s.opened.StoreId,
			Holds: s.holds.known(s.calls.releases(), now),
		}
	}
	return &pb.SessionRequest{Open: open, Commands: s.calls.repeat(now)}
}

// nextMessage returns what to send, or nil. A message with `close` is the last of its stream.
func (s *session) nextMessage() *pb.SessionRequest {
	now := s.enter()
	defer s.mu.Unlock()
	if s.closeBy != 0 || s.ctx.Err() != nil {
		return &pb.SessionRequest{Close: true}
	}
	if s.online {
		if commands := s.calls.batch(now, s.leaving); len(commands) > 0 {
			return &pb.SessionRequest{Commands: commands}
		}
	}
	return nil
}

// disconnected notes the end of a stream, and reports whether it had been opened and the holds survive it.
// If the other side cut a direct connection, its daemon knows of the break or is gone, and applies no TTL.
func (s *session) disconnected(cut bool) (wasOnline, resumable bool) {
	now := s.enter()
	defer s.mu.Unlock()
	if cut && s.online && s.terms.direct {
		s.extendLocked()
	}
	wasOnline = s.online
	s.online, s.leaving, s.closeBy = false, false, 0
	clear(s.pings)
	s.expireLocked(now)
	s.endIfDoneLocked(now)
	return wasOnline, s.resumable()
}

// goingAway notes a GOAWAY, and reports whether the session should resume on a new connection.
// It retires a session that cannot move or need not.
func (s *session) goingAway() bool {
	now := s.enter()
	defer s.mu.Unlock()
	if s.leaving || s.closeBy != 0 {
		return false
	}
	if s.resumable() && !s.idle() {
		return true
	}
	s.retired = true
	s.endIfDoneLocked(now)
	return false
}

// receive applies a message. After an error the stream must be dropped.
func (s *session) receive(response *pb.SessionResponse) error {
	now := s.enter()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	s.heard = now
	for _, event := range response.GetEvents() {
		switch e := event.GetEvent().(type) {
		case *pb.SessionEvent_Opened:
			s.openedLocked(e.Opened, now)
		case *pb.SessionEvent_Reply:
			if e.Reply.GetError().GetReason() == pb.ErrorReason_ERROR_REASON_DRAINING {
				s.drainingLocked(now)
				if s.leaving {
					break // the resume repeats the command
				}
			}
			s.replyLocked(e.Reply, now)
		case *pb.SessionEvent_Pong:
			s.pongLocked(e.Pong, now)
		case *pb.SessionEvent_Lost:
			s.holds.lose(s.holds.byID[e.Lost.GetHoldId()], lossReason(e.Lost.GetReason()), "")
		case *pb.SessionEvent_Draining:
			s.drainingLocked(now)
		case *pb.SessionEvent_Detached:
			s.leaving, s.detached = true, true
			s.extendLocked()
		}
		if s.leaving && (s.detached || !s.terms.canDetach) {
			return errDraining
		}
	}
	s.endIfDoneLocked(now)
	return nil
}

// drainingLocked starts to move the session, or retires it if it cannot move or need not.
func (s *session) drainingLocked(now time.Duration) {
	if s.leaving || s.closeBy != 0 {
		return
	}
	s.expireLocked(now)
	switch {
	case s.terms.canDetach && !s.idle() && s.holds.unexpired() <= maxResumed:
		s.leaving = true
		s.pingLocked(now) // the latest renewals, to last through the move
		s.calls.addControl(&pb.SessionCommand{Command: &pb.SessionCommand_Detach{Detach: &pb.Detach{}}})
	case !s.terms.canDetach && s.resumable():
		s.leaving = true
	default:
		s.retired = true
	}
}

// extendLocked keeps the session valid for as long as any of its holds. An expired session has none.
func (s *session) extendLocked() {
	for _, h := range s.holds.byID {
		if h.loss == nil {
			s.validity.Extend(h.validity.LeaseEnd())
		}
	}
}

func (s *session) openedLocked(opened *pb.SessionOpened, now time.Duration) {
	s.terms = grantedTerms(s.config, opened, s.opened != nil)
	if s.terms.ttl == 0 && !s.terms.direct {
		s.log.indirect()
	}
	// After a move this can be earlier than before: the new daemon ends a silent session after its TTL.
	s.validity = validity.NewSession(s.openSent, s.terms.ttl, s.terms.grace, opened.GetSafetyMargin().AsDuration())
	s.lastPing = s.openSent
	if s.unconfirmed = s.opened != nil; s.unconfirmed {
		s.holds.resumed(s.openSent, now, opened)
		for _, c := range s.calls.releases() {
			if c.hold.loss != nil {
				c.finish(nil) // it began while the hold was valid
			}
		}
		s.pingLocked(now)
	}
	s.opened, s.online, s.detached = opened, true, false
	s.calls.ready.notify()
	s.reschedule.notify()
}

func (s *session) replyLocked(reply *pb.SessionReply, now time.Duration) {
	c := s.calls.take(reply.GetRequestId())
	if c == nil || reply.GetError().GetReason() == pb.ErrorReason_ERROR_REASON_COMMAND_FORGOTTEN && s.calls.reissue(c) {
		return
	}
	var err error
	if failure := reply.GetError(); failure != nil {
		err = s.refusedLocked(c, daemonError(failure), now)
	} else if c.kind == acquireCall {
		err = s.grantLocked(c, reply, now)
	}
	if c.kind == releaseCall || c.kind == lostAckCall {
		s.holds.returned(c.hold)
	}
	c.finish(err)
}

func (s *session) grantLocked(c *call, reply *pb.SessionReply, now time.Duration) error {
	grants, err := c.request.grants(reply)
	if err != nil {
		return err
	}
	granted := s.holds.grant(c, grants, s.opened, now)
	if c.finished {
		s.releaseLocked(granted, now) // the grant crossed the cancel
		return nil
	}
	if c.loan.lender != nil && slices.ContainsFunc(grants, isReentry) {
		s.releaseLocked(granted, now)
		return errOwnerHoldsKey
	}
	c.claim = granted
	for _, h := range granted.holds {
		if min(h.validity.Until(), s.lastPing+h.validity.FirstLease()/3) < s.nextTick {
			s.reschedule.notify()
		}
	}
	return nil
}

// refusedLocked handles an error reply, and returns what it means to the caller.
func (s *session) refusedLocked(c *call, e *Error, now time.Duration) error {
	if e.endsSession() {
		s.retired = true
	}
	if c.kind == acquireCall {
		if c.repeated && e.holdIsGone() {
			return fmt.Errorf("%w: the grant expired during a reconnect", ErrUnavailable)
		}
		if c.loan.lender != nil && e.ownerHoldsKey() {
			return errOwnerHoldsKey
		}
		return e
	}
	if c.kind == releaseCall {
		if errors.Is(e, ErrUnavailable) {
			return nil // the daemon retries it
		}
		if len(c.hold.claims) == 0 {
			s.acknowledgeLocked(c.hold, now) // drops whatever count the daemon still has
		}
		if c.repeated && e.holdIsGone() || e.Reason == pb.ErrorReason_ERROR_REASON_COMMAND_FORGOTTEN {
			return nil // the first attempt released it
		}
	}
	if e.holdIsGone() {
		s.holds.lose(c.hold, LossStoreLostIt, e.Message)
		return c.hold.loss
	}
	return e
}

func (s *session) pingLocked(now time.Duration) {
	if len(s.pings) == 0 {
		s.heard = now
	}
	s.pings[s.calls.addControl(&pb.SessionCommand{Command: &pb.SessionCommand_Ping{Ping: &pb.Ping{}}})] = now
	s.lastPing = now
}

func (s *session) pongLocked(pong *pb.Pong, now time.Duration) {
	sent, ok := s.pings[pong.GetRequestId()]
	if !ok {
		return
	}
	for id := range s.pings {
		if id <= pong.GetRequestId() {
			delete(s.pings, id)
		}
	}
	s.unconfirmed = false
	s.validity.Pong(sent, now)
	for _, h := range s.holds.byID {
		if h.loss == nil {
			h.validity.Pong(sent, now, pong)
		}
	}
	s.validFor = validity.Never
	if pong.GetValidFor() != nil {
		s.validFor = pong.GetValidFor().AsDuration()
	}
	s.reschedule.notify()
}

// tick does what is due. It returns the time until the next tick, and whether the stream is so
// silent that it should be dropped.
func (s *session) tick() (pause time.Duration, silent bool) {
	now := s.enter()
	defer s.mu.Unlock()
	if s.closeBy != 0 && now >= s.closeBy {
		s.endLocked(ErrClosed)
		return maxTick, true
	}
	s.heard = min(s.heard+max(now-s.nextTick, 0), now) // a late tick is a stall of this process
	if s.terms.survivesBreak && s.terms.grace == 0 {
		breakEnd := now
		if s.online {
			breakEnd = s.openSent
		}
		s.calls.finishInterrupted(now, breakEnd)
	}
	s.calls.expire(now, s.opened != nil && !s.serving())
	s.expireLocked(now)
	s.endIfDoneLocked(now)
	s.holds.warnOfMaxHold(now)
	nextExpiry, shortestLease := s.holds.limits()
	s.nextTick = min(nextExpiry, s.validity.Until(), now+maxTick)
	if s.online {
		interval := validity.PingInterval(s.config.finiteTTL(), shortestLease, s.validFor)
		if now >= s.lastPing+interval {
			s.pingLocked(now)
		}
		s.nextTick = min(s.nextTick, s.lastPing+interval)
	}
	silent = len(s.pings) > 0 && now-s.heard > validity.SilenceLimit(s.config.finiteTTL(), shortestLease) && s.resumable()
	return max(s.nextTick-now, time.Millisecond), silent
}
