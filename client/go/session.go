// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

// Timers stop during a suspend, so the clock is read at least this often.
const maxTick = 250 * time.Millisecond

// With TTL 0, a stream can be silent for any time.
const maxUnansweredPings = 1024

const (
	closeTimeout = time.Second     // for the daemon to confirm `close`
	moveTimeout  = 2 * time.Second // for a closing session to leave an impaired daemon
	failoverTime = time.Second     // for an acquire to reach another daemon, if an outage shows only after its connect timeout
)

var (
	errSessionExpired = fmt.Errorf("%w: no heartbeat was confirmed within the session's TTL", ErrUnavailable)
	errDraining       = fmt.Errorf("%w: the daemon is shutting down", ErrUnavailable)
	errLateResume     = fmt.Errorf("%w: the response to a resume came too late", ErrUnavailable)
)

// session is the protocol state of one session. It does no I/O: a transport feeds it.
// Methods whose names end in Locked require mu.
type session struct {
	config     Config
	log        *warnings
	ctx        context.Context // ends with the session
	cancel     context.CancelCauseFunc
	reschedule signal      // tick is due earlier than planned
	healthy    atomic.Bool // see takeHealthy

	mu          sync.Mutex
	calls       callTable
	holds       holdTable
	opened      *pb.SessionOpened // the latest; nil before the first
	terms       terms
	validity    *validity.Session
	openSent    time.Duration
	firstOpened time.Duration
	lastPing    time.Duration
	validFor    time.Duration // from the last pong
	nextTick    time.Duration
	stalled     time.Duration // the sum of the ticks' delays
	lastServed  time.Duration // the uptime of the last tick at which a daemon could run commands
	blocks      int           // running WithLock functions

	streamState
	detached   bool          // it has left a stream without losing anything, since the latest `opened`
	retired    bool          // takes no new acquires, and ends when idle
	expiredAt  time.Duration // the uptime at which its validity ended; from then on it only acknowledges losses
	finalClose bool          // it has ended, and may still send `close`

	closed       bool          // by the client
	lingered     bool          // blocks were running then
	closingSince time.Duration // the close, or the end of the last block
}

// streamState is what a session knows about its current stream.
type streamState struct {
	online      bool // it has been opened
	unconfirmed bool // it resumed the session, and no ping has been answered
	leaving     bool // its daemon is draining, and the session is moving
	silent      bool // as of the last tick
	goingAway   bool
	impaired    bool
	pings       []ping        // the unanswered ones, oldest first
	closeBy     time.Duration // an uptime, set once the stream has only `close` left to send
}

type ping struct {
	requestID    uint64
	sent, uptime time.Duration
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
		nextTick: clock.Now(),
		validFor: validity.Never,
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// serving reports whether a command would reach a daemon that runs it. It requires mu.
func (s *session) serving() bool { return s.online && !s.leaving }

// awaitsDaemon reports whether the session is looking for a daemon that responds. It requires mu.
func (s *session) awaitsDaemon() bool { return !s.online || s.silent && s.resumable() }

// resumable reports whether the holds would survive the end of the stream. It requires mu.
func (s *session) resumable() bool {
	return (s.terms.survivesBreak || s.detached) && s.holds.unexpired() <= maxResumed
}

// idle reports whether a resume would have nothing to carry. It requires mu.
func (s *session) idle() bool { return s.calls.empty() && s.holds.unexpired() == 0 }

// unused reports whether `close` would free no key, not even one whose work outlasts its validity. It requires mu.
func (s *session) unused() bool { return s.idle() && !s.holds.any((*hold).granted) }

// direct reports whether the daemon of the current stream watches this process.
func (s *session) direct() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.online && s.terms.direct
}

// enter locks the session, notes whether it has expired, and returns the time.
func (s *session) enter() time.Duration {
	s.mu.Lock()
	now := clock.Now()
	if until := s.validity.Until(); now >= until && s.expiredAt == 0 && s.ctx.Err() == nil {
		s.expiredAt, s.retired = s.uptime(now), true
		for _, h := range s.holds.byID {
			s.holds.check(h, until)
			s.holds.lose(h, LossSessionClosed, errSessionExpired.Error())
		}
		s.expireLocked(now)
		for _, c := range s.calls.all() {
			s.calls.abandon(c, c.resultAtEnd(errSessionExpired))
		}
		s.endIfDoneLocked(now)
	}
	return now
}

func (s *session) end(cause error) {
	s.enter()
	defer s.mu.Unlock()
	s.endLocked(cause)
}

func (s *session) endLocked(cause error) {
	if s.ctx.Err() != nil {
		return
	}
	// Unless the application has closed the client, work may still run under a lost lock.
	s.finalClose = s.expiredAt == 0 && !s.silent && (errors.Is(cause, ErrClosed) || s.unused())
	reason := LossSessionClosed
	if e, ok := errors.AsType[*Error](cause); ok && e.Reason == pb.ErrorReason_ERROR_REASON_TAKEN_OVER {
		reason = LossTakenOver
	}
	for _, h := range s.holds.byID {
		s.holds.lose(h, reason, cause.Error())
	}
	for _, c := range s.calls.all() {
		c.finish(c.resultAtEnd(cause))
	}
	s.holds.byID, s.holds.byOwner, s.calls.queued, s.calls.retained = nil, nil, nil, nil
	clear(s.calls.inFlight)
	s.retired = true
	s.cancel(cause)
}

