// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/clock"
	"holdfast.example/holdfast/internal/selector"
	"holdfast.example/holdfast/internal/validity"
)

func (f fixture) health(status pb.HealthStatus) {
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Health{Health: &pb.Health{Status: status}}}), nil)
}

func (f fixture) pingPong() {
	f.pingLocked(clock.Now())
	pong := &pb.Pong{RequestId: f.pings[len(f.pings)-1].requestID}
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Pong{Pong: pong}}), nil)
}

func (f fixture) fallSilent() {
	f.pings = append(f.pings, ping{uptime: f.uptime(clock.Now()) - fixtureTTL})
	f.tick()
}

// release returns the release after it has been sent.
func (f fixture) release(lock *Lock) *call {
	calls, loss := lock.startRelease()
	expect(f.t, loss, nil)
	f.nextBatch()
	return calls[0]
}

func (f fixture) missStore(c *call) {
	failure := &pb.Error{Code: int32(codes.Unavailable), Reason: pb.ErrorReason_ERROR_REASON_STORE_UNREACHABLE}
	reply := &pb.SessionReply{RequestId: c.requestID, Outcome: &pb.SessionReply_Error{Error: failure}}
	expect(f.t, f.event(&pb.SessionEvent{Event: &pb.SessionEvent_Reply{Reply: reply}}), nil)
}

func (f fixture) expectProblem(want selector.Problem) {
	f.t.Helper()
	if got := f.situation().Problem; got != want {
		f.t.Fatalf("the problem is %v, want %v", got, want)
	}
}

func (f fixture) expireSession() {
	f.validity = validity.NewSession(clock.Now()-fixtureTTL, fixtureTTL, 0, 0)
	f.tick()
}

func TestAReleaseIsNeverUnavailable(t *testing.T) {
	for kind, features := range map[string][]string{"default": {resumeFeature}, "release on disconnect": {detachFeature}, "old daemon": nil} {
		for name, fault := range map[string]func(fixture, *call){
			"no response":     func(f fixture, c *call) { c.begun -= 2 * responseTimeout; f.openSent = c.begun - 1; f.tick() },
			"no store":        fixture.missStore,
			"session expires": func(f fixture, _ *call) { f.expireSession() },
			"session ends":    func(f fixture, _ *call) { f.end(errNoDaemon) },
		} {
			f := newFixture(t, features...)
			c := f.release(f.acquire("k"))
			if fault(f, c); !c.finished || c.err != nil {
				t.Errorf("%s, %s: finished %v, error %v", kind, name, c.finished, c.err)
			}
		}
	}
}

func TestAReleaseThatMissedTheStoreIsRepeatedUntilItsDaemonIsHealthy(t *testing.T) {
	for status, want := range map[pb.HealthStatus]int{pb.HealthStatus_HEALTH_STATUS_IMPAIRED: 1, pb.HealthStatus_HEALTH_STATUS_SERVING: 0} {
		f := newFixture(t, resumeFeature)
		f.acquire("other")
		c := f.release(f.acquire("k"))
		f.missStore(c)
		f.health(status)
		f.pingPong()
		f.disconnected(false)
		resume := f.openRequest(nil)
		if len(resume.Commands) != want || len(resume.Open.Resume.Holds) != 1+want ||
			want == 1 && resume.Commands[0].GetRelease().GetCommandId() != c.commandID {
			t.Errorf("%v: resumed with %v", status, resume)
		}
	}
}

func TestASessionThatCannotMoveLeavesAnImpairedDaemonOnlyWithItsReleases(t *testing.T) {
	f := newFixture(t, detachFeature)
	lock := f.acquire("k")
	f.health(pb.HealthStatus_HEALTH_STATUS_IMPAIRED)
	f.expectProblem(selector.Impaired)
	if f.leave() || !f.retired {
		t.Fatal("it left with a lock, or takes new acquires")
	}
	f.expectProblem(selector.None)
	expect(t, lock.Err(), nil)
	f.missStore(f.release(lock))
	f.expectProblem(selector.Impaired)
	if !f.leave() || f.openRequest(nil).Commands[0].GetRelease() == nil {
		t.Error("it did not take its release along")
	}
}

func TestASilentOrDepartingStreamEndsOnlyAnIdleSession(t *testing.T) {
	for problem, begin := range map[selector.Problem]func(fixture){selector.Silent: fixture.fallSilent, selector.GoingAway: fixture.noteGoAway} {
		idle, busy := newFixture(t, resumeFeature), newFixture(t, resumeFeature)
		lock := busy.acquire("k")
		begin(idle)
		begin(busy)
		if idle.ctx.Err() == nil {
			t.Errorf("problem %v: the idle session goes on", problem)
		}
		busy.expectProblem(problem)
		expect(t, lock.Err(), nil)
	}
}

func TestAnExpiredSessionSendsNothingButALostAck(t *testing.T) {
	f := newFixture(t, resumeFeature)
	lock := f.acquire("k")
	f.lastPing -= fixtureTTL
	f.health(pb.HealthStatus_HEALTH_STATUS_IMPAIRED)
	f.expireSession()
	expect(t, lock.Err(), ErrLost)
	f.expectProblem(selector.None)
	if message := f.nextMessage(); message != nil {
		t.Fatalf("sent %v", message)
	}
	expect(t, lock.Release(), ErrLost)
	if commands := f.nextBatch(); len(commands) != 1 || commands[0].GetLostAck() == nil {
		t.Errorf("sent %v", commands)
	}
}

func TestAnExpiredSessionDropsASilentStreamWithoutClose(t *testing.T) {
	f := newFixture(t, resumeFeature)
	f.acquire("k")
	f.fallSilent()
	f.expireSession()
	if f.ctx.Err() == nil || f.nextMessage() != nil || f.openRequest(nil) != nil {
		t.Error("the session goes on, or has something to send")
	}
}

func TestAProbeNamesAKeyAndCarriesAPing(t *testing.T) {
	f := newFixture(t, resumeFeature)
	f.opened.StoreId = []byte("store")
	f.start("wanted")
	if probe := f.probeRequest().Probe; probe.Key != "wanted" || probe.StoreId != nil {
		t.Errorf("a waiter's probe is %v", probe)
	}
	f.acquire("held")
	f.acquire("first", WithMaxHold(time.Minute))
	message := f.probeRequest()
	isPing := func(c *pb.SessionCommand) bool { return c.GetPing() != nil && c.RequestId == 0 }
	if message.Probe.Key != "first" || string(message.Probe.StoreId) != "store" || !slices.ContainsFunc(message.Commands, isPing) {
		t.Errorf("a holder's probe is %v", message)
	}
}

func TestARefusalIsReportedInPreferenceToAnAbsence(t *testing.T) {
	client, err := New(Config{Addresses: []string{"unix:///a", "unix:///b"}})
	expect(t, err, nil)
	refusal := &Error{Code: codes.Unavailable, Reason: pb.ErrorReason_ERROR_REASON_STORE_REFUSED}
	failures := []error{refusal, errNoResponse}
	expect(t, client.unary.retryFor(t.Context(), func() time.Duration { return 0 }, func() (err error) {
		err, failures = failures[0], failures[1:]
		return err
	}), refusal)
}
