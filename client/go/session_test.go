// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
)

const (
	fixtureTTL   = time.Minute
	fixtureLease = 5 * time.Minute
)

// fixture plays the transport and the daemon of a session.
type fixture struct {
	*session
	t *testing.T
}

func newFixture(t *testing.T, features ...string) fixture {
	f := fixture{newSession(Config{TTL: fixtureTTL, ConnectTimeout: time.Minute}, newWarnings(slog.New(slog.DiscardHandler))), t}
	f.openRequest(nil)
	f.open(features...)
	return f
}

func (f fixture) event(event *pb.SessionEvent) error {
	return f.receive(&pb.SessionResponse{Events: []*pb.SessionEvent{event}})
}

func (f fixture) open(features ...string) {
	opened := &pb.SessionOpened{Ttl: durationpb.New(fixtureTTL), Lease: durationpb.New(fixtureLease), Features: features}
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Opened{Opened: opened}}), nil)
}

func (f fixture) nextBatch() []*pb.SessionCommand { return f.nextMessage().GetCommands() }

func (f fixture) drain() error {
	return f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Draining{Draining: &pb.Draining{}}})
}

// move detaches the session, and returns its resume.
func (f fixture) move() *pb.SessionRequest {
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Detached{Detached: &pb.Detached{}}}), errDraining)
	f.disconnected(false)
	return f.openRequest(nil)
}

func (f fixture) start(key string, options ...Option) *call {
	r, err := newRequest(f.t.Context(), "", []string{key}, options)
	expect(f.t, err, nil)
	c := &call{kind: acquireCall, request: r, wait: time.Hour, outageLimit: time.Hour}
	f.startAcquire(c)
	f.nextBatch()
	return c
}

func (f fixture) grant(c *call) {
	key := c.request.keys[0]
	grant := &pb.Grant{Key: key, Owner: "owner", HoldId: key, Mode: c.request.mode, Lease: durationpb.New(fixtureLease), MaxHoldRemaining: c.request.maxHold}
	reply := &pb.SessionReply{RequestId: c.requestID, Outcome: &pb.SessionReply_Acquire{Acquire: &pb.AcquireResponse{Grant: grant}}}
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Reply{Reply: reply}}), nil)
}

func (f fixture) acquireWith(ctx context.Context, key string, options ...Option) *Lock {
	c := f.start(key, options...)
	f.grant(c)
	lock, err := f.finishAcquire(ctx, &Client{}, c)
	expect(f.t, err, nil)
	return lock
}

func (f fixture) acquire(key string, options ...Option) *Lock {
	return f.acquireWith(f.t.Context(), key, options...)
}

func (f fixture) cancelCall(c *call) {
	expect(f.t, f.deliver(c, nil, context.Canceled), context.Canceled)
}

func (f fixture) expectValidFor(want time.Duration) {
	f.t.Helper()
	if got := f.validity.Until() - clock.Now(); got > want || got < want/2 {
		f.t.Errorf("the session is valid for %v, want almost %v", got, want)
	}
}

func isDetach(command *pb.SessionCommand) bool { return command.GetDetach() != nil }

func TestAMoveLastsForTheLeaseAndEndsWithoutAGrace(t *testing.T) {
	f := newFixture(t, detachFeature)
	lock, waiter := f.acquire("held"), f.start("wanted")
	expect(t, f.drain(), nil)
	if !slices.ContainsFunc(f.nextBatch(), isDetach) {
		t.Fatal("no detach was sent")
	}
	refusal := &pb.SessionReply{RequestId: waiter.requestID, Outcome: &pb.SessionReply_Error{Error: &pb.Error{Reason: pb.ErrorReason_ERROR_REASON_DRAINING}}}
	expect(t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Reply{Reply: refusal}}), nil)
	resume := f.move()
	f.expectValidFor(fixtureLease)
	if len(resume.Open.Resume.Holds) != 1 || len(resume.Commands) != 1 || resume.Commands[0].GetAcquire().GetCommandId() != waiter.commandID {
		t.Errorf("resumed with %v", resume)
	}
	f.open(detachFeature)
	f.expectValidFor(fixtureTTL)
	expect(t, lock.Err(), nil)
	if _, resumable := f.disconnected(false); resumable {
		t.Error("a broken stream would keep the locks")
	}
}

