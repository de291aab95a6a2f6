// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
)

func connect(t *testing.T) *Client {
	if os.Getenv("HOLDFAST_ADDRESS") == "" {
		t.Skip("needs a daemon in HOLDFAST_ADDRESS")
	}
	client, err := New(Config{ConnectTimeout: time.Minute})
	expect(t, err, nil)
	t.Cleanup(func() { client.Close() })
	return client
}

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func TestLockOutlivesTheContextOfItsAcquire(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lock, err := connect(t).Acquire(ctx, t.Name())
	expect(t, err, nil)
	cancel()
	expect(t, lock.Context().Err(), nil)
	expect(t, lock.Release(), nil)
	expect(t, context.Cause(lock.Context()), ErrReleased)
	_, err = lock.Reenter()
	expect(t, err, ErrReleased)
}

func TestLossOfTheOuterLockCancelsNestedWork(t *testing.T) {
	client := connect(t)
	err := client.WithLock(t.Context(), t.Name(), func(ctx context.Context, _ *Lock) error {
		return client.WithLock(ctx, t.Name()+"/inner", func(ctx context.Context, _ *Lock) error {
			<-ctx.Done()
			expect(t, context.Cause(ctx), ErrLost)
			return nil
		})
	}, WithMaxHold(time.Second))
	if lost, ok := errors.AsType[*LostError](err); !ok || lost.Reason != LossMaxHold {
		t.Fatalf("got %v, want a loss by max hold", err)
	}
}

func TestWithLockReleasesAfterAPanic(t *testing.T) {
	client := connect(t)
	defer func() {
		if recover() == nil {
			t.Error("the panic was swallowed")
		}
		_, err := client.TryAcquire(t.Context(), t.Name())
		expect(t, err, nil)
	}()
	_ = client.WithLock(t.Context(), t.Name(), func(context.Context, *Lock) error { panic("work") })
}

func TestNestedReadReentersAndNestedWriteFails(t *testing.T) {
	client := connect(t)
	outer, err := client.Acquire(t.Context(), t.Name(), WithShared())
	expect(t, err, nil)
	inner, err := client.Acquire(outer.Context(), t.Name(), WithShared())
	expect(t, err, nil)
	if inner.Owner() != outer.Owner() {
		t.Error("the inner reader could queue behind a writer")
	}
	_, err = client.Acquire(inner.Context(), t.Name())
	expect(t, err, ErrSelfWait)
}

func TestBadInputLeavesOtherLocksHeld(t *testing.T) {
	client := connect(t)
	lock, err := client.Acquire(t.Context(), t.Name())
	expect(t, err, nil)
	for _, key := range []string{"\xff", strings.Repeat("k", 32<<20), "", "a\n"} {
		_, err = client.Acquire(t.Context(), key)
		expect(t, err, ErrInvalidArgument)
	}
	expect(t, lock.Release(), nil)
}

func TestContentionWithCancellationExcludesAndLeavesNothing(t *testing.T) {
	client := connect(t)
	var inside atomic.Int32
	var workers sync.WaitGroup
	for range 16 {
		workers.Go(func() {
			for i := range 50 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i*i)*20*time.Microsecond)
				err := client.WithLock(ctx, t.Name(), func(context.Context, *Lock) error {
					defer inside.Add(-1)
					if inside.Add(1) > 1 {
						return errors.New("two holders")
					}
					time.Sleep(50 * time.Microsecond)
					return nil
				})
				cancel()
				if err != nil && !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			}
		})
	}
	workers.Wait()
	lock, err := client.Acquire(t.Context(), t.Name(), WithWait(20*time.Second))
	expect(t, err, nil)
	expect(t, lock.Release(), nil)
	s := lock.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.holds.byID) != 0 || !s.calls.empty() || len(s.holds.byOwner) != 0 {
		t.Errorf("%d holds and %d calls remain", len(s.holds.byID), len(s.calls.all()))
	}
}

func TestCloseEndsLocksAndObservers(t *testing.T) {
	client := connect(t)
	leader, err := client.Campaign(t.Context(), t.Name(), "me")
	expect(t, err, nil)
	for _, err = range client.Observe(t.Context(), t.Name()) {
		client.Close()
	}
	expect(t, err, ErrClosed)
	expect(t, leader.Resign(), ErrLost)
	_, err = client.Acquire(t.Context(), t.Name())
	expect(t, err, ErrClosed)
}

func TestTraceparentComesFromTheContext(t *testing.T) {
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
	r, err := newRequest(trace.ContextWithSpanContext(t.Context(), span), "", []string{"k"}, nil)
	expect(t, err, nil)
	if got := r.command("", "", 0, nil).GetAcquire().GetTraceparent(); got != "00-01000000000000000000000000000000-0200000000000000-01" {
		t.Errorf("got %q", got)
	}
}
