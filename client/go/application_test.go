// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	pb "holdfast.example/holdfast/api/v1"
)

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func mustAcquire(t *testing.T, ctx context.Context, client *Client, key string, options ...Option) *Lock {
	t.Helper()
	lock, err := client.Acquire(ctx, key, append(options, WithWait(20*time.Second))...)
	expect(t, err, nil)
	return lock
}

func commandsSent(s *session) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls.lastCommand
}

// logChannel is a log handler that blocks until its message is received.
type logChannel chan string

func (c logChannel) Write(line []byte) (int, error) {
	c <- string(line)
	return len(line), nil
}

func (c logChannel) logger() *slog.Logger { return slog.New(slog.NewTextHandler(c, nil)) }

func TestSemaphoreCountsNestedAcquires(t *testing.T) {
	semaphore := connect(t).Semaphore(t.Name(), 1)
	expect(t, semaphore.WithPermit(t.Context(), func(ctx context.Context, permit *Lock) error {
		_, err := semaphore.TryAcquire(ctx)
		expect(t, err, ErrBusy)
		_, err = permit.Reenter()
		expect(t, err, ErrInvalidArgument)
		_, err = semaphore.Acquire(ctx, WithOwner(permit.Owner()))
		expect(t, err, ErrInvalidArgument)
		return nil
	}), nil)
	_, err := semaphore.TryAcquire(t.Context())
	expect(t, err, nil)
}

func TestReenteringAPermitWarns(t *testing.T) {
	client, log := connect(t), make(logChannel, 1)
	client.log.logger = log.logger()
	_, err := mustAcquire(t, t.Context(), client, t.Name(), WithPermits(2)).Reenter()
	expect(t, err, nil)
	eventually(t, "the warning is logged", func() bool { return len(log) == 1 })
	if line := <-log; !strings.Contains(line, "Client.Semaphore") {
		t.Errorf("logged %q", line)
	}
}

func TestCloseKeepsTheKeyOfARunningBlock(t *testing.T) {
	client, other := connect(t), connect(t)
	mustAcquire(t, t.Context(), client, t.Name()+"/plain")
	err := client.WithLock(t.Context(), t.Name(), func(ctx context.Context, lock *Lock) error {
		shared := mustAcquire(t, t.Context(), client, t.Name(), WithOwner(lock.Owner()))
		_, err := lock.Reenter() // never released
		expect(t, err, nil)
		expect(t, client.Close(), nil)
		expect(t, context.Cause(ctx), ErrLost)
		expect(t, shared.Release(), ErrLost)
		mustAcquire(t, t.Context(), other, t.Name()+"/plain")
		_, err = other.Acquire(t.Context(), t.Name(), WithWait(200*time.Millisecond))
		expect(t, err, ErrBusy)
		return nil
	})
	expect(t, err, ErrLost)
	mustAcquire(t, t.Context(), other, t.Name())
	eventually(t, "the session ends", func() bool {
		client.mu.Lock()
		defer client.mu.Unlock()
		return len(client.sessions) == 0
	})
}

func TestReentryByOwnerIsLocalAndReleasesInAnyOrder(t *testing.T) {
	client := connect(t)
	outer := mustAcquire(t, t.Context(), client, t.Name())
	before := commandsSent(outer.session)
	inner := mustAcquire(t, t.Context(), client, t.Name(), WithOwner(outer.Owner()))
	expect(t, outer.Release(), nil)
	if sent := commandsSent(outer.session) - before; sent != 0 || inner.Token() != outer.Token() {
		t.Errorf("sent %d commands, and got %v inside %v", sent, inner, outer)
	}
	longer := mustAcquire(t, t.Context(), client, t.Name(), WithOwner(outer.Owner()), WithLease(time.Minute))
	if commandsSent(outer.session) == before {
		t.Error("the daemon did not see the longer lease")
	}
	expect(t, longer.Release(), nil)
	_, err := client.TryAcquire(t.Context(), t.Name())
	expect(t, err, ErrBusy)
	expect(t, inner.Release(), nil)
	_, err = client.TryAcquire(t.Context(), t.Name())
	expect(t, err, nil)
}

func TestAnOwnerIsLentToOneChildAtATime(t *testing.T) {
	client := connect(t)
	outer := mustAcquire(t, t.Context(), client, t.Name())
	nest := func(parent *Lock, key string, borrows bool, options ...Option) *Lock {
		t.Helper()
		lock := mustAcquire(t, parent.Context(), client, t.Name()+key, options...)
		if got := lock.Owner() == parent.Owner(); got != borrows {
			t.Errorf("%s borrowed the owner: %v", key, got)
		}
		return lock
	}
	nest(outer, "/permit", false, WithPermits(2))
	nest(outer, "/election", false, asElection)
	child := nest(outer, "/child", true)
	nest(outer, "/sibling", false)
	nest(child, "/grandchild", true)
	expect(t, child.Release(), nil)
	_, err := client.TryAcquire(outer.Context(), t.Name()+"/grandchild")
	expect(t, err, ErrBusy)
	_, err = client.TryAcquire(outer.Context(), t.Name()+"/sibling")
	expect(t, err, ErrBusy)
	nest(outer, "/next", true)
	explicit := mustAcquire(t, t.Context(), client, t.Name(), WithOwner(outer.Owner()))
	nest(explicit, "/under-explicit", false)
}

