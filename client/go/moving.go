// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"time"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/selector"
	"holdfast.example/holdfast/internal/validity"
)

// This file has a session's side of choosing a daemon: what is wrong with its stream, and whether it can leave.

// uptime converts a recent time to a clock that stops while this process is stalled, which a late
// tick shows. It requires mu.
func (s *session) uptime(now time.Duration) time.Duration { return min(now, s.nextTick) - s.stalled }

// silentAt returns the uptime from which the opened stream is silent. It requires mu.
func (s *session) silentAt(shortestLease time.Duration) time.Duration {
	at, limit := validity.Never, validity.SilenceLimit(s.terms.ttl, shortestLease)
	if s.closeBy != 0 {
		at = s.closeBy
	}
	if len(s.pings) > 0 {
		at = min(at, s.pings[0].uptime+limit)
	}
	return at
}

// canMove reports whether the session would lose nothing by leaving its stream. It requires mu.
func (s *session) canMove() bool {
	return s.resumable() || s.holds.unexpired() <= maxResumed && !s.holds.any((*hold).inUse)
}

// outage returns why a command would get no grant now, or nil. Until it has opened, the session
// knows no more than the failure of an earlier one.
func (s *session) outage(earlier error) error {
	s.enter()
	defer s.mu.Unlock()
	switch {
	case s.opened == nil:
		return earlier
	case s.impaired:
		return errNotServing
	case s.silent || !s.serving():
		return errNoResponse
	}
	return nil
}

func (s *session) situation() selector.Situation {
	now := s.enter()
	defer s.mu.Unlock()
	nextExpiry, shortestLease := s.holds.limits()
	current := selector.Situation{Now: s.uptime(now), TimeLeft: min(nextExpiry, s.validity.Until()) - now}
	if s.opened != nil {
		current.Age = max(now-s.firstOpened, 1)
	}
	switch {
	case !s.online || s.expiredAt != 0:
	case current.Now >= s.silentAt(shortestLease) && s.resumable():
		current.Problem = selector.Silent
	case s.leaving || s.closeBy != 0:
	case s.goingAway && s.resumable():
		current.Problem = selector.GoingAway
	case s.impaired && (!s.retired || s.canMove()):
		// One that cannot move still searches once, so that its replacement begins at a better daemon.
		current.Problem = selector.Impaired
	}
	return current
}

// probeRequest names a key, so that the daemon asks the part of its store that the session needs.
func (s *session) probeRequest() *pb.SessionRequest {
	s.enter()
	defer s.mu.Unlock()
	probe := &pb.Probe{Namespace: s.config.Namespace}
	if h := s.holds.firstToEnd(); h != nil {
		probe.Key, probe.StoreId = h.known.Key, s.opened.GetStoreId()
	} else {
		for _, c := range s.calls.all() {
			if c.kind == acquireCall {
				probe.Key = c.request.keys[0]
				break
			}
		}
	}
	// A relay that decodes messages with an older schema may drop one that looks empty.
	ping := &pb.SessionCommand{Command: &pb.SessionCommand_Ping{Ping: &pb.Ping{}}}
	return &pb.SessionRequest{Probe: probe, Commands: []*pb.SessionCommand{ping}}
}

// takeHealthy reports whether a daemon that is not impaired has sent a pong since the last call.
func (s *session) takeHealthy() bool { return s.healthy.Swap(false) }

func (s *session) takesAcquires() bool {
	s.enter()
	defer s.mu.Unlock()
	return s.serving() && !s.retired
}

// retire sends new acquires to another session. This one ends with its last lock.
func (s *session) retire() {
	now := s.enter()
	defer s.mu.Unlock()
	s.retired = true
	s.endIfDoneLocked(now)
}

// noteGoAway retires a session that cannot move.
func (s *session) noteGoAway() {
	now := s.enter()
	defer s.mu.Unlock()
	s.goingAway = true
	s.endIfDoneLocked(now)
	s.reschedule.notify()
}

// leave gives up the stream for a successor, and reports whether to resume there. If that would lose
// holds, the session retires instead.
func (s *session) leave() bool {
	now := s.enter()
	defer s.mu.Unlock()
	if s.expiredAt != 0 || !s.canMove() {
		s.retired = true
		return false
	}
	s.detached = true
	s.disconnectedLocked(now)
	return s.ctx.Err() == nil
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
	s.disconnectedLocked(now)
	return wasOnline, s.resumable()
}

func (s *session) disconnectedLocked(now time.Duration) {
	s.streamState = streamState{}
	s.expireLocked(now)
	s.calls.restoreRetained()
	s.endIfDoneLocked(now)
}
