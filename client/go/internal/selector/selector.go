// SPDX-License-Identifier: Apache-2.0

// Package selector chooses the daemon that a session goes to next, and when. The rules are those of
// "Choosing a daemon" in docs/internals/library-contract.md.
//
// A session has at most one current stream, which carries the session or its resume. While that stream
// has a [Problem], probes ask the candidates in turn, and the first good enough response makes its
// probe the current stream.
//
// The package does no I/O and reads no clock. Points in time are readings of a clock that stops while
// the process is stalled.
package selector

import (
	"math"
	"slices"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	never = time.Duration(math.MaxInt64)

	firstPause     = 50 * time.Millisecond
	maxDialPause   = 500 * time.Millisecond
	maxStoreTime   = 5 * time.Second
	progressLimit  = time.Second // twice the interval at which a daemon reports on a resume
	maxProbes      = 8           // the oldest has had enough time for a slow handshake
	maxDoublings   = 3
	minDialTimeout = 100 * time.Millisecond
)

// ID identifies a stream. Zero stands for none.
type ID uint64

// Problem says why the current stream should have a successor.
type Problem int

// The problems of a stream.
const (
	None      Problem = iota
	Silent            // a response is overdue
	GoingAway         // its connection got a GOAWAY
	Impaired          // its daemon cannot use the store
)

// Situation describes the session at one moment.
type Situation struct {
	Now         time.Duration
	Problem     Problem       // of the current stream, once it has been opened
	TimeLeft    time.Duration // until the session or its first hold expires
	Age         time.Duration // of the session; zero before it has opened, when there are no probes
	OpenTimeout time.Duration // one candidate's share of the connect timeout
}

// dialTimeout is how long a new connection may be silent before another starts beside it.
func (s Situation) dialTimeout() time.Duration {
	return min(max(s.TimeLeft/4, minDialTimeout), time.Second)
}

// maxProbePause is long for a stream that works, because all clients search at once when the store is down.
func (s Situation) maxProbePause() time.Duration {
	if s.Problem == Silent {
		return min(s.dialTimeout(), maxDialPause)
	}
	return min(max(s.TimeLeft/2, time.Second), 5*time.Second)
}

// Network makes the streams to candidates of type C. Its methods must not call the selector.
type Network[C any] interface {
	// After returns the next candidate of the cycle.
	After(candidate C) C
	// Connect starts a stream on a new connection. It sends a probe, or else `open`.
	Connect(id ID, candidate C, probe bool)
	// Open sends `open` on the stream of a probe.
	Open(id ID)
	// Drop resets a stream, if it has not ended.
	Drop(id ID)
}

type stream[C any] struct {
	id        ID
	candidate C
	begun     time.Duration // of the probe or the resume
	responded bool
	heard     time.Duration // a probe's first response, or a resume's latest
	switchAt  time.Duration // of a probe that is about to replace the current stream; otherwise never
	old       bool          // its daemon has refused a probe as unknown
	impaired  bool          // as a resume was last told
	opened    bool
}

// Selector is the state of one session's streams. It is not safe for concurrent use.
type Selector[C any] struct {
	network Network[C]
	random  func() float64

	current   stream[C]
	probes    []*stream[C] // oldest first
	lastID    ID
	last      C    // the cycle continues after it
	again     bool // or with it
	ownDaemon string
	replaced  int  // resumes, since the last `opened`
	triedOld  bool // since the last call of Healthy

	dialPause, probePause time.Duration // the limits of the next pauses
	nextDial              time.Duration
	searching             Problem
	nextProbe             time.Duration
	nextProbeIfRefused    time.Duration
}

// New returns a selector whose first tick connects to first. Random returns numbers from 0 to 1.
func New[C any](network Network[C], first C, random func() float64) *Selector[C] {
	return &Selector[C]{network: network, random: random, last: first, again: true, dialPause: firstPause}
}

// Current returns the stream that carries the session or its resume.
func (s *Selector[C]) Current() ID { return s.current.id }

// Connected notes which candidate accepted a stream's connection.
func (s *Selector[C]) Connected(id ID, candidate C) {
	if id == s.current.id {
		s.current.candidate, s.last = candidate, candidate
	} else if p := s.probe(id); p != nil {
		p.candidate = candidate
	}
}

