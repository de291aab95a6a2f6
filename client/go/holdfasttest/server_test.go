// SPDX-License-Identifier: Apache-2.0

package holdfasttest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func TestMain(m *testing.M) {
	if os.Getenv("SERVE_UNTIL_KILLED") != "" {
		server, err := holdfasttest.Start()
		if err != nil {
			panic(err)
		}
		fmt.Println(server.Address())
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = server.Close()
		return
	}
	os.Unsetenv("HOLDFAST_TEST_ADDRESS")
	if bin := os.Getenv("HOLDFAST_BIN"); bin != "" {
		os.Setenv("HOLDFAST_TEST_BINARY", filepath.Join(bin, "holdfastd"))
	}
	m.Run()
}

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func expectText(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got error %v, want one with %q", err, want)
	}
}

func acquire(t *testing.T, client *holdfast.Client, key string, options ...holdfast.Option) *holdfast.Lock {
	t.Helper()
	lock, err := client.TryAcquire(t.Context(), key, options...)
	expect(t, err, nil)
	return lock
}

func socketOf(address string) string { return strings.TrimPrefix(address, "unix://") }

func TestParallelServersShareNothing(t *testing.T) {
	first := holdfasttest.NewServer(t)
	acquire(t, first.Client(), "k")
	for i := range 8 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			acquire(t, holdfasttest.NewServer(t).Client(), "k", holdfast.WithMinHold(time.Hour))
		})
	}
}

func TestHoldMakesAKeyBusyUntilItIsReleased(t *testing.T) {
	server := holdfasttest.NewServer(t)
	held, err := server.Hold("k")
	expect(t, err, nil)
	_, err = server.Hold("k")
	expect(t, err, holdfast.ErrBusy)
	_, err = server.Client().TryAcquire(t.Context(), "k", holdfast.WithShared())
	expect(t, err, holdfast.ErrBusy)
	expect(t, held.Release(), nil)
	acquire(t, server.Client(), "k")
}

func TestEveryHolderKnowsWhenLoseReturns(t *testing.T) {
	server := holdfasttest.NewServer(t)
	clients := []*holdfast.Client{server.Client(), server.Client()}
	other := acquire(t, clients[0], "other")
	for range 20 {
		var readers []*holdfast.Lock
		for i := range 20 {
			readers = append(readers, acquire(t, clients[i%2], "k", holdfast.WithShared()))
		}
		expect(t, server.Lose("k"), nil)
		for _, reader := range readers {
			if lost, ok := errors.AsType[*holdfast.LostError](context.Cause(reader.Context())); !ok || lost.Reason != holdfast.LossForced {
				t.Fatalf("got %v, want a forced loss", reader.Err())
			}
		}
	}
	expect(t, other.Err(), nil)
	expect(t, server.Lose("k"), holdfasttest.ErrNotHeld)
	expect(t, server.Lose(""), holdfast.ErrInvalidArgument)
}

func TestWorkCanLoseItsOwnLock(t *testing.T) {
	server := holdfasttest.NewServer(t)
	err := server.Client().WithLock(t.Context(), "k", func(ctx context.Context, _ *holdfast.Lock) error {
		expect(t, server.Lose("k"), nil)
		expect(t, ctx.Err(), context.Canceled)
		_, err := server.Hold("k")
		expect(t, err, nil)
		return nil
	})
	expect(t, err, holdfast.ErrLost)
}

func TestWorkThatOutlivesTheServerDoesNotWaitForADaemon(t *testing.T) {
	server := holdfasttest.NewServer(t)
	var closed time.Time
	expect(t, server.Client().WithLock(t.Context(), "k", func(context.Context, *holdfast.Lock) error {
		defer func() { closed = time.Now() }()
		return server.Close()
	}), holdfast.ErrLost)
	if waited := time.Since(closed); waited > 4*time.Second {
		t.Errorf("the release waited for %v", waited)
	}
}

func TestTheUsersEnvironmentIsIgnored(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, name := range []string{"ADDRESS", "NAMESPACE", "AUTH_TOKEN_FILE", "TLS_CA", "STORE", "CONFIG", "MAX_LEASE"} {
		t.Setenv("HOLDFAST_"+name, missing)
	}
	acquire(t, holdfasttest.NewServer(t).Client(), "k")
}

func TestCloseRemovesAPrivateFolderWhateverTMPDIRIs(t *testing.T) {
	long := filepath.Join(t.TempDir(), strings.Repeat("long ", 30))
	expect(t, os.Mkdir(long, 0o700), nil)
	t.Setenv("TMPDIR", long)
	server := holdfasttest.NewServer(t)
	lock := acquire(t, server.Client(), "k")
	folder := filepath.Dir(socketOf(server.Address()))
	if info, err := os.Stat(folder); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("got %v, %v, want a private folder", info, err)
	}
	expect(t, server.Close(), nil)
	expect(t, server.Close(), nil)
	expect(t, lock.Err(), holdfast.ErrLost)
	_, err := os.Stat(folder)
	expect(t, err, os.ErrNotExist)
	_, err = server.Client().Acquire(t.Context(), "k")
	expect(t, err, holdfast.ErrClosed)
	expect(t, server.Lose("k"), holdfast.ErrClosed)
}

