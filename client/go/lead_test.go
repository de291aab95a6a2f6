// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestLeadResignsAfterAPanic(t *testing.T) {
	client := connect(t)
	func() {
		defer func() { _ = recover() }()
		t.Error(client.Lead(t.Context(), t.Name(), "a", func(context.Context, *Leadership) error { panic("work") }))
	}()
	done := errors.New("done")
	expect(t, client.Lead(t.Context(), t.Name(), "b", func(context.Context, *Leadership) error { return done }), done)
}

func TestLeadInsideItsOwnTermIsAnError(t *testing.T) {
	client := connect(t)
	expect(t, client.Lead(t.Context(), t.Name(), "a", func(ctx context.Context, _ *Leadership) error {
		return client.Lead(ctx, t.Name(), "b", func(context.Context, *Leadership) error { return nil })
	}), ErrSelfWait)
}

func TestWorkThatWaitsForItsOwnElectionIsAnError(t *testing.T) {
	client := connect(t)
	expect(t, client.Lead(t.Context(), t.Name(), "a", func(ctx context.Context, _ *Leadership) error {
		_, err := client.Acquire(ctx, t.Name(), WithWait(5*time.Second))
		expect(t, err, ErrSelfWait)
		_, err = client.AcquireSessionless(ctx, t.Name(), WithWait(5*time.Second))
		expect(t, err, ErrSelfWait)
		_, err = client.TryAcquireSessionless(ctx, t.Name())
		expect(t, err, ErrBusy)
		return nil
	}), nil)
}

func TestLeadWarnsOfAnOutageAndEndsWithItsContext(t *testing.T) {
	log := make(logChannel)
	client, err := New(Config{Addresses: []string{"unix://" + t.TempDir() + "/none"}, Logger: log.logger()})
	expect(t, err, nil)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		if line := <-log; !strings.Contains(line, "campaign failed") || !strings.Contains(line, "start holdfastd") {
			t.Errorf("logged %q", line)
		}
	}()
	expect(t, client.Lead(ctx, "e", "a", func(context.Context, *Leadership) error { return nil }), context.Canceled)
}

func TestLeadRejectsAnOwner(t *testing.T) {
	work := func(context.Context, *Leadership) error { return nil }
	expect(t, connect(t).Lead(t.Context(), t.Name(), "a", work, WithOwner("an-owner-that-candidates-share")), ErrInvalidArgument)
}

func TestLeadRejectsAWait(t *testing.T) {
	work := func(context.Context, *Leadership) error { return nil }
	expect(t, connect(t).Lead(t.Context(), t.Name(), "a", work, WithWait(0)), ErrInvalidArgument)
}