// Progress notes a `health` event that precedes `opened` on the current stream.
func (s *Selector[C]) Progress(health *pb.Health, now time.Duration) {
	s.current.responded, s.current.heard = true, now
	s.current.impaired = health.GetStatus() == pb.HealthStatus_HEALTH_STATUS_IMPAIRED
}

// Opened notes the `opened` event of the current stream.
func (s *Selector[C]) Opened(daemonID string) {
	s.EndSearch()
	s.current.opened, s.ownDaemon, s.last, s.replaced = true, daemonID, s.current.candidate, 0
}

// Healthy notes a pong from a daemon that is not impaired.
func (s *Selector[C]) Healthy() { s.triedOld = false }

// Ended drops the current stream. The next starts at once if this one has worked, and otherwise after a
// pause. With again, it goes to the same candidate.
func (s *Selector[C]) Ended(worked, again bool, now Situation) {
	s.EndSearch()
	s.network.Drop(s.current.id)
	// To continue after the last probe could skip the same candidate in every round.
	s.last, s.again, s.current = s.current.candidate, again, stream[C]{}
	if s.nextDial = now.Now; worked {
		s.dialPause = firstPause
	} else {
		s.nextDial += s.pause(&s.dialPause, min(now.dialTimeout(), maxDialPause))
	}
}

// ProbeResponded reports whether the probe should replace the current stream now. With goingAway, the
// probe's own connection has got a GOAWAY.
func (s *Selector[C]) ProbeResponded(id ID, health *pb.Health, goingAway bool, now Situation) bool {
	p := s.probe(id)
	if p == nil {
		return false
	}
	if !p.responded {
		p.responded, p.heard = true, now.Now
	}
	now = s.assess(now)
	own := health.GetDaemonId() == s.ownDaemon // it resumes the session without the store
	pending := health.GetStatus() == pb.HealthStatus_HEALTH_STATUS_PENDING
	serving := health.GetStatus() == pb.HealthStatus_HEALTH_STATUS_SERVING
	ready := serving && !s.tooSlow(p, now)
	switch {
	case now.Problem == Silent && (pending || serving || own),
		now.Problem == GoingAway && (ready || own) && !goingAway,
		now.Problem == Impaired && ready && !s.current.opened:
		return true
	case now.Problem == Impaired && ready && !own:
		// If the store has just returned for all daemons, the current one is about to say so.
		p.switchAt = now.Now + min(now.dialTimeout(), now.Age)
	case !pending:
		s.refused(p)
	}
	return false
}

// ProbeEnded is like ProbeResponded. With old, the daemon has refused the probe as unknown.
func (s *Selector[C]) ProbeEnded(id ID, old, goingAway bool, now Situation) bool {
	p := s.probe(id)
	if p == nil {
		return false
	}
	p.old = old
	switch problem := s.assess(now).Problem; {
	case old && (problem == Silent || problem == GoingAway && !goingAway):
		return true
	case old && problem == Impaired && !s.triedOld:
		s.triedOld = true // it may have no store either, and the session must not go back and forth
		return true
	}
	s.refused(p)
	return false
}

// SwitchTo makes a probe the current stream, and drops all others.
func (s *Selector[C]) SwitchTo(id ID, now time.Duration) {
	next := s.probe(id)
	s.probes = slices.DeleteFunc(s.probes, func(p *stream[C]) bool { return p == next })
	s.EndSearch()
	s.network.Drop(s.current.id)
	if !s.current.opened {
		s.replaced++
	}
	if s.last = next.candidate; next.old {
		s.network.Drop(id)
		s.again = true
		s.current = s.connect(false, now)
		s.current.old = true
		return
	}
	s.current = stream[C]{id: id, candidate: next.candidate, begun: now, responded: true, heard: now}
	s.network.Open(id)
}

// EndSearch drops all probes.
func (s *Selector[C]) EndSearch() {
	for _, p := range s.probes {
		s.network.Drop(p.id)
	}
	s.probes, s.searching = nil, None
}

