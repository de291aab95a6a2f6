// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/validity"
)

// Timers stop during a suspend, so the clock is read at least this often.
const maxTick = 250 * time.Millisecond

var (
	errSessionExpired = fmt.Errorf("%w: no heartbeat was confirmed within the session's TTL", ErrUnavailable)
	errDraining       = fmt.Errorf("%w: the daemon is shutting down", ErrUnavailable)
)

// session is the protocol state of one session. It does no I/O: a transport feeds it.
// Methods whose names end in Locked require mu.
type session struct {
	config     Config
	ctx        context.Context // ends with the session
	cancel     context.CancelCauseFunc
	reschedule signal // tick is due earlier than planned

	mu       sync.Mutex
	calls    callTable
	holds    holdTable
	opened   *pb.SessionOpened // the latest; nil before the first
	validity *validity.Session
	online   bool // the current stream has been opened
	retired  bool // takes no new acquires, and ends when idle
	openSent time.Duration
	pings    map[uint64]time.Duration // send times of the unanswered ones
	lastPing time.Duration
	validFor time.Duration // from the last pong
	nextTick time.Duration
}

func newSession(config Config) *session {
	s := &session{
		config:     config,
		reschedule: make(signal, 1),
		calls:      callTable{ready: make(signal, 1), limit: maxInFlight, inFlight: map[uint64]*call{}},
		holds:      holdTable{byID: map[string]*hold{}, logger: config.Logger},
		pings:      map[uint64]time.Duration{},
		validFor:   validity.Never,
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	if s.resumable() {
		s.calls.limit, s.calls.idPrefix = maxInFlightResumable, rand.Text()
	}
	return s
}

func (s *session) resumable() bool { return s.config.ReconnectGrace > 0 }

// enter locks the session, ends it if it has expired, and returns the time.
func (s *session) enter() time.Duration {
	s.mu.Lock()
	now := clock.Now()
	if until := s.validity.Until(); now >= until && s.ctx.Err() == nil {
		s.holds.expire(until)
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
	s.retired = true
	s.cancel(cause)
}

// startAcquire returns neither a call nor an error if the session is retired.
func (s *session) startAcquire(r *request, wait time.Duration) (*call, error) {
	now := s.enter()
	defer s.mu.Unlock()
	if s.retired {
		return nil, nil
	}
	if s.calls.full() {
		return nil, fmt.Errorf("%w: %d acquires are already waiting", ErrResourceExhausted, s.calls.acquires)
	}
	return s.calls.add(&call{kind: acquireCall, request: r, wait: wait}, now), nil
}

// finishAcquire waits for the call. The lock's context derives from parent.
func (s *session) finishAcquire(ctx, parent context.Context, client *Client, c *call) (*Lock, error) {
	err := c.await(ctx)
	lock := newLock(parent, client, s)
	now := s.enter()
	defer s.mu.Unlock()
	if err == nil {
		if err = s.checkLocked(c.claim, now); err == nil {
			return lock.attachLocked(c.claim), nil
		}
	}
	lock.cancel(err)
	s.calls.abandon(c, err)
	if c.claim != nil {
		s.releaseLocked(c.claim, now)
	}
	return nil, err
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

// releaseLocked returns the calls to wait for.
func (s *session) releaseLocked(c *claim, now time.Duration) (calls []*call) {
	for _, h := range c.holds {
		h.detach(c)
		switch {
		case s.ctx.Err() != nil:
		case h.loss == nil:
			calls = append(calls, s.returnLocked(releaseCall, h, now))
		case len(h.claims) == 0:
			// Not awaited: the lock may be lost because the daemon is unreachable.
			s.returnLocked(lostAckCall, h, now)
		}
	}
	return calls
}

func (s *session) returnLocked(kind callKind, h *hold, now time.Duration) *call {
	h.returning++
	return s.calls.add(&call{kind: kind, hold: h}, now)
}

// openRequest returns the first message of a stream.
func (s *session) openRequest() *pb.SessionRequest {
	now := s.enter()
	defer s.mu.Unlock()
	s.openSent = now
	open := &pb.SessionOpen{Protocol: 1, ClientName: s.config.Name, Ttl: durationpb.New(s.config.TTL)}
	if s.resumable() {
		open.ReconnectGrace = durationpb.New(s.config.ReconnectGrace)
	}
	if s.opened != nil {
		open.Resume = &pb.SessionResume{SessionId: s.opened.SessionId, ResumeSecret: s.opened.ResumeSecret, Holds: s.holds.known()}
	}
	return &pb.SessionRequest{Open: open, Commands: s.calls.repeat(now)}
}

func (s *session) nextBatch() []*pb.SessionCommand {
	now := s.enter()
	defer s.mu.Unlock()
	if !s.online || s.ctx.Err() != nil {
		return nil
	}
	return s.calls.batch(now)
}

// disconnected notes the end of a stream, and reports whether it had been opened.
func (s *session) disconnected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	wasOnline := s.online
	s.online = false
	clear(s.pings)
	return wasOnline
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
			s.replyLocked(e.Reply, now)
		case *pb.SessionEvent_Pong:
			s.pongLocked(e.Pong, now)
		case *pb.SessionEvent_Lost:
			s.holds.lose(s.holds.byID[e.Lost.GetHoldId()], lossReason(e.Lost.GetReason()), "")
		case *pb.SessionEvent_Draining:
			if s.resumable() {
				return errDraining // what follows refuses the waiters, which move with the session instead
			}
			s.retired = true
		}
	}
	if s.retired && s.calls.empty() && len(s.holds.byID) == 0 {
		s.endLocked(errDraining)
	}
	return nil
}

