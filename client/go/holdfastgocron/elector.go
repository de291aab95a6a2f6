// SPDX-License-Identifier: Apache-2.0

package holdfastgocron

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"holdfast.example/holdfast"
)

const (
	maxFirstWait = 5 * time.Second
	pollInterval = 20 * time.Millisecond
)

// ErrNotLeader is the result of [Elector.IsLeader] while another scheduler leads, or none does.
var ErrNotLeader = errors.New("holdfastgocron: this scheduler is not the leader")

// Elector implements [gocron.Elector] with a leader loop. It is safe for concurrent use.
//
// gocron asks only before a run. A run that outlasts its term can overlap with one on the next leader,
// unless it stops with the context of [Elector.Held] or passes on its fencing token.
type Elector struct {
	term    atomic.Pointer[holdfast.Leadership]
	decided context.Context // ends when the first campaign has a result
	stop    context.CancelFunc
	running sync.WaitGroup
	failure atomic.Pointer[error]
}

var _ gocron.Elector = (*Elector)(nil)

// NewElector campaigns in the background until Close, and publishes value, which should identify
// this process. The leadership has a reconnect grace of 30 s, unless the options override that.
func NewElector(client *holdfast.Client, election, value string, options ...holdfast.Option) *Elector {
	ctx, stop := context.WithCancel(context.Background())
	decided, decide := context.WithTimeout(ctx, maxFirstWait)
	e := &Elector{decided: decided, stop: stop}
	options = slices.Concat([]holdfast.Option{holdfast.WithReconnectGrace(defaultGrace)}, options)
	e.running.Go(func() {
		defer decide()
		err := client.Lead(ctx, election, value, func(term context.Context, leadership *holdfast.Leadership) error {
			e.term.Store(leadership)
			defer e.term.Store(nil)
			decide()
			<-term.Done()
			if errors.Is(leadership.Err(), holdfast.ErrClosed) {
				<-ctx.Done() // jobs may run until the scheduler has been shut down
			}
			return nil
		}, options...)
		if !errors.Is(err, context.Canceled) && !errors.Is(err, holdfast.ErrClosed) {
			e.failure.Store(&err)
		}
		if ctx.Err() == nil { // gocron discards the errors of IsLeader
			client.Logger().Error("holdfastgocron: the campaign has ended, so this scheduler runs no more jobs", "election", election, "error", err)
		}
	})
	e.running.Go(func() {
		defer decide()
		awaitOtherLeader(decided, client, election, value)
	})
	return e
}

func awaitOtherLeader(ctx context.Context, client *holdfast.Client, election, value string) {
	for ctx.Err() == nil {
		if state, err := client.Inspect(ctx, election); err == nil && len(state.Holders) > 0 && state.Holders[0].Note != value {
			return
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
	}
}

// IsLeader returns nil while this process leads, else [ErrNotLeader] or the error that ended the
// campaign. So that the first jobs are not skipped everywhere, it waits until the election has had a
// leader, for up to 5 s after [NewElector]. It does no I/O.
func (e *Elector) IsLeader(ctx context.Context) error {
	select {
	case <-e.decided.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	if failure := e.failure.Load(); failure != nil {
		return *failure
	}
	if e.Held() == nil {
		return ErrNotLeader
	}
	return nil
}

// Held returns the leadership, or nil if this process does not lead. A job calls it for its fencing
// token, and for a context that ends with the term.
func (e *Elector) Held() holdfast.Handle {
	if term := e.term.Load(); term != nil && term.Err() == nil {
		return term.Lock
	}
	return nil
}

// Close resigns, and returns the error that ended the campaign early, if any. Call it after the
// scheduler's Shutdown. Until then the election stays locked, even if the client is closed.
func (e *Elector) Close() error {
	e.stop()
	e.running.Wait()
	if failure := e.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}
