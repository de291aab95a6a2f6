// SPDX-License-Identifier: Apache-2.0

package holdfastgocron

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func newServer(t *testing.T) *holdfasttest.Server {
	if os.Getenv("HOLDFAST_BIN") == "" {
		t.Skip("needs holdfastd in HOLDFAST_BIN")
	}
	return holdfasttest.NewServer(t, holdfasttest.WithBinary(filepath.Join(os.Getenv("HOLDFAST_BIN"), "holdfastd")))
}

func newClient(t *testing.T, server *holdfasttest.Server) *holdfast.Client {
	client, err := server.NewClient(holdfast.Config{ConnectTimeout: time.Minute})
	expect(t, err, nil)
	return client
}

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// tick runs the job once on a new scheduler, and returns why it was skipped.
func tick(t *testing.T, locker *Locker, job func()) error {
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker), gocron.WithStopTimeout(time.Minute))
	expect(t, err, nil)
	outcome := make(chan error, 1)
	_, err = scheduler.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(job), gocron.WithName("job"),
		gocron.WithEventListeners(
			gocron.AfterJobRuns(func(uuid.UUID, string) { outcome <- nil }),
			gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) { outcome <- err })))
	expect(t, err, nil)
	scheduler.Start()
	skipped := <-outcome
	expect(t, scheduler.Shutdown(), nil) // waits for the unlock
	return skipped
}

func TestASchedulerWithALateClockDoesNotRepeatARun(t *testing.T) {
	for minHold, want := range map[time.Duration]error{time.Hour: holdfast.ErrBusy, 0: nil} {
		server := newServer(t)
		early, late := NewLocker(newClient(t, server), minHold), NewLocker(newClient(t, server), minHold)
		var token int64
		expect(t, tick(t, early, func() { token = early.Held("job").Token() }), nil)
		expect(t, tick(t, late, func() {}), want)
		if token == 0 || early.Held("job") != nil {
			t.Errorf("the job saw token %d, and afterwards Held is %v", token, early.Held("job"))
		}
	}
}

func TestARunKeepsItsKeyThroughShutdown(t *testing.T) {
	server := newServer(t)
	client, other := newClient(t, server), NewLocker(newClient(t, server), 0)
	ctx, cancel := context.WithCancel(t.Context())
	lock, err := NewLocker(client, 0).Lock(ctx, "job")
	expect(t, err, nil)
	cancel()
	expect(t, client.Close(), nil)
	_, err = other.Lock(t.Context(), "job")
	expect(t, err, holdfast.ErrBusy)
	expect(t, lock.Unlock(ctx), holdfast.ErrClosed)
	expect(t, tick(t, other, func() {}), nil)
}

func TestARunThatLostItsLockIsNotOverlappedInItsProcess(t *testing.T) {
	server := newServer(t)
	locker := NewLocker(newClient(t, server), 0)
	lock, err := locker.Lock(t.Context(), "job")
	expect(t, err, nil)
	expect(t, server.Lose("job"), nil)
	expect(t, context.Cause(locker.Held("job").Context()), holdfast.ErrLost)
	_, err = locker.Lock(t.Context(), "job")
	expect(t, err, holdfast.ErrBusy)
	expect(t, lock.Unlock(t.Context()), holdfast.ErrLost)
	expect(t, tick(t, locker, func() {}), nil)
}

func TestOneElectorLeadsAndTheNextTakesOver(t *testing.T) {
	server := newServer(t)
	leads := func(e *Elector) func() bool { return func() bool { return e.IsLeader(t.Context()) == nil } }
	client := newClient(t, server)
	start := time.Now()
	first := NewElector(client, "cron", "a")
	if !leads(first)() && time.Since(start) < maxFirstWait {
		t.Fatal("the first job was skipped without waiting for the election")
	}
	eventually(t, "the first leads", leads(first))
	token := first.Held().Token()
	expect(t, server.Lose("cron"), nil)
	eventually(t, "it leads again", func() bool { held := first.Held(); return held != nil && held.Token() > token })

	second := NewElector(newClient(t, server), "cron", "b")
	expect(t, second.IsLeader(t.Context()), ErrNotLeader)
	expect(t, client.Close(), nil)
	expect(t, first.IsLeader(t.Context()), ErrNotLeader)
	if state, err := newClient(t, server).Inspect(t.Context(), "cron"); err != nil || state.Holders[0].Note != "a" {
		t.Fatalf("closing the client resigned: %+v, %v", state, err)
	}
	expect(t, first.Close(), nil)
	eventually(t, "the second leads", leads(second))
	expect(t, second.Close(), nil)
}

func TestAnElectorReportsAPermanentError(t *testing.T) {
	var log strings.Builder
	client, err := newServer(t).NewClient(holdfast.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	expect(t, err, nil)
	elector := NewElector(client, "", "a")
	expect(t, elector.IsLeader(t.Context()), holdfast.ErrInvalidArgument)
	expect(t, elector.Close(), holdfast.ErrInvalidArgument)
	if !strings.Contains(log.String(), "a key must not be empty") {
		t.Errorf("logged %q", log.String())
	}
}