func TestAMoveToAnOlderDaemonUsesAGrace(t *testing.T) {
	f := newFixture(t, detachFeature)
	f.acquire("k")
	if open := f.move().Open; open.ReconnectGrace.AsDuration() != fallbackGrace || !slices.Contains(open.Features, detachFeature) {
		t.Errorf("resumed with %v", open)
	}
	f.open()
	expect(t, f.drain(), errDraining)
}

func TestASessionOfAnOlderDaemonStaysAndStillReenters(t *testing.T) {
	f := newFixture(t)
	lock := f.acquire("k")
	expect(t, f.drain(), nil)
	if slices.ContainsFunc(f.nextBatch(), isDetach) || !f.retired {
		t.Error("the session tried to move")
	}
	r, err := newRequest(t.Context(), "", []string{"k"}, []Option{WithOwner(lock.Owner())})
	expect(t, err, nil)
	if entered, err := f.reenter(&call{request: r}); !entered {
		t.Errorf("no local reentry: %v", err)
	}
}

func TestAResumeRepeatsReleasesFirstAndTheExcessLater(t *testing.T) {
	f := newFixture(t, detachFeature)
	lock := f.acquire("k")
	const waiters = maxResumed + 100
	for i := range waiters {
		f.start(fmt.Sprint(i))
	}
	lock.startRelease()
	f.nextBatch()
	commands := f.move().Commands
	if len(commands) > maxResumed || commands[0].GetRelease() == nil {
		t.Fatalf("repeated %d commands, first %v", len(commands), commands[0])
	}
	f.open(detachFeature)
	f.nextBatch()
	if len(f.calls.inFlight) != waiters+1 {
		t.Errorf("%d calls are in flight", len(f.calls.inFlight))
	}
}

func TestAnAbandonedGrantIsUndoneBeforeTheSessionCloses(t *testing.T) {
	f := newFixture(t, detachFeature)
	c := f.start("k", WithMinHold(time.Hour))
	f.cancelCall(c)
	if commands := f.move().Commands; len(commands) != 1 || commands[0].GetAcquire().GetWait().AsDuration() != 0 {
		t.Errorf("repeated %v, want the acquire with no wait and no cancel", commands)
	}
	f.open(detachFeature)
	f.unconfirmed = false
	f.close()
	f.grant(c)
	if !slices.ContainsFunc(f.nextBatch(), func(c *pb.SessionCommand) bool { return c.GetRelease().GetUndo() }) {
		t.Error("no undo was sent")
	}
}

func TestAnExpiredLockIsInNoResumeButIsAcknowledged(t *testing.T) {
	f := newFixture(t, detachFeature)
	f.acquire("live")
	lock := f.acquire("expired", WithMaxHold(time.Hour))
	h := lock.claim.holds[0]
	h.validity.Regrant(clock.Now(), clock.Now(), &pb.Grant{MaxHoldRemaining: durationpb.New(0)})
	if holds := f.move().Open.Resume.Holds; len(holds) != 1 || holds[0].Key != "live" {
		t.Errorf("resumed with %v", holds)
	}
	f.open(detachFeature)
	expect(t, lock.Release(), ErrLost)
	if !slices.ContainsFunc(f.nextBatch(), func(c *pb.SessionCommand) bool { return c.GetLostAck().GetHoldId() == "expired" }) {
		t.Error("no lost_ack was sent")
	}
}

func TestAnOwnerIsNotLentForAKeyWithAnUnansweredCancelledAcquire(t *testing.T) {
	f := newFixture(t)
	outer := f.acquire("outer")
	nested := func(r *request) { r.lender = outer }
	cancelled := f.start("k", nested, WithMinHold(time.Minute))
	f.cancelCall(cancelled)
	if retry := f.start("k", nested); cancelled.owner != outer.Owner() || retry.owner != "" {
		t.Errorf("the owners are %q and, in the retry, %q", cancelled.owner, retry.owner)
	}
}
