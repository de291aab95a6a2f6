// SPDX-License-Identifier: Apache-2.0

package selector

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	ms       = time.Millisecond
	pending  = pb.HealthStatus_HEALTH_STATUS_PENDING
	serving  = pb.HealthStatus_HEALTH_STATUS_SERVING
	impaired = pb.HealthStatus_HEALTH_STATUS_IMPAIRED
)

// fixture plays the network, with the candidates a, b and c. Stream 1 has opened at a.
// Each pause is as long as it can be.
type fixture struct {
	*Selector[rune]
	t       *testing.T
	now     Situation
	effects []string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, now: Situation{TimeLeft: 9 * time.Second, OpenTimeout: 2500 * ms}}
	f.Selector = New(f, 'a', func() float64 { return 1 })
	f.pass(0, "resume 1 a")
	f.Opened("a")
	f.now.Age = time.Minute
	return f
}

func (f *fixture) After(c rune) rune { return 'a' + (c-'a'+1)%3 }
func (f *fixture) Open(id ID)        { f.effects = append(f.effects, fmt.Sprint("open ", id)) }
func (f *fixture) Drop(id ID)        { f.effects = append(f.effects, fmt.Sprint("drop ", id)) }

func (f *fixture) Connect(id ID, c rune, probe bool) {
	f.effects = append(f.effects, fmt.Sprintf("%s %d %c", map[bool]string{true: "probe", false: "resume"}[probe], id, c))
}

// run ticks only when the selector asks for it.
func (f *fixture) run(d time.Duration) {
	for end := f.now.Now + d; ; {
		successor, next := f.Tick(f.now)
		if successor != 0 {
			f.switchTo(successor)
			continue
		}
		if f.now.Now = min(next, end); next > end {
			return
		}
	}
}

// pass runs for d, and expects these effects since the last call.
func (f *fixture) pass(d time.Duration, want ...string) {
	f.t.Helper()
	if f.run(d); !slices.Equal(f.effects, want) {
		f.t.Fatalf("at %v: got %q, want %q", f.now.Now, f.effects, want)
	}
	f.effects = nil
}

// after expects the effects after exactly d.
func (f *fixture) after(d time.Duration, want ...string) {
	f.t.Helper()
	f.pass(d - 1)
	f.pass(1, want...)
}

func (f *fixture) switchTo(id ID) {
	f.SwitchTo(id, f.now.Now)
	f.now.Problem = None
}

func (f *fixture) respond(id ID, daemon string, status pb.HealthStatus) {
	if f.ProbeResponded(id, &pb.Health{DaemonId: daemon, Status: status}, false, f.now) {
		f.switchTo(id)
	}
}

func (f *fixture) refuseAsOld(id ID) {
	if f.ProbeEnded(id, true, false, f.now) {
		f.switchTo(id)
	}
}

func (f *fixture) begin(problem Problem) *fixture {
	f.t.Helper()
	f.now.Problem = problem
	f.pass(0, "probe 2 b")
	return f
}

func TestWhichResponseReplacesAStream(t *testing.T) {
	for _, c := range []struct {
		problem Problem
		daemon  string
		status  pb.HealthStatus
		want    bool
	}{
		{Silent, "b", pending, true}, {Silent, "b", impaired, false}, {Silent, "a", impaired, true},
		{GoingAway, "b", pending, false}, {GoingAway, "b", serving, true}, {GoingAway, "b", impaired, false}, {GoingAway, "a", pending, true},
		{Impaired, "b", pending, false}, {Impaired, "b", serving, true}, {Impaired, "b", impaired, false}, {Impaired, "a", serving, false},
	} {
		f := newFixture(t).begin(c.problem)
		f.respond(2, c.daemon, c.status)
		if f.run(time.Second); (f.Current() == 2) != c.want || slices.Contains(f.effects, "drop 1") != c.want {
			t.Errorf("%+v: %q", c, f.effects)
		}
	}
}

func TestUnansweredProbesStayOpenAndNeverCostTheStream(t *testing.T) {
	f := newFixture(t).begin(Silent)
	for id := 3; id <= maxProbes+1; id++ {
		f.after(time.Second, fmt.Sprintf("probe %d %c", id, 'a'+(id-1)%3))
	}
	f.after(time.Second, "drop 2", "probe 10 a")
	f.now.Problem = None
	f.pass(time.Hour, "drop 3", "drop 4", "drop 5", "drop 6", "drop 7", "drop 8", "drop 9", "drop 10")
}

func TestThePauseAfterARefusalDoubles(t *testing.T) {
	for problem, pauses := range map[Problem][]time.Duration{
		Silent:   {50, 100, 200, 400, 500, 500},
		Impaired: {50, 100, 200, 400, 800, 1600, 3200, 4500, 4500},
	} {
		f := newFixture(t).begin(problem)
		for i, pause := range pauses {
			f.ProbeEnded(ID(i+2), false, false, f.now)
			f.pass(0, fmt.Sprint("drop ", i+2))
			f.after(pause*ms, fmt.Sprintf("probe %d %c", i+3, 'a'+(i+2)%3))
		}
	}
}

