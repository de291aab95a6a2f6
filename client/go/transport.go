// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/selector"
	"holdfast.example/holdfast/internal/socket"
)

// A stream that ends before it reaches either of these counts as a failed attempt.
const (
	stableAge      = time.Second
	stableMessages = 100
)

// transport carries one session over the gRPC streams that its selector asks for.
// It implements [selector.Network]. Those methods, and all whose names end in Locked, require mu.
type transport struct {
	session *session
	dialer  *dialer
	workers sync.WaitGroup

	mu       sync.Mutex // taken before the session's; held while a stream feeds the session
	selector *selector.Selector[socket.Candidate]
	streams  map[selector.ID]*stream // those that have not been dropped

	// Until the session has opened, each candidate gets one attempt.
	established bool
	failures    int
	failure     error
}

// stream is one Session call on a connection of its own.
type stream struct {
	id       selector.ID
	ctx      context.Context
	abort    context.CancelCauseFunc
	chosen   chan struct{} // closed when it becomes the current stream
	finished chan struct{}

	// Guarded by the transport's mutex.
	candidate socket.Candidate
	conn      *connection
	stopTimer context.CancelFunc // of a first `open`
	openedAt  time.Time          // zero before `opened`
	messages  int
}

func newTransport(s *session, d *dialer) *transport {
	t := &transport{session: s, dialer: d, streams: map[selector.ID]*stream{}}
	t.selector = selector.New(t, d.sockets.Preferred(), rand.Float64)
	return t
}

// run returns when the session has ended and its connections are closed.
func (t *transport) run() {
	s := t.session
	if t.dialer.config.hasLocal() {
		t.workers.Go(t.returnToLocal)
	}
	for s.ctx.Err() == nil {
		select {
		case <-time.After(t.tick()):
		case <-s.reschedule:
		case <-s.ctx.Done():
		}
	}
	t.mu.Lock()
	t.selector.EndSearch()
	last := t.streams[t.selector.Current()]
	waits := last != nil && last.conn != nil && s.endsWithClose()
	t.mu.Unlock()
	if waits {
		select {
		case <-last.finished:
		case <-time.After(closeTimeout):
		}
	}
	if last != nil {
		t.dialer.sockets.Avoid(t.candidateOf(last))
		last.abort(nil)
	}
	t.workers.Wait()
}

func (t *transport) candidateOf(st *stream) socket.Candidate {
	t.mu.Lock()
	defer t.mu.Unlock()
	return st.candidate
}

// tick does what is due, and returns the time until the next tick.
func (t *transport) tick() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	pause := t.session.tick()
	if t.session.ctx.Err() != nil {
		return pause
	}
	now := t.situation()
	successor, next := t.selector.Tick(now)
	if successor != 0 {
		t.switchLocked(t.streams[successor], now)
	}
	return min(pause, next-now.Now)
}

func (t *transport) situation() selector.Situation {
	now := t.session.situation()
	now.OpenTimeout = t.dialer.attemptTimeout()
	return now
}

func (t *transport) After(candidate socket.Candidate) socket.Candidate {
	return t.dialer.sockets.After(candidate)
}

func (t *transport) Connect(id selector.ID, candidate socket.Candidate, probe bool) {
	if !t.established && t.failures >= t.dialer.round() {
		t.session.end(t.failure) // only now, after a pause that limits the dial rate however many callers retry
		return
	}
	st := &stream{id: id, candidate: candidate, chosen: make(chan struct{}), finished: make(chan struct{}), stopTimer: func() {}}
	st.ctx, st.abort = context.WithCancelCause(context.Background())
	if !t.established {
		st.stopTimer = afterRunning(st.ctx, t.dialer.attemptTimeout(), func() { st.abort(errNoResponse) })
	}
	if t.streams[id] = st; !probe {
		t.Open(id)
	}
	t.workers.Go(func() {
		defer close(st.finished)
		conn, err := t.dialer.dial(candidate)
		if err != nil {
			t.ended(st, false, err)
			return
		}
		defer conn.Close()
		cut, err := t.read(st, conn, probe)
		t.ended(st, cut, fmt.Errorf("%w (daemon %s)", err, conn.address))
	})
}

func (t *transport) Open(id selector.ID) { close(t.streams[id].chosen) }

func (t *transport) Drop(id selector.ID) {
	if st := t.streams[id]; st != nil {
		st.abort(nil)
		delete(t.streams, id)
	}
}

// read returns why the stream ended, which is never nil, and whether that was because the other side
// ended the connection.
func (t *transport) read(st *stream, conn *connection, probe bool) (cut bool, err error) {
	call, err := pb.NewLockServiceClient(conn).Session(withProcessMetadata(st.ctx))
	t.mu.Lock()
	st.candidate = conn.candidate()
	t.selector.Connected(st.id, st.candidate)
	if err == nil {
		st.conn = conn
	}
	t.mu.Unlock()
	if err != nil {
		return false, causeOr(st.ctx, rpcError(err, nil))
	}
	t.workers.Go(func() { t.write(st, call, probe) })
	for {
		response, err := call.Recv()
		if errors.Is(err, io.EOF) {
			t.ifCurrent(st, t.session.confirmClose)
		}
		if err != nil {
			trailer := call.Trailer()
			cut = conn.socket.Load().Cut() && len(trailer) == 0 && !errors.Is(err, io.EOF) && st.ctx.Err() == nil
			return cut, causeOr(st.ctx, rpcError(err, trailer))
		}
		if err := t.received(st, response); err != nil {
			return false, err
		}
	}
}