func TestServersOnARunningDaemonHaveTheirOwnNamespaces(t *testing.T) {
	running := holdfasttest.NewServer(t)
	kept := acquire(t, running.Client(), "k")
	t.Setenv("HOLDFAST_TEST_ADDRESS", running.Address())
	for _, guest := range []*holdfasttest.Server{holdfasttest.NewServer(t), holdfasttest.NewServer(t, holdfasttest.WithAddress(running.Address()))} {
		if guest.Address() != running.Address() {
			t.Fatalf("got address %s, want the running daemon's", guest.Address())
		}
		lock := acquire(t, guest.Client(), "k")
		expect(t, guest.Lose("k"), nil)
		expect(t, lock.Err(), holdfast.ErrLost)
		expect(t, guest.Close(), nil)
	}
	expect(t, kept.Release(), nil)
}

func TestLookupOrder(t *testing.T) {
	binary := os.Getenv("HOLDFAST_TEST_BINARY")
	if binary == "" {
		t.Skip("needs HOLDFAST_BIN")
	}
	empty := t.TempDir()
	t.Setenv("PATH", filepath.Dir(binary))
	t.Setenv("HOLDFAST_TEST_BINARY", filepath.Join(empty, "missing"))
	_, err := holdfasttest.Start()
	expectText(t, err, "missing")
	t.Setenv("HOLDFAST_TEST_BINARY", "")
	holdfasttest.NewServer(t)
	t.Setenv("PATH", empty)
	_, err = holdfasttest.Start()
	expectText(t, err, "HOLDFAST_TEST_BINARY")
	t.Setenv("HOLDFAST_TEST_ADDRESS", "unix://"+empty+"/socket")
	acquire(t, holdfasttest.NewServer(t, holdfasttest.WithBinary(binary)).Client(), "k")
}

func TestAFailedStartReportsTheDaemonsError(t *testing.T) {
	_, err := holdfasttest.Start(holdfasttest.WithFlags("--no-such-flag"))
	expectText(t, err, "no-such-flag")
}

func TestTheDaemonEndsWithAKilledTest(t *testing.T) {
	test := exec.CommandContext(t.Context(), os.Args[0])
	test.Env = append(os.Environ(), "SERVE_UNTIL_KILLED=1")
	_, err := test.StdinPipe()
	expect(t, err, nil)
	stdout, err := test.StdoutPipe()
	expect(t, err, nil)
	expect(t, test.Start(), nil)
	address, err := bufio.NewReader(stdout).ReadString('\n')
	expect(t, err, nil)
	socket := socketOf(strings.TrimSpace(address))
	defer os.RemoveAll(filepath.Dir(socket))
	conn, err := net.Dial("unix", socket)
	expect(t, err, nil)

	expect(t, test.Process.Kill(), nil)
	expectText(t, test.Wait(), "killed")
	// A live daemon ends a silent connection too, so only a refused one proves that it has exited.
	for deadline := time.Now().Add(30 * time.Second); err == nil; conn, err = net.Dial("unix", socket) {
		expect(t, conn.SetReadDeadline(deadline), nil)
		_, err := io.Copy(io.Discard, conn)
		conn.Close()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("the daemon is still running")
		}
	}
}

func TestLockerBehavesAsItsClient(t *testing.T) {
	server := holdfasttest.NewServer(t)
	locker, ctx := server.Client().Locker(), t.Context()
	all, err := locker.AcquireAll(ctx, []string{"a", "b"})
	expect(t, err, nil)
	if handle, err := locker.TryAcquire(ctx, "b"); handle != nil || !errors.Is(err, holdfast.ErrBusy) {
		t.Fatalf("got %v, %v, want no handle and ErrBusy", handle, err)
	}
	_, err = locker.Acquire(ctx, "a", holdfast.WithOwner(all.Owner()))
	expect(t, err, nil)
	expect(t, locker.WithLock(ctx, "c", nil), holdfast.ErrInvalidArgument)
	expect(t, locker.WithLock(ctx, "c", func(_ context.Context, lock holdfast.Handle) error { return server.Lose(lock.Key()) }), holdfast.ErrLost)

	permits := locker.Semaphore("s", 2)
	_, err = permits.Acquire(ctx)
	expect(t, err, nil)
	expect(t, permits.WithPermit(ctx, func(ctx context.Context, _ holdfast.Handle) error {
		_, err := permits.TryAcquire(ctx)
		return err
	}), holdfast.ErrBusy)

	term, err := locker.Campaign(ctx, "election", "me")
	expect(t, err, nil)
	for leader, err := range locker.Observe(ctx, "election") {
		if leader != (holdfast.Leader{Value: "me", Token: term.Token()}) {
			t.Fatalf("got %v, %v, want this term", leader, err)
		}
		break
	}
}

func BenchmarkStartAndFirstLock(b *testing.B) {
	for b.Loop() {
		server := holdfasttest.NewServer(b)
		if _, err := server.Hold("k"); err != nil {
			b.Fatal(err)
		}
		server.Close()
	}
}