func (s *session) openedLocked(opened *pb.SessionOpened, now time.Duration) {
	if s.opened == nil {
		s.validity = validity.NewSession(s.openSent, opened.GetTtl().AsDuration(), s.config.ReconnectGrace, opened.GetSafetyMargin().AsDuration())
		s.lastPing = s.openSent
	} else {
		s.validity.Pong(s.openSent, now)
		s.holds.resumed(s.openSent, now, opened)
		s.pingLocked(now) // confirms the resume
	}
	s.opened, s.online = opened, true
	s.calls.ready.notify()
	s.reschedule.notify()
}

func (s *session) replyLocked(reply *pb.SessionReply, now time.Duration) {
	c := s.calls.take(reply.GetRequestId())
	if c == nil {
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
	if e.endsSession() || e.Reason == pb.ErrorReason_ERROR_REASON_DRAINING {
		s.retired = true
	}
	if c.kind == acquireCall {
		if c.repeated && e.holdIsGone() {
			return fmt.Errorf("%w: the grant expired during a reconnect", ErrUnavailable)
		}
		return e
	}
	if c.kind == releaseCall {
		if errors.Is(e, ErrUnavailable) {
			return nil // the daemon retries it
		}
		if len(c.hold.claims) == 0 {
			s.returnLocked(lostAckCall, c.hold, now) // drops whatever count the daemon still has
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
	s.validity.Pong(sent, now)
	for _, h := range s.holds.byID {
		h.validity.Pong(sent, now, pong)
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
	s.calls.expire(now)
	nextExpiry, shortestLease := s.holds.expire(now)
	s.nextTick = min(nextExpiry, s.validity.Until(), now+maxTick)
	if s.online {
		interval := validity.PingInterval(s.config.TTL, shortestLease, s.validFor)
		if now >= s.lastPing+interval {
			s.pingLocked(now)
		}
		s.nextTick = min(s.nextTick, s.lastPing+interval)
	}
	for _, sent := range s.pings {
		stalled = stalled || s.resumable() && now-sent > s.config.TTL*2/3
	}
	return max(s.nextTick-now, time.Millisecond), stalled
}