func TestServingCountsOnlyInTime(t *testing.T) {
	for delay, want := range map[time.Duration]ID{3 * time.Second: 2, 3*time.Second + 1: 1} {
		f := newFixture(t).begin(GoingAway)
		f.respond(2, "b", pending)
		f.now.Now += delay
		if f.respond(2, "b", serving); f.Current() != want {
			t.Errorf("after %v the stream is %d", delay, f.Current())
		}
	}
}

func TestAProbeThatIsGoingAwayTooIsNoSuccessor(t *testing.T) {
	f := newFixture(t).begin(GoingAway)
	if f.ProbeResponded(2, &pb.Health{DaemonId: "a", Status: serving}, true, f.now) {
		t.Error("it replaced the stream")
	}
	f.pass(50*ms, "drop 2", "probe 3 c")
	if f.ProbeEnded(3, true, true, f.now) {
		t.Error("that of an old daemon replaced the stream")
	}
}

func TestAnImpairedDaemonHasAMomentToRecover(t *testing.T) {
	for age, wait := range map[time.Duration]time.Duration{time.Minute: time.Second, 20 * ms: 20 * ms} {
		f := newFixture(t).begin(Impaired)
		f.now.Age = age
		f.respond(2, "b", serving)
		f.after(wait, "drop 1", "open 2")
	}
	f := newFixture(t).begin(Impaired)
	f.respond(2, "b", serving)
	f.pass(999 * ms)
	f.now.Problem = None
	f.pass(time.Hour, "drop 2")
}

func TestAnImpairedSessionTriesAnOldDaemonOnceUntilItIsHealthy(t *testing.T) {
	f := newFixture(t).begin(Impaired)
	f.refuseAsOld(2)
	f.pass(0, "drop 1", "drop 2", "resume 3 b")
	f.Opened("b")
	f.now.Problem = Impaired
	f.pass(0, "probe 4 c")
	f.refuseAsOld(4)
	f.pass(50*ms, "drop 4", "probe 5 a")
	f.Healthy()
	f.refuseAsOld(5)
	f.pass(0, "drop 3", "drop 5", "resume 6 a")
	f.after(f.now.OpenTimeout, "probe 7 b")
}

func TestResumesCycleAndBackOff(t *testing.T) {
	f := newFixture(t)
	f.Ended(true, true, f.now)
	f.pass(0, "drop 1", "resume 2 a")
	for i, pause := range []time.Duration{50, 100, 200, 400, 500, 500} {
		f.Ended(false, false, f.now)
		f.pass(0, fmt.Sprint("drop ", i+2))
		f.after(pause*ms, fmt.Sprintf("resume %d %c", i+3, 'a'+(i+1)%3))
	}
}

func TestProbesDoNotMakeTheCycleSkipACandidate(t *testing.T) {
	f := newFixture(t).begin(Silent)
	f.Ended(true, false, f.now)
	f.pass(0, "drop 2", "drop 1", "resume 3 b")
}

func TestOnlyAProbeReplacesAResumeAndTheNextHasLonger(t *testing.T) {
	f := newFixture(t)
	f.now.TimeLeft = 2 * time.Second
	f.Ended(true, false, f.now)
	f.pass(0, "drop 1", "resume 2 b")
	f.after(500*ms, "probe 3 c")
	for i, timeout := range []time.Duration{2, 4, 8, 8} {
		f.respond(ID(i+3), "other", pending)
		f.pass(0, fmt.Sprint("drop ", i+2), fmt.Sprint("open ", i+3))
		f.after(timeout*time.Second, fmt.Sprintf("probe %d %c", i+4, 'a'+i%3))
	}
}

func TestAResumeThatMakesProgressHasNoDeadline(t *testing.T) {
	f := newFixture(t)
	f.Ended(true, false, f.now)
	f.pass(0, "drop 1", "resume 2 b")
	for range 12 {
		f.Progress(&pb.Health{Status: pending}, f.now.Now)
		f.pass(500 * ms)
	}
	f.Progress(&pb.Health{Status: impaired}, f.now.Now)
	f.pass(0, "probe 3 c")
	f.respond(3, "a", serving)
	f.pass(0, "drop 2", "open 3")
}

func TestAnImpairedResumeLeavesOnlyForAFasterStore(t *testing.T) {
	f := newFixture(t)
	f.Ended(true, false, f.now)
	f.pass(900*ms, "drop 1", "resume 2 b")
	f.Progress(&pb.Health{Status: impaired}, f.now.Now)
	f.pass(0, "probe 3 c")
	f.respond(3, "c", pending)
	f.pass(500 * ms) // more than a third of the resume's age
	f.respond(3, "c", serving)
	f.pass(0, "drop 3", "probe 4 a")
}
