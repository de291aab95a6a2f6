// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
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
	grants    int // the daemon's count, less the releases under way; local reentries add none
	returning int // unanswered releases and acknowledgements
	loss      *LostError
	used      bool // the application has received it
	borrowed  bool // its owner is that of an enclosing lock
	expired   bool // it is past its validity, and in no resume

	note       string
	grantedAt  time.Duration
	minHoldEnd time.Duration
	warnAt     time.Duration // that the default max hold is near; zero for never
}

// claim is one successful acquire of its holds, shared by reentered handles.
type claim struct {
	request *request
	holds   []*hold
	locks   []*Lock // empty until the application receives it
	loss    *LostError
	loan    loan
	lent    bool // a nested acquire has its owner

	giveUpAt time.Duration // set when the first key of a plain handle expires
}

func (c *claim) add(h *hold) {
	h.claims = append(h.claims, c)
	c.holds = append(c.holds, h)
	c.loss = cmp.Or(c.loss, h.loss)
}

// scoped reports whether a WithLock function runs under the claim.
func (c *claim) scoped() bool {
	return slices.ContainsFunc(c.locks, func(l *Lock) bool { return l.scoped })
}

func (c *claim) lose(loss *LostError) {
	c.loss = cmp.Or(c.loss, loss)
	for _, lock := range c.locks {
		lock.cancel(c.loss)
	}
}

type ownerKey struct{ owner, key string }

// holdTable tracks what a session holds. The session's mutex guards it, its holds and their claims.
type holdTable struct {
	byID    map[string]*hold
	byOwner map[ownerKey]*hold
	log     *warnings
}

func (t *holdTable) grant(c *call, grants []*pb.Grant, opened *pb.SessionOpened, now time.Duration) *claim {
	granted := &claim{request: c.request}
	for _, g := range grants {
		h := t.byID[g.GetHoldId()]
		if h == nil {
			h = &hold{token: g.GetFencingToken(), validity: validity.NewHold(c.sent, now, g), known: &pb.KnownHold{
				Namespace: g.GetNamespace(), Key: g.GetKey(), Owner: g.GetOwner(), HoldId: g.GetHoldId(),
				Mode: g.GetMode(), Limit: c.request.limit,
			}}
			h.borrowed, h.note, h.grantedAt = c.loan.lender != nil, c.request.note, now
			if !isReentry(g) {
				h.warnAt = t.log.granted(c.request, opened.GetDefaultMaxHold().AsDuration(), h.validity.MaxHoldEnd())
			}
			t.byID[g.GetHoldId()], t.byOwner[h.ownerKey()] = h, h
		} else if h.loss == nil {
			h.validity.Regrant(c.sent, now, g)
		}
		if lease := cmp.Or(c.request.lease, opened.GetLease()); lease.AsDuration() > h.known.Lease.AsDuration() {
			h.known.Lease = lease
		}
		if h.known.Feed.AsDuration() == 0 {
			h.known.Feed = c.request.feed
		}
		h.minHoldEnd = max(h.minHoldEnd, now+c.request.minHold.AsDuration())
		h.grants++
		granted.add(h)
	}
	return granted
}

func (h *hold) ownerKey() ownerKey { return ownerKey{h.known.Owner, h.known.Key} }

// granted reports whether the daemon counts a grant that is neither released nor acknowledged.
func (h *hold) granted() bool { return h.grants > 0 }

func (h *hold) inUse() bool { return h.granted() && !h.expired }

// covers reports whether a reentry asks for nothing that the hold lacks.
func (h *hold) covers(r *request) bool {
	sameMode := r.mode == h.known.Mode && r.limit == h.known.Limit
	return (sameMode || r.mode == pb.Mode_MODE_SHARED && h.known.Mode == pb.Mode_MODE_EXCLUSIVE) &&
		r.lease.AsDuration() <= h.known.Lease.AsDuration() &&
		(r.feed.AsDuration() == 0 || h.known.Feed.AsDuration() > 0)
}

// detach takes the claim off its holds, which it keeps for its tokens.
func (c *claim) detach() {
	c.loan.end()
	for _, h := range c.holds {
		h.drop(c)
	}
}

// keepUntil is when the store would have freed an expired hold, had its daemon died.
func (h *hold) keepUntil() time.Duration { return h.validity.Until() + h.validity.FirstLease() }

