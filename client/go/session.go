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

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

// Timers stop during a suspend, so the clock is read at least this often.
const maxTick = 250 * time.Millisecond

const (
	detachFeature = "detach"
	// A daemon without that feature accepts a moving session only with a grace. This is the shortest.
	fallbackGrace = 2 * time.Second
)

var (
	errSessionExpired = fmt.Errorf("%w: no heartbeat was confirmed within the session's TTL", ErrUnavailable)
	errDraining       = fmt.Errorf("%w: the daemon is shutting down", ErrUnavailable)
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
	validity *validity.Session
	openSent time.Duration
	pings    map[uint64]time.Duration // send times of the unanswered ones
	lastPing time.Duration
	validFor time.Duration // from the last pong
	nextTick time.Duration
	blocks   int // running WithLock functions

	online      bool // the current stream has been opened
	unconfirmed bool // it resumed the session, and no ping has been answered
	leaving     bool // its daemon is draining, and the session is moving
	resumable   bool // the holds would survive its end
	retired     bool // takes no new acquires, and ends when idle

	closed       bool          // by the client
	lingered     bool          // blocks were running then
	closingSince time.Duration // the close, or the end of the last block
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
func (s *session) openRequest() *pb.SessionRequest {
	now := s.enter()
	defer s.mu.Unlock()
	s.openSent = now
	open := &pb.SessionOpen{Protocol: 1, ClientName: s.config.Name, Ttl: durationpb.New(s.config.TTL)}
	if s.config.ReconnectGrace == 0 {
		open.Features = []string{detachFeature}
	}
	if grace := s.requestedGrace(); grace > 0 {
		open.ReconnectGrace = durationpb.New(grace)
	}
	if s.opened != nil {
		s.expireLocked(now)
		open.Resume = &pb.SessionResume{SessionId: s.opened.SessionId, ResumeSecret: s.opened.ResumeSecret, Holds: s.holds.known()}
	}
	return &pb.SessionRequest{Open: open, Commands: s.calls.repeat(now)}
}

// requestedGrace returns the reconnect grace of the next or pending open. It requires mu.
func (s *session) requestedGrace() time.Duration {
	if s.config.ReconnectGrace == 0 && s.opened != nil {
		return fallbackGrace
	}
	return s.config.ReconnectGrace
}

func (s *session) nextBatch() []*pb.SessionCommand {
	now := s.enter()
	defer s.mu.Unlock()
	if !s.online || s.ctx.Err() != nil {
		return nil
	}
	return s.calls.batch(now, s.leaving)
}

// disconnected notes the end of a stream, and reports whether it had been opened and the holds survive it.
func (s *session) disconnected() (wasOnline, resumable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wasOnline = s.online
	s.online, s.leaving = false, false
	clear(s.pings)
	return wasOnline, s.resumable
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
			s.detachedLocked()
		}
		if s.leaving && s.resumable {
			return errDraining
		}
	}
	s.endIfDoneLocked(now)
	return nil
}

// drainingLocked starts to move the session, or retires it if it cannot move or need not.
func (s *session) drainingLocked(now time.Duration) {
	if s.leaving || s.resumable {
		s.leaving = true
		return
	}
	s.expireLocked(now)
	holds := s.holds.unexpired()
	if !slices.Contains(s.opened.GetFeatures(), detachFeature) || holds > maxResumed || holds == 0 && s.calls.empty() {
		s.retired = true
		return
	}
	s.leaving = true
	s.pingLocked(now) // the latest renewals, to last through the move
	s.calls.addControl(&pb.SessionCommand{Command: &pb.SessionCommand_Detach{Detach: &pb.Detach{}}})
}

func (s *session) detachedLocked() {
	s.leaving, s.resumable = true, true
	for _, h := range s.holds.byID {
		if h.loss == nil {
			s.validity.Extend(h.validity.LeaseEnd())
		}
	}
}

func (s *session) openedLocked(opened *pb.SessionOpened, now time.Duration) {
	grace := s.requestedGrace()
	if s.config.ReconnectGrace == 0 && slices.Contains(opened.GetFeatures(), detachFeature) {
		grace = 0
	}
	// After a move this can be earlier than before: the new daemon ends a silent session after its TTL.
	s.validity = validity.NewSession(s.openSent, opened.GetTtl().AsDuration(), grace, opened.GetSafetyMargin().AsDuration())
	s.lastPing = s.openSent
	if s.unconfirmed = s.opened != nil; s.unconfirmed {
		s.holds.resumed(s.openSent, now, opened)
		s.pingLocked(now)
	}
	s.opened, s.online, s.resumable = opened, true, grace > 0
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
	granted := s.holds.grant(c, grants, s.opened.GetLease(), now)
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
// silent that the session should resume on another.
func (s *session) tick() (pause time.Duration, stalled bool) {
	now := s.enter()
	defer s.mu.Unlock()
	s.calls.expire(now, s.opened != nil && !s.serving())
	s.expireLocked(now)
	s.endIfDoneLocked(now)
	nextExpiry, shortestLease := s.holds.limits()
	s.nextTick = min(nextExpiry, s.validity.Until(), now+maxTick)
	if s.online {
		interval := validity.PingInterval(s.config.TTL, shortestLease, s.validFor)
		if now >= s.lastPing+interval {
			s.pingLocked(now)
		}
		s.nextTick = min(s.nextTick, s.lastPing+interval)
	}
	for _, sent := range s.pings {
		stalled = stalled || s.resumable && now-sent > s.config.TTL*2/3
	}
	return max(s.nextTick-now, time.Millisecond), stalled
}