// write leaves errors to the reader, which gets them with their status.
func (t *transport) write(st *stream, call pb.LockService_SessionClient, probe bool) {
	s := t.session
	if probe && call.Send(s.probeRequest()) != nil {
		return
	}
	select {
	case <-st.chosen:
	case <-st.ctx.Done():
	}
	var message *pb.SessionRequest
	if t.ifCurrent(st, func() { message = s.openRequest(st.conn.socket.Load().Process()) }); message == nil {
		st.abort(nil) // it was dropped, or the session has ended
		return
	}
	for message == nil || call.Send(message) == nil {
		if message.GetClose() {
			_ = call.CloseSend()
			return
		}
		select {
		case <-s.calls.ready:
			runtime.Gosched() // lets callers that were woken together share a message
		case <-s.ctx.Done():
		case <-st.ctx.Done():
			return
		}
		ended := s.ctx.Err() != nil
		if !t.ifCurrent(st, func() { message = s.nextMessage() }) {
			s.calls.ready.notify() // for the next stream
			return
		}
		if ended && message == nil {
			return
		}
	}
}

// ifCurrent runs f unless the stream is a probe or has been dropped, and reports whether it did.
func (t *transport) ifCurrent(st *stream, f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := st.id == t.selector.Current()
	if current {
		f()
	}
	return current
}

// received applies a message. After an error the stream must end.
func (t *transport) received(st *stream, response *pb.SessionResponse) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.session
	if st.messages++; !st.openedAt.IsZero() && st.id != t.selector.Current() {
		return nil
	}
	for _, event := range response.GetEvents() {
		health := event.GetHealth()
		switch {
		case !st.openedAt.IsZero():
		case event.GetOpened() != nil && st.id == t.selector.Current():
			t.openedLocked(st, event.GetOpened())
		case health != nil && st.id == t.selector.Current():
			t.selector.Progress(health, t.situation().Now)
			s.reschedule.notify()
		case health != nil:
			if now := t.situation(); t.selector.ProbeResponded(st.id, health, st.conn.goingAway(), now) {
				t.switchLocked(st, now)
			}
			s.reschedule.notify()
		}
	}
	if st.openedAt.IsZero() {
		return nil
	}
	err := s.receive(response)
	if s.takeHealthy() {
		t.selector.Healthy()
	}
	return err
}

func (t *transport) openedLocked(st *stream, opened *pb.SessionOpened) {
	st.stopTimer()
	if t.established {
		t.dialer.sockets.Prefer(st.candidate)
	}
	st.openedAt, t.established = time.Now(), true
	t.dialer.connected.Store(true)
	t.selector.Opened(opened.GetDaemonId())
	t.workers.Go(func() {
		if st.conn.awaitGoAway(st.ctx) {
			t.ifCurrent(st, t.session.noteGoAway)
		}
	})
}

// switchLocked moves the session to the daemon of a probe. If it cannot move, new sessions go there.
func (t *transport) switchLocked(probe *stream, now selector.Situation) {
	t.dialer.sockets.Prefer(probe.candidate)
	if !t.session.leave() {
		t.selector.EndSearch()
		return
	}
	if address := probe.conn.address; now.Problem == selector.Silent {
		t.session.log.warn("holdfast: the connection is silent, resuming the session", "daemon", address)
	} else if now.Problem == selector.Impaired {
		t.session.log.warn("holdfast: the daemon cannot use its store, moving the session", "daemon", address)
	}
	t.selector.SwitchTo(probe.id, now.Now)
}

func (t *transport) ended(st *stream, cut bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.session
	defer s.reschedule.notify()
	e, isRPC := errors.AsType[*Error](err)
	if st.id != t.selector.Current() {
		old := isRPC && e.Reason == pb.ErrorReason_ERROR_REASON_INVALID_FIELD
		if now := t.situation(); t.selector.ProbeEnded(st.id, old, old && st.conn.goingAway(), now) {
			t.switchLocked(st, now)
		}
		return
	}
	// Only that daemon watches this process, and has kept its holds through a stall.
	// One that accepted a resume late has the holds already.
	again := isRPC && s.direct() || errors.Is(err, errLateResume)
	wasOnline, resumable := s.disconnected(cut)
	worked := wasOnline && (time.Since(st.openedAt) > stableAge || st.messages >= stableMessages)
	switch {
	case s.ctx.Err() != nil:
	case !t.established && errors.Is(err, ErrUnavailable):
		t.failures, t.failure = t.failures+1, preferRefusal(t.failure, err)
		worked = t.failures < t.dialer.round()
	case !t.established || !resumable || isRPC && !e.allowsResume(wasOnline):
		s.end(err)
	case wasOnline:
		s.log.warn("holdfast: connection ended, resuming the session", "error", err)
	}
	t.dialer.sockets.Avoid(st.candidate)
	t.selector.Ended(worked, again, t.situation())
}

func causeOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