func TestAnExpiredLockIsDroppedAndBlocksNobody(t *testing.T) {
	client := connect(t)
	owner := t.Name() + "-secret"
	lock := mustAcquire(t, t.Context(), client, t.Name(), WithMaxHold(2*time.Second), WithOwner(owner))
	dropped := weak.Make(mustAcquire(t, t.Context(), client, t.Name()+"/dropped", WithMaxHold(2*time.Second)))
	eventually(t, "the handle is collected", func() bool {
		runtime.GC()
		return dropped.Value() == nil
	})
	<-lock.Context().Done()
	next := mustAcquire(t, context.WithoutCancel(lock.Context()), client, t.Name())
	expect(t, lock.Release(), ErrLost)
	expect(t, next.Release(), nil)
	mustAcquire(t, t.Context(), client, t.Name(), WithOwner(owner))
}

func TestReentryInsideAnExpiredBlockReportsTheLoss(t *testing.T) {
	client := connect(t)
	_ = client.WithLock(t.Context(), t.Name(), func(ctx context.Context, lock *Lock) error {
		<-ctx.Done()
		_, err := client.TryAcquire(context.WithoutCancel(ctx), t.Name())
		expect(t, err, ErrLost)
		_, err = client.TryAcquire(t.Context(), t.Name(), WithOwner(lock.Owner()))
		expect(t, err, ErrLost)
		return nil
	}, WithMaxHold(2*time.Second))
}

func TestAHoldersOwnerSkipsTheQueueOfAHotKey(t *testing.T) {
	client := connect(t)
	holder := mustAcquire(t, t.Context(), connect(t), t.Name())
	var waiters sync.WaitGroup
	for range 2 * maxWaitersPerKey {
		waiters.Go(func() {
			if _, err := client.Acquire(t.Context(), t.Name()); !errors.Is(err, ErrClosed) {
				t.Errorf("a waiter got %v", err)
			}
		})
	}
	defer waiters.Wait()
	defer client.Close()
	eventually(t, "the queue is full", func() bool {
		client.lane(&request{}).admission.mu.Lock()
		defer client.lane(&request{}).admission.mu.Unlock()
		q := client.lane(&request{}).admission.keys[t.Name()]
		return q != nil && q.tickets == 2*maxWaitersPerKey && len(q.waiters) == maxWaitersPerKey
	})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := client.Acquire(ctx, t.Name(), WithOwner(holder.Owner()))
	expect(t, err, nil)
}

func TestHotKeysLeaveRoomForOthers(t *testing.T) {
	a := newAdmission(1000)
	var tickets []*ticket
	admitted := map[string]int{}
	for i := range 4000 {
		key := fmt.Sprint("hot", i/200)
		tickets = append(tickets, a.join([]string{key}))
		if tickets[i].tryAdmit() {
			admitted[key]++
		}
	}
	if admitted["hot0"] != maxWaitersPerKey || admitted["hot19"] != 1 || len(a.all) != 500+20 {
		t.Errorf("admitted %v", admitted)
	}
	for _, ticket := range tickets {
		ticket.leave()
	}
	if len(a.keys)+len(a.all)+len(a.followers) != 0 {
		t.Errorf("%d keys and %d waiters remain", len(a.keys), len(a.all))
	}
}

// spyContext calls a function whenever the context package consults it.
type spyContext struct {
	context.Context
	called func()
}

func (c spyContext) Done() <-chan struct{} {
	c.called()
	return c.Context.Done()
}

func TestALossRunsNoCodeOfTheApplicationsContext(t *testing.T) {
	f := newFixture(t, detachFeature)
	lock := f.acquireWith(spyContext{t.Context(), func() {
		if !f.mu.TryLock() {
			t.Error("called under the session's mutex")
			return
		}
		f.mu.Unlock()
	}}, "k", func(r *request) { r.scoped = true })
	f.end(errNoResponse)
	expect(t, lock.Release(), ErrLost)
}

func TestABlockedLogHandlerBlocksNoWarning(t *testing.T) {
	log := make(logChannel)
	w, done := newWarnings(log.logger()), make(chan struct{}, 1)
	go func() {
		for range 2 * maxPendingWarnings {
			w.warn("message")
		}
		done <- struct{}{}
	}()
	eventually(t, "all calls have returned", func() bool { return len(done) == 1 })
	for range maxPendingWarnings {
		<-log
	}
}