// Tick starts the stream or probe that is due, and drops the probes that are no longer needed. It
// returns a probe that should replace the current stream now, and when to call it again at the latest.
// Call it after every other method too.
func (s *Selector[C]) Tick(now Situation) (successor ID, next time.Duration) {
	if s.current.id == 0 {
		if now.Now < s.nextDial {
			return 0, s.nextDial
		}
		s.current = s.connect(false, now.Now)
	}
	now, next = s.assess(now), never
	if s.resuming(now) && now.Problem != Silent {
		next = s.resumeSilentAt(now)
	}
	if now.Problem == None {
		s.EndSearch()
		return 0, next
	}
	if s.searching != now.Problem {
		s.searching, s.probePause, s.nextProbe, s.nextProbeIfRefused = now.Problem, firstPause, now.Now, now.Now
	}
	switchAt := never
	for _, p := range s.probes {
		if p.switchAt <= now.Now {
			return p.id, now.Now
		}
		switchAt = min(switchAt, p.switchAt)
	}
	if switchAt != never {
		return 0, min(next, switchAt)
	}
	if s.nextProbe <= now.Now {
		s.startProbe(now)
	}
	return 0, min(next, s.nextProbe)
}

func (s *Selector[C]) resuming(now Situation) bool { return !s.current.opened && now.Age > 0 }

// assess replaces the session's problem and age with those of its resume, if it waits for one.
func (s *Selector[C]) assess(now Situation) Situation {
	if !s.resuming(now) {
		return now
	}
	now.Problem, now.Age = None, max(now.Now-s.current.begun, 1)
	if now.Now >= s.resumeSilentAt(now) {
		now.Problem = Silent
	} else if s.current.impaired {
		now.Problem = Impaired
	}
	return now
}

func (s *Selector[C]) resumeSilentAt(now Situation) time.Duration {
	timeout := now.dialTimeout()
	if s.current.old {
		timeout = min(now.OpenTimeout, time.Hour) // it sends nothing before `opened`
	} else if s.current.responded {
		timeout = progressLimit
	}
	return s.current.heard + timeout<<min(s.replaced, maxDoublings) // so that a slow resume can finish
}

// tooSlow reports whether the probe's daemon could not finish a resume, which takes two round trips to the store.
func (s *Selector[C]) tooSlow(p *stream[C], now Situation) bool {
	limit := min(now.TimeLeft/3, maxStoreTime)
	if !s.current.opened {
		limit = min(limit, now.Age/3)
	}
	return p.responded && now.Now-p.heard > limit
}

func (s *Selector[C]) startProbe(now Situation) {
	if i := slices.IndexFunc(s.probes, func(p *stream[C]) bool { return s.tooSlow(p, now) }); i >= 0 {
		s.dropProbe(s.probes[i])
	} else if len(s.probes) == maxProbes {
		s.dropProbe(s.probes[0])
	}
	p := s.connect(true, now.Now)
	s.probes = append(s.probes, &p)
	pause := s.pause(&s.probePause, now.maxProbePause())
	s.nextProbe, s.nextProbeIfRefused = now.Now+max(pause, now.dialTimeout()), now.Now+pause
}

func (s *Selector[C]) connect(probe bool, now time.Duration) stream[C] {
	if !s.again {
		s.last = s.network.After(s.last)
	}
	s.again = false
	s.lastID++
	s.network.Connect(s.lastID, s.last, probe)
	return stream[C]{id: s.lastID, candidate: s.last, begun: now, heard: now, switchAt: never}
}

func (s *Selector[C]) probe(id ID) *stream[C] {
	if i := slices.IndexFunc(s.probes, func(p *stream[C]) bool { return p.id == id }); i >= 0 {
		return s.probes[i]
	}
	return nil
}

func (s *Selector[C]) refused(p *stream[C]) {
	s.dropProbe(p)
	s.nextProbe = s.nextProbeIfRefused
}

func (s *Selector[C]) dropProbe(p *stream[C]) {
	s.network.Drop(p.id)
	s.probes = slices.DeleteFunc(s.probes, func(other *stream[C]) bool { return other == p })
}

// pause returns a random part of limit or of most, whichever is less, and doubles the limit.
func (s *Selector[C]) pause(limit *time.Duration, most time.Duration) time.Duration {
	most = min(most, *limit)
	*limit = 2 * most
	return time.Duration(float64(most) * s.random())
}
