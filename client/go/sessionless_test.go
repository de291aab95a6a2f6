// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestASessionlessLockRejectsOptionsThatNeedASession(t *testing.T) {
	client := connect(t)
	for _, option := range []Option{
		WithOwner("0123456789abcdef"), WithMinHold(time.Second), WithHeartbeat(time.Second), WithReconnectGrace(time.Minute),
	} {
		_, err := client.AcquireSessionless(t.Context(), t.Name(), option)
		expect(t, err, ErrInvalidArgument)
	}
}

func TestASessionlessReleaseCanBeRepeatedAfterItsContextEnded(t *testing.T) {
	client := connect(t)
	lock, err := client.TryAcquireSessionless(t.Context(), t.Name())
	expect(t, err, nil)
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	expect(t, lock.Release(expired), context.DeadlineExceeded)
	expect(t, lock.Err(), ErrReleased)
	state, err := client.Inspect(t.Context(), t.Name())
	expect(t, err, nil)
	if h := state.Holders[0]; h.Token != lock.Token() || h.Mode != ModeExclusive || h.Client.Name != client.config.Name || h.ExpiresIn <= 0 {
		t.Errorf("the holder is %+v", h)
	}
	expect(t, lock.Release(t.Context()), nil)
	_, err = client.TryAcquire(t.Context(), t.Name())
	expect(t, err, nil)
}

func TestARenewalAfterTheMaxHoldNamesIt(t *testing.T) {
	client := connect(t)
	lock, err := client.AcquireSessionless(t.Context(), t.Name(), WithMaxHold(2*time.Second))
	expect(t, err, nil)
	mustAcquire(t, t.Context(), client, t.Name())
	err = lock.Renew(t.Context(), 0)
	expect(t, err, ErrLost)
	if !strings.Contains(err.Error(), "max hold") {
		t.Errorf("the error is %q", err)
	}
}

func TestASessionlessLockWarnsOfTheDefaultMaxHold(t *testing.T) {
	client, log := connect(t), make(logChannel, 1)
	client.log.logger = log.logger()
	expectWarning := func(text string) {
		eventually(t, "the warning is logged", func() bool { return len(log) == 1 })
		if line := <-log; !strings.Contains(line, text) || !strings.Contains(line, t.Name()) {
			t.Errorf("logged %q", line)
		}
	}
	lock, err := client.AcquireSessionless(t.Context(), t.Name(), WithLease(4*time.Minute))
	expect(t, err, nil)
	expectWarning("the lease exceeds")
	lock.warnAt -= 3 * time.Minute * 4 / 5
	expect(t, lock.Renew(t.Context(), 0), nil)
	expectWarning("four fifths")
	expect(t, lock.Release(t.Context()), nil)
}
