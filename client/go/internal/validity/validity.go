// SPDX-License-Identifier: Apache-2.0

// Package validity computes until when a client may rely on its session and its holds.
// Points in time are readings of package clock. What has expired is never extended.
package validity

import (
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

// Never stands for an absent limit.
const Never = time.Duration(math.MaxInt64)

const (
	minPingInterval = 20 * time.Millisecond
	defaultLease    = 30 * time.Second
)

// Hold is the validity of one hold.
type Hold struct {
	received, firstLease, margin time.Duration
	leaseEnd, maxHoldEnd         time.Duration
	class                        uint32
}

// NewHold starts with the first grant, whose request left at sent.
func NewHold(sent, now time.Duration, grant *pb.Grant) Hold {
	h := Hold{
		received:   now,
		firstLease: grant.GetLease().AsDuration(),
		margin:     grant.GetSafetyMargin().AsDuration(),
		maxHoldEnd: Never,
		class:      grant.GetLeaseClass(),
	}
	start := sent + grant.GetWaited().AsDuration() - h.margin
	h.leaseEnd = start + h.firstLease
	if remaining := grant.GetMaxHoldRemaining(); remaining != nil {
		h.maxHoldEnd = start + remaining.AsDuration()
	}
	return h
}

// Regrant applies the grant of a reentry or a resume.
func (h *Hold) Regrant(sent, now time.Duration, grant *pb.Grant) {
	if now >= h.Until() {
		return
	}
	next := NewHold(sent, now, grant)
	h.margin = max(h.margin, next.margin)
	h.leaseEnd = max(h.leaseEnd, next.leaseEnd)
	h.maxHoldEnd = min(h.maxHoldEnd, next.maxHoldEnd)
	h.class = next.class
}

// Pong applies the response to a ping that left at sent.
func (h *Hold) Pong(sent, now time.Duration, pong *pb.Pong) {
	if now >= h.Until() || sent <= h.received {
		return
	}
	if h.class == 0 && pong.GetValidFor() != nil {
		h.leaseEnd = max(h.leaseEnd, sent+pong.GetValidFor().AsDuration()-h.margin)
	}
	for _, c := range pong.GetClasses() {
		if c.GetLeaseClass() == h.class {
			h.leaseEnd = max(h.leaseEnd, sent+c.GetValidFor().AsDuration()-c.GetSafetyMargin().AsDuration())
		}
	}
}

// Until returns the first moment at which the hold is not valid.
func (h *Hold) Until() time.Duration { return min(h.leaseEnd, h.maxHoldEnd) }

// LeaseEnd returns when the last confirmed lease ends.
func (h *Hold) LeaseEnd() time.Duration { return h.leaseEnd }

// MaxHoldEnd returns when the hold reaches its max hold, or Never.
func (h *Hold) MaxHoldEnd() time.Duration { return h.maxHoldEnd }

// FirstLease returns the lease of the first grant.
func (h *Hold) FirstLease() time.Duration { return h.firstLease }

// AtMaxHold reports whether the max hold determines Until. The last lease is cut to the max hold
// but counted from another request, so the two can differ slightly.
func (h *Hold) AtMaxHold() bool { return h.maxHoldEnd <= h.leaseEnd+h.margin }

// Lease is a grant or a renewal.
type Lease interface {
	GetLease() *durationpb.Duration
	GetWaited() *durationpb.Duration
	GetMaxHoldRemaining() *durationpb.Duration
	GetSafetyMargin() *durationpb.Duration
}

// Sessionless returns until when the response to a request that left at sent makes a lock valid.
func Sessionless(sent time.Duration, l Lease) time.Duration {
	span := l.GetLease().AsDuration()
	if remaining := l.GetMaxHoldRemaining(); remaining != nil {
		span = min(span, remaining.AsDuration())
	}
	return sent + l.GetWaited().AsDuration() + span - l.GetSafetyMargin().AsDuration()
}

// MaxHoldEnd returns when that lock reaches its max hold, or zero if it has none.
func MaxHoldEnd(sent time.Duration, l Lease) time.Duration {
	if l.GetMaxHoldRemaining() == nil {
		return 0
	}
	return sent + l.GetWaited().AsDuration() + l.GetMaxHoldRemaining().AsDuration() - l.GetSafetyMargin().AsDuration()
}

// Session is the validity of a session.
type Session struct{ span, until time.Duration }

// NewSession starts with an open request that left at sent. With a ttl of 0 it never expires.
func NewSession(sent, ttl, grace, margin time.Duration) *Session {
	if ttl == 0 {
		return &Session{until: Never}
	}
	span := max(ttl, grace) - margin
	return &Session{span: span, until: sent + span}
}

// Pong applies the response to a ping or a resume that left at sent.
func (s *Session) Pong(sent, now time.Duration) {
	if now < s.until {
		s.until = max(s.until, sent+s.span)
	}
}

// ResumeIsLate reports whether accepting a resume that left at sent would end the session earlier,
// and leave too little time for a pong. It is false for a nil Session.
func (s *Session) ResumeIsLate(sent, now time.Duration) bool {
	return s.Until() != Never && sent+s.span < s.until && now-sent >= s.span-s.span/10
}

// Extend keeps a session without a stream valid until the lease of one of its holds ends.
func (s *Session) Extend(leaseEnd time.Duration) { s.until = max(s.until, leaseEnd) }

// Until returns the first moment at which the session is not valid, or Never for a nil Session.
func (s *Session) Until() time.Duration {
	if s == nil {
		return Never
	}
	return s.until
}

// PingInterval lets two pings fail, and shrinks while the last pong shows a late renewal.
func PingInterval(ttl, shortestLease, validFor time.Duration) time.Duration {
	interval := min(ttl, shortestLease) / 3
	if validFor < shortestLease/2 {
		interval = min(interval, shortestLease/10)
	}
	return max(interval, minPingInterval)
}

// SilenceLimit returns how long a ping may go unanswered before the session looks for another stream.
// When a ping is sent, two thirds of the TTL and at least a third of each lease remain.
func SilenceLimit(ttl, shortestLease time.Duration) time.Duration {
	if shortestLease == Never {
		shortestLease = defaultLease
	}
	if ttl == 0 {
		return shortestLease / 6
	}
	return min(ttl/4, shortestLease/6)
}