func TestMistakesFailBeforeAnythingIsSent(t *testing.T) {
	client, err := New(Config{Addresses: []string{"unix://" + t.TempDir() + "/nothing"}, ConnectTimeout: time.Millisecond})
	expect(t, err, nil)
	defer client.Close()
	for _, option := range []Option{nil, WithLease(30), WithHeartbeat(5), WithMaxHold(-1), WithMinHold(25 * time.Hour), WithPermits(0)} {
		_, err = client.Acquire(t.Context(), "k", option)
		expect(t, err, ErrInvalidArgument)
	}
	_, err = client.AcquireAll(t.Context(), []string{"k", "k"})
	expect(t, err, ErrInvalidArgument)
	expect(t, client.WithLock(t.Context(), "k", nil), ErrInvalidArgument)
	_, err = New(Config{TTL: 10})
	expect(t, err, ErrInvalidArgument)
}

func TestNoDaemonSaysHowToStartOne(t *testing.T) {
	addresses := []string{"unix://" + t.TempDir() + "/a", "unix://" + t.TempDir() + "/b"}
	client, err := New(Config{Addresses: addresses, ConnectTimeout: 50 * time.Millisecond})
	expect(t, err, nil)
	defer client.Close()
	_, err = client.Acquire(t.Context(), "k")
	failures := []error{err}
	for _, err := range client.Observe(t.Context(), "k") {
		failures = append(failures, err)
	}
	for _, err := range failures {
		expect(t, err, ErrUnavailable)
		for _, word := range append(addresses, "holdfastd", "HOLDFAST_ADDRESS") {
			if !strings.Contains(err.Error(), word) {
				t.Errorf("%q lacks %q", err, word)
			}
		}
	}
}

func TestADeposedLeaderIsNotAnnouncedAgain(t *testing.T) {
	client := connect(t)
	leader, err := client.Campaign(t.Context(), t.Name(), "me")
	expect(t, err, nil)
	var terms []int64
	o := observer{dialer: client.dialer, key: t.Name(), yield: func(l Leader, _ error) bool {
		terms = append(terms, l.Token)
		return true
	}}
	conn, err := client.dialer.dial(client.dialer.sockets.Preferred())
	expect(t, err, nil)
	defer conn.Close()
	service := pb.NewLockServiceClient(conn)
	expect(t, o.inspect(t.Context(), service), nil)
	o.apply(&pb.WatchResponse{Events: []*pb.WatchEvent{{Kind: pb.WatchEventKind_WATCH_EVENT_KIND_LOST, Key: t.Name(), FencingToken: leader.Token()}}})
	expect(t, o.inspect(t.Context(), service), nil)
	if len(terms) != 2 || terms[1] != 0 {
		t.Errorf("announced the terms %v", terms)
	}
}

func TestABorrowedOwnerDoesNotReenterAKeyThatItDelegated(t *testing.T) {
	client, service := connect(t), connect(t)
	outer := mustAcquire(t, t.Context(), client, t.Name()+"/outer")
	middle := mustAcquire(t, outer.Context(), client, t.Name()+"/middle")
	inner := mustAcquire(t, middle.Context(), client, t.Name())
	mustAcquire(t, t.Context(), service, t.Name(), WithOwner(inner.Owner()))
	expect(t, errors.Join(inner.Release(), middle.Release()), nil)
	_, err := client.TryAcquire(outer.Context(), t.Name())
	expect(t, err, ErrBusy)
	if mustAcquire(t, outer.Context(), client, t.Name()+"/other").Owner() != outer.Owner() {
		t.Error("the owner was not lent for another key")
	}
}

func TestElectionRejectsModesThatAdmitSeveralLeaders(t *testing.T) {
	for _, option := range []Option{WithShared(), WithPermits(2)} {
		_, err := connect(t).Campaign(t.Context(), t.Name(), "a", option, WithWait(0))
		expect(t, err, ErrInvalidArgument)
	}
}

func TestABorrowedOwnerDoesNotEnterBesideWorkThatWasGivenIt(t *testing.T) {
	for name, options := range map[string][]Option{"exclusive": nil, "shared": {WithShared()}} {
		t.Run(name, func(t *testing.T) {
			client, service := connect(t), connect(t)
			outer := mustAcquire(t, t.Context(), client, t.Name()+"/outer")
			guest := mustAcquire(t, t.Context(), service, t.Name(), append(options, WithOwner(outer.Owner()))...)
			_, err := client.TryAcquire(outer.Context(), t.Name(), WithMinHold(2*time.Minute))
			expect(t, err, ErrBusy)
			_, err = client.AcquireAll(outer.Context(), []string{t.Name() + "/free", t.Name()}, WithWait(200*time.Millisecond))
			expect(t, err, ErrBusy)
			expect(t, guest.Release(), nil)
			mustAcquire(t, t.Context(), service, t.Name())
			mustAcquire(t, t.Context(), service, t.Name()+"/free")
		})
	}
}
