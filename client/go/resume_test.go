// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/selector"
	"holdfast.example/holdfast/internal/validity"
)

// resume breaks the stream, and opens the next one with the "resume" feature.
func (f fixture) resume(opened *pb.SessionOpened) {
	f.disconnected(false)
	f.openRequest(nil)
	opened.Ttl, opened.Features = durationpb.New(fixtureTTL), []string{resumeFeature}
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Opened{Opened: opened}}), nil)
}

func TestOptionsChooseTheTerms(t *testing.T) {
	both, detach := []string{resumeFeature, detachFeature, healthFeature}, []string{detachFeature, healthFeature}
	health := []string{healthFeature}
	noGrace, minute := []Option{WithReconnectGrace(0)}, []Option{WithReconnectGrace(time.Minute)}
	for name, c := range map[string]struct {
		config     Config
		options    []Option
		features   []string
		ttl, grace time.Duration
	}{
		"zero values":             {Config{}, nil, both, 10 * time.Second, 0},
		"no TTL":                  {Config{TTL: NoTTL}, nil, both, 0, 0},
		"release on disconnect":   {Config{ReleaseOnDisconnect: true}, nil, detach, defaultTTL, 0},
		"explicit grace of 0":     {Config{}, noGrace, detach, defaultTTL, 0},
		"the client's grace wins": {Config{ReconnectGrace: time.Minute}, noGrace, health, defaultTTL, time.Minute},
		"the lock's grace wins":   {Config{TTL: NoTTL, ReleaseOnDisconnect: true}, minute, health, defaultTTL, time.Minute},
	} {
		client, err := New(c.config)
		expect(t, err, nil)
		r, err := newRequest(t.Context(), "", []string{"k"}, c.options)
		expect(t, err, nil)
		open := requestTerms(client.lane(r).config, nil, false)
		if !slices.Equal(open.Features, c.features) || open.Ttl.AsDuration() != c.ttl || open.ReconnectGrace.AsDuration() != c.grace {
			t.Errorf("%s: opens with %v", name, open)
		}
	}
	_, err := New(Config{TTL: NoTTL, ReconnectGrace: time.Minute})
	expect(t, err, ErrInvalidArgument)
}

func TestOnlyTheCutOfAnOpenedDirectStreamExtendsTheSession(t *testing.T) {
	f := newFixture(t, resumeFeature)
	lock := f.acquire("k")
	f.disconnected(true) // not direct
	f.expectValidFor(fixtureTTL)

	f.resume(&pb.SessionOpened{Direct: true})
	f.disconnected(false) // dropped by the client
	f.disconnected(true)  // a failed attempt
	f.expectValidFor(fixtureTTL)

	f.resume(&pb.SessionOpened{Direct: true})
	f.disconnected(true)
	f.expectValidFor(fixtureLease)

	f.resume(&pb.SessionOpened{Direct: true})
	f.expectValidFor(fixtureTTL)
	f.validity = validity.NewSession(clock.Now()-fixtureTTL, fixtureTTL, 0, 0)
	f.disconnected(true) // too late
	expect(t, lock.Err(), ErrLost)
}

func TestAResumeCountsUnansweredReleasesAndReclaimsOnlyWhatIsHeld(t *testing.T) {
	f := newFixture(t, resumeFeature)
	outer, inner := f.acquire("k", WithMinHold(time.Hour)), f.acquire("k")
	inner.startRelease()
	f.nextBatch()
	f.disconnected(true)
	if k := f.openRequest(nil).Open.Resume.Holds[0]; k.Count != 2 || k.GetValid().GetMinHoldRemaining() == nil {
		t.Errorf("with one grant in use: %v", k)
	}
	outer.startRelease()
	if k := f.openRequest(nil).Open.Resume.Holds[0]; k.Count != 2 || k.Valid != nil {
		t.Errorf("with both being released: %v", k)
	}
}

func TestAReleaseDuringABreakSucceedsIfTheHoldIsGone(t *testing.T) {
	f := newFixture(t, resumeFeature)
	lock := f.acquire("k")
	f.disconnected(true)
	calls, loss := lock.startRelease()
	expect(t, loss, nil)
	f.resume(&pb.SessionOpened{Lost: []*pb.Lost{{HoldId: "k"}}})
	if c := calls[0]; !c.finished || c.err != nil {
		t.Errorf("finished: %v, error: %v", c.finished, c.err)
	}
}

func TestAStallOfTheClientIsNotSilence(t *testing.T) {
	for _, stall := range []time.Duration{0, fixtureTTL} {
		f := newFixture(t, resumeFeature)
		f.acquire("k")
		now := clock.Now()
		f.pingLocked(now - fixtureTTL)
		f.nextTick = now - stall
		if f.tick(); (f.situation().Problem == selector.Silent) != (stall == 0) {
			t.Errorf("after a stall of %v, the problem is %v", stall, f.situation().Problem)
		}
	}
}