// endsWithClose reports whether a session that has ended sends `close` on its last stream.
func (s *session) endsWithClose() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.finalClose
}

// openRequest returns the message that opens a stream, or nil if the session has ended.
func (s *session) openRequest(process *pb.ClientProcess) *pb.SessionRequest {
	now := s.enter()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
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
	if s.ctx.Err() != nil && !s.finalClose {
		return nil
	}
	if s.closeBy != 0 || s.finalClose {
		return &pb.SessionRequest{Close: true}
	}
	if s.online {
		if commands := s.calls.batch(now, s.leaving); len(commands) > 0 {
			return &pb.SessionRequest{Commands: commands}
		}
	}
	return nil
}

// receive applies a message. After an error the stream must be dropped.
func (s *session) receive(response *pb.SessionResponse) error {
	now := s.enter()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	for _, event := range response.GetEvents() {
		switch e := event.GetEvent().(type) {
		case *pb.SessionEvent_Opened:
			if s.validity.ResumeIsLate(s.openSent, now) {
				s.holds.loseListed(e.Opened)
				return errLateResume
			}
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
		case *pb.SessionEvent_Health:
			s.impaired = s.online && e.Health.GetStatus() == pb.HealthStatus_HEALTH_STATUS_IMPAIRED
			s.reschedule.notify()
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
	if s.leaving || s.closeBy != 0 || s.expiredAt != 0 {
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
	} else {
		s.firstOpened = now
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
	if c.kind == releaseCall && len(c.hold.claims) == 0 && missedStore(reply.GetError()) {
		s.calls.retained = append(s.calls.retained, c) // this daemon keeps trying, but the session may reach a better one first
		s.reschedule.notify()                          // it may be free to move now
	} else if c.kind == releaseCall || c.kind == lostAckCall {
		s.holds.returned(c.hold)
	}
	c.finish(err)
}

func (s *session) grantLocked(c *call, reply *pb.SessionReply, now time.Duration) error {
	grants, err := c.request.grants(reply)
	if err != nil {
		if !errors.Is(err, ErrDeadlock) && c.doubt.mayExplain(c, reply, s.holds.byID, now) {
			return errOwnGrant
		}
		return err
	}
	granted := s.holds.grant(c, grants, s.opened, now)
	if len(s.holds.byID) > maxResumed {
		s.log.tooManyHolds()
	}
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
		if (c.repeated || c.commandID == c.earlier.commandID) && e.holdIsGone() {
			return fmt.Errorf("%w: the grant expired during a reconnect", ErrUnavailable)
		}
		if !c.finished && errors.Is(e, ErrUnavailable) {
			c.inDoubt = attempt{s, c.owner, c.commandID}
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
	id := s.calls.addControl(&pb.SessionCommand{Command: &pb.SessionCommand_Ping{Ping: &pb.Ping{}}})
	s.pings, s.lastPing = append(s.pings, ping{id, now, s.uptime(now)}), now
}

func (s *session) pongLocked(pong *pb.Pong, now time.Duration) {
	i := slices.IndexFunc(s.pings, func(p ping) bool { return p.requestID == pong.GetRequestId() })
	if i < 0 {
		return
	}
	sent := s.pings[i].sent
	s.pings, s.unconfirmed, s.silent = slices.Delete(s.pings, 0, i+1), false, false
	if !s.impaired { // a change of health precedes the pong, so the daemon has its store
		s.healthy.Store(true)
		s.dropRetainedLocked(func(*hold) bool { return true })
	}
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

// tick does what is due, and returns the time until the next tick.
func (s *session) tick() time.Duration {
	now := s.enter()
	defer s.mu.Unlock()
	s.stalled += max(now-s.nextTick, 0)
	s.nextTick = now + maxTick
	s.expireLocked(now)
	s.holds.warnOfMaxHold(now)
	nextExpiry, shortestLease := s.holds.limits()
	untilSilent := s.silentAt(shortestLease) - s.uptime(now)
	if s.silent = untilSilent <= 0; !s.silent {
		s.nextTick = now + min(untilSilent, maxTick)
	}
	breakEnd := time.Duration(0) // only a default session promises to deliver a progress heartbeat after a break
	if s.terms.survivesBreak && s.terms.grace == 0 {
		if breakEnd = s.openSent; s.awaitsDaemon() {
			breakEnd = now
		}
	}
	if s.opened == nil || !s.leaving && !s.awaitsDaemon() {
		s.lastServed = now - s.stalled
	}
	s.calls.expire(now, breakEnd, now-s.stalled > s.lastServed+failoverTime, s.log)
	s.endIfDoneLocked(now)
	if s.expiredAt == 0 {
		s.nextTick = min(s.nextTick, nextExpiry, s.validity.Until())
	}
	if s.online && s.expiredAt == 0 && s.closeBy == 0 && len(s.pings) < maxUnansweredPings {
		interval := validity.PingInterval(s.config.finiteTTL(), shortestLease, s.validFor)
		if now >= s.lastPing+interval {
			s.pingLocked(now)
			s.reschedule.notify() // to plan for its silence
		}
		s.nextTick = min(s.nextTick, s.lastPing+interval)
	}
	s.nextTick = max(s.nextTick, now+time.Millisecond)
	return s.nextTick - now
}
