// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/validity"
)

// hold is one owner's share of one key in a session.
type hold struct {
	known     *pb.KnownHold
	token     int64
	validity  validity.Hold
	claims    []*claim
	returning int // unanswered releases and acknowledgements
	loss      *LostError
}

// claim is one successful acquire: a count on each of its holds, shared by reentered handles.
type claim struct {
	request *request
	holds   []*hold
	locks   []*Lock
	loss    *LostError
}

// holdTable tracks what a session holds. The session's mutex guards it, its holds and their claims.
type holdTable struct {
	byID   map[string]*hold
	logger *slog.Logger
}

func (t *holdTable) grant(c *call, grants []*pb.Grant, defaultLease *durationpb.Duration, now time.Duration) *claim {
	granted := &claim{request: c.request}
	for _, g := range grants {
		h := t.byID[g.GetHoldId()]
		if h == nil {
			h = &hold{token: g.GetFencingToken(), validity: validity.NewHold(c.sent, now, g), known: &pb.KnownHold{
				Namespace: g.GetNamespace(), Key: g.GetKey(), Owner: g.GetOwner(), HoldId: g.GetHoldId(),
				Mode: g.GetMode(), Limit: c.request.limit, Feed: c.request.feed,
			}}
			t.byID[g.GetHoldId()] = h
		} else {
			h.validity.Regrant(c.sent, now, g)
		}
		if lease := cmp.Or(c.request.lease, defaultLease); lease.AsDuration() > h.known.Lease.AsDuration() {
			h.known.Lease = lease
		}
		h.claims = append(h.claims, granted)
		granted.holds = append(granted.holds, h)
		granted.loss = cmp.Or(granted.loss, h.loss)
	}
	return granted
}

func (h *hold) detach(c *claim) {
	h.claims = slices.DeleteFunc(h.claims, func(other *claim) bool { return other == c })
}

func (t *holdTable) returned(h *hold) {
	if h.returning--; h.returning == 0 && len(h.claims) == 0 {
		delete(t.byID, h.known.HoldId)
	}
}

func (t *holdTable) lose(h *hold, reason LossReason, detail string) {
	if h == nil || h.loss != nil {
		return
	}
	h.loss = &LostError{Key: h.known.Key, Reason: reason, detail: detail}
	for _, c := range h.claims {
		c.loss = cmp.Or(c.loss, h.loss)
		for _, lock := range c.locks {
			lock.cancel(c.loss)
		}
	}
	if len(h.claims) > 0 {
		// A slow log handler must not stall the session.
		go t.logger.Warn("holdfast: lock lost", "key", h.known.Key, "error", h.loss)
	}
}

func (t *holdTable) check(h *hold, now time.Duration) {
	switch {
	case now < h.validity.Until() || len(h.claims) == 0:
	case h.validity.AtMaxHold():
		t.lose(h, LossMaxHold, "")
	default:
		t.lose(h, LossLeaseExpired, "no renewal was confirmed in time")
	}
}

// expire checks all holds, and returns the next expiry and the shortest lease of the live ones.
func (t *holdTable) expire(now time.Duration) (next, shortestLease time.Duration) {
	next, shortestLease = validity.Never, validity.Never
	for _, h := range t.byID {
		if t.check(h, now); h.loss == nil && len(h.claims) > 0 {
			next, shortestLease = min(next, h.validity.Until()), min(shortestLease, h.validity.FirstLease())
		}
	}
	return next, shortestLease
}

// known lists all holds for a resume. It includes lost ones, under which work may still run.
func (t *holdTable) known() []*pb.KnownHold {
	known := make([]*pb.KnownHold, 0, len(t.byID))
	for _, h := range t.byID {
		known = append(known, proto.CloneOf(h.known))
	}
	return known
}

func (t *holdTable) resumed(sent, now time.Duration, opened *pb.SessionOpened) {
	for _, kept := range opened.GetKept() {
		if h := t.byID[kept.GetHoldId()]; h != nil {
			h.validity.Regrant(sent, now, kept)
		}
	}
	for _, lost := range opened.GetLost() {
		t.lose(t.byID[lost.GetHoldId()], lossReason(lost.GetReason()), "")
	}
}
