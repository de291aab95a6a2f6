// SPDX-License-Identifier: Apache-2.0

// Package holdfastgocron runs each gocron job on only one of several schedulers.
//
// A [Locker] takes a lock for each run. An [Elector] lets one scheduler run all jobs.
package holdfastgocron

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"holdfast.example/holdfast"
)

// gocron cannot stop a job, so its lock should outlast the TTL in an outage. More than the default lease would not help.
const defaultGrace = 30 * time.Second

// Locker implements [gocron.Locker] with the job's name as the key. It is safe for concurrent use.
type Locker struct {
	client  *holdfast.Client
	options []holdfast.Option

	mu   sync.Mutex
	runs map[string]holdfast.Handle // by job name; nil while the lock is being acquired
}

var _ gocron.Locker = (*Locker)(nil)

// NewLocker returns a locker whose keys stay locked for minHold after a run begins. gocron unlocks as
// soon as a job returns, so without that a scheduler with a late clock would repeat a short run.
// Choose more than the clock skew between the schedulers, and less than the job's interval.
//
// The locks have no max hold and a reconnect grace of 30 s. The options override that.
func NewLocker(client *holdfast.Client, minHold time.Duration, options ...holdfast.Option) *Locker {
	defaults := []holdfast.Option{
		holdfast.WithWait(0), holdfast.WithMinHold(minHold), holdfast.WithMaxHold(0),
		holdfast.WithReconnectGrace(defaultGrace), holdfast.WithNote("gocron"),
	}
	return &Locker{client: client, options: slices.Concat(defaults, options), runs: map[string]holdfast.Handle{}}
}

// Lock returns [holdfast.ErrBusy] if the job is running, here or elsewhere, or began within the minimum
// hold. The key stays locked until Unlock, even if ctx ends or the client is closed meanwhile.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	if !l.reserve(job) {
		return nil, fmt.Errorf("%w: job %q is still running in this process", holdfast.ErrBusy, job)
	}
	locked, unlocked, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	// WithLock tells the client that work is running, which a plain handle does not.
	go func() {
		err := l.client.WithLock(ctx, job, func(_ context.Context, lock *holdfast.Lock) error {
			l.mu.Lock()
			l.runs[job] = lock
			l.mu.Unlock()
			close(locked)
			<-unlocked
			return nil
		}, l.options...)
		l.mu.Lock()
		delete(l.runs, job)
		l.mu.Unlock()
		result <- err
	}()
	select {
	case <-locked:
		return unlocker(sync.OnceValue(func() error { close(unlocked); return <-result })), nil
	case err := <-result:
		return nil, err
	}
}

// Held returns the lock of the job's current run, or nil if it is not running in this process. A job
// calls it for its fencing token, and for a context that ends if the lock is lost.
func (l *Locker) Held(job string) holdfast.Handle {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs[job]
}

// reserve admits one run of a job, so that a run that has lost its lock never gets the next one's from Held.
func (l *Locker) reserve(job string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, running := l.runs[job]
	if !running {
		l.runs[job] = nil
	}
	return !running
}

type unlocker func() error

// Unlock ignores its context, which older versions of gocron cancel at shutdown before they unlock.
func (u unlocker) Unlock(context.Context) error { return u() }