func (h *hold) drop(c *claim) {
	h.claims = slices.DeleteFunc(h.claims, func(other *claim) bool { return other == c })
}

func (t *holdTable) returned(h *hold) {
	if h.returning--; h.returning == 0 && len(h.claims) == 0 {
		t.forget(h)
	}
}

func (t *holdTable) forget(h *hold) {
	if t.byID[h.known.HoldId] == h {
		delete(t.byID, h.known.HoldId)
	}
	if t.byOwner[h.ownerKey()] == h {
		delete(t.byOwner, h.ownerKey())
	}
}

func (t *holdTable) lose(h *hold, reason LossReason, detail string) {
	if h == nil || h.loss != nil {
		return
	}
	h.loss = &LostError{Key: h.known.Key, Reason: reason, detail: detail}
	for _, c := range h.claims {
		c.lose(h.loss)
	}
	if len(h.claims) > 0 {
		t.log.warn("holdfast: lock lost", "key", h.known.Key, "error", h.loss)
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

func (t *holdTable) warnOfMaxHold(now time.Duration) {
	for _, h := range t.byID {
		if h.warnAt != 0 && now >= h.warnAt && h.loss == nil && len(h.claims) > 0 {
			t.log.nearMaxHold(h.known.Key)
		}
	}
}

// limits returns the next expiry and the shortest lease of the live holds.
func (t *holdTable) limits() (next, shortestLease time.Duration) {
	next, shortestLease = validity.Never, validity.Never
	for _, h := range t.byID {
		if h.loss == nil && len(h.claims) > 0 {
			next, shortestLease = min(next, h.validity.Until()), min(shortestLease, h.validity.FirstLease())
		}
	}
	return next, shortestLease
}

func (t *holdTable) any(is func(*hold) bool) bool {
	for _, h := range t.byID {
		if is(h) {
			return true
		}
	}
	return false
}

// firstToEnd returns the hold that is neither lost nor expired and has the least validity, or nil.
func (t *holdTable) firstToEnd() (first *hold) {
	for _, h := range t.byID {
		if h.loss == nil && !h.expired && (first == nil || h.validity.Until() < first.validity.Until()) {
			first = h
		}
	}
	return first
}

func (t *holdTable) unexpired() (count int) {
	for _, h := range t.byID {
		if !h.expired {
			count++
		}
	}
	return count
}

// known lists the unexpired holds for a resume. It includes lost ones, under which work may still run.
func (t *holdTable) known(releases []*call, now time.Duration) []*pb.KnownHold {
	unanswered := map[*hold]int{}
	for _, c := range releases {
		unanswered[c.hold]++
	}
	known := make([]*pb.KnownHold, 0, len(t.byID))
	for _, h := range t.byID {
		if !h.expired {
			k := proto.CloneOf(h.known)
			k.Count, k.Valid = uint32(h.grants+unanswered[h]), h.validGrant(now)
			known = append(known, k)
		}
	}
	return known
}

// validGrant returns what a daemon needs to reclaim the hold, or nil if it must not.
func (h *hold) validGrant(now time.Duration) *pb.ValidGrant {
	if h.grants == 0 || h.loss != nil || now >= h.validity.Until() {
		return nil
	}
	valid := &pb.ValidGrant{FencingToken: h.token, Note: h.note, HeldFor: durationpb.New(now - h.grantedAt)}
	if end := h.validity.MaxHoldEnd(); end != validity.Never {
		valid.MaxHoldRemaining = durationpb.New(end - now)
	}
	if h.minHoldEnd > now {
		valid.MinHoldRemaining = durationpb.New(h.minHoldEnd - now)
	}
	return valid
}

func (t *holdTable) resumed(sent, now time.Duration, opened *pb.SessionOpened) {
	for _, kept := range opened.GetKept() {
		if h := t.byID[kept.GetHoldId()]; h != nil && h.loss == nil {
			h.validity.Regrant(sent, now, kept)
		}
	}
	t.loseListed(opened)
}

func (t *holdTable) loseListed(opened *pb.SessionOpened) {
	for _, lost := range opened.GetLost() {
		t.lose(t.byID[lost.GetHoldId()], lossReason(lost.GetReason()), "")
	}
}
