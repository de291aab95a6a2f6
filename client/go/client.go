// SPDX-License-Identifier: Apache-2.0

// Package holdfast is the Go client of the Holdfast distributed lock service.
//
//	lock, err := client.Acquire(ctx, "order:1001")
//	if err != nil {
//		return err
//	}
//	defer lock.Release()
//	return submit(lock.Context(), lock.Token())
//
// The daemon renews a lock while the process lives, up to its max hold of 3 minutes by default.
package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"
)

// Client acquires locks over one shared session, which it replaces if it ends.
// It is safe for concurrent use. Create one for the whole process.
type Client struct {
	config Config
	dialer *dialer
	log    *warnings
	ctx    context.Context // ends on Close
	cancel context.CancelFunc

	unary       *unaryCalls
	releases    *backgroundReleases
	leading     sync.Map       // by election, a channel that is closed when the running work of Lead ends
	sessionless sync.WaitGroup // acquires, and the undoing of abandoned ones

	mu       sync.Mutex
	lanes    map[laneKey]*lane
	sessions map[*session]chan struct{} // all that run; the channel is closed with the connection
}

// laneKey says what a broken connection does to a lock.
type laneKey struct {
	grace               time.Duration
	releaseOnDisconnect bool
}

// lane serves the acquires that have the same laneKey.
type lane struct {
	config    Config
	admission *admission
	session   *session // takes new acquires; guarded by the client's mutex
}

func (c *Client) lane(r *request) *lane {
	grace := max(r.grace, c.config.ReconnectGrace)
	key := laneKey{grace, grace == 0 && (r.releaseOnDisconnect || c.config.ReleaseOnDisconnect)}
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.lanes[key]
	if l == nil {
		l = &lane{config: c.config}
		l.config.ReconnectGrace, l.config.ReleaseOnDisconnect = grace, key.releaseOnDisconnect
		if grace > 0 {
			l.config.TTL = c.config.finiteTTL()
		}
		l.admission = newAdmission(inFlightLimit(l.config) - maxBatch)
		c.lanes[key] = l
	}
	return l
}

// New validates the configuration. The client connects on first use.
func New(config Config) (*Client, error) { return newClient(config, os.Getenv) }

func newClient(config Config, getenv func(string) string) (*Client, error) {
	config, err := config.resolve(getenv)
	if err != nil {
		return nil, err
	}
	d, err := newDialer(config)
	if err != nil {
		return nil, err
	}
	c := &Client{
		config: config, dialer: d, log: newWarnings(config.Logger),
		unary: &unaryCalls{dialer: d}, releases: &backgroundReleases{byKey: map[string][]pendingRelease{}},
		lanes: map[laneKey]*lane{}, sessions: map[*session]chan struct{}{},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Logger returns [Config.Logger] or its default, for integrations that have no caller to report to.
func (c *Client) Logger() *slog.Logger { return c.config.Logger }

// Close fails waiting and later calls, and reports every lock as lost. It releases the locks, except
// those of running [Client.WithLock] calls: each stays locked until its function returns, which Close
// does not wait for. If the connection is broken, Close waits for a daemon for up to the connect timeout.
// It then waits for background releases, and leaves sessionless locks held.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel()
	sessions := maps.Clone(c.sessions)
	var releases []*call
	for s := range sessions {
		if calls, lingers := s.close(); lingers {
			releases = append(releases, calls...)
			delete(sessions, s)
		}
	}
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ConnectTimeout)
	defer cancel()
	_ = awaitAll(ctx, releases) // they continue in the background
	for _, disconnected := range sessions {
		<-disconnected
	}
	c.releases.flush() // also of the sessions that linger
	c.sessionless.Wait()
	c.unary.close()
	return nil
}

// untilClosed returns a context that also ends with the client, with [ErrClosed] as its cause.
// If ctx ends, the cause is its error, as in Acquire.
func (c *Client) untilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	joined, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	byCaller, byClose := func() { cancel(ctx.Err()) }, func() { cancel(ErrClosed) }
	// AfterFunc would notice an earlier end only after the call has begun.
	if ctx.Err() != nil {
		byCaller()
	} else if c.ctx.Err() != nil {
		byClose()
	}
	stopCaller, stopClose := context.AfterFunc(ctx, byCaller), context.AfterFunc(c.ctx, byClose)
	return joined, func() {
		stopCaller()
		stopClose()
		cancel(nil)
	}
}

// Acquire waits for the lock until ctx ends or the time given by [WithWait] passes. After an error
// nothing stays held. Once it has returned, ctx has no effect on the lock.
//
// If the deadline of ctx passes during an outage that the client has noticed, the error also matches
// [ErrUnavailable].
func (c *Client) Acquire(ctx context.Context, key string, options ...Option) (*Lock, error) {
	return c.AcquireAll(ctx, []string{key}, options...)
}

// TryAcquire returns [ErrBusy] instead of waiting for another holder.
func (c *Client) TryAcquire(ctx context.Context, key string, options ...Option) (*Lock, error) {
	return c.Acquire(ctx, key, append(slices.Clip(options), WithWait(0))...)
}

// AcquireAll acquires 1 to 16 keys, all or none, without deadlock in any order.
// The lock is lost if any of its keys is.
func (c *Client) AcquireAll(ctx context.Context, keys []string, options ...Option) (*Lock, error) {
	return c.acquire(ctx, keys, options)
}

// WithLock runs work under the lock and releases it, even after a panic. The context of work ends
// with ctx or with the lock. If the lock was lost, the result matches [ErrLost]. An outage at the release
// is no error, so [ErrUnavailable] means that work did not run, unless work returns it.
func (c *Client) WithLock(ctx context.Context, key string, work func(context.Context, *Lock) error, options ...Option) (err error) {
	if work == nil {
		return fmt.Errorf("%w: the function to run under the lock is nil", ErrInvalidArgument)
	}
	lock, err := c.acquire(ctx, []string{key}, append(slices.Clip(options), func(r *request) { r.scoped = true }))
	if err != nil {
		return err
	}
	defer func() {
		if failure := lock.Release(); failure != nil && !errors.Is(err, failure) {
			err = errors.Join(failure, err)
		}
	}()
	return work(lock.Context(), lock)
}

func (c *Client) acquire(ctx context.Context, keys []string, options []Option) (*Lock, error) {
	r, err := newRequest(ctx, c.config.Namespace, keys, c.config.withDefaults(options))
	if err != nil {
		return nil, err
	}
	if c.ctx.Err() != nil {
		return nil, cmp.Or(ctx.Err(), ErrClosed)
	}
	if err := resolveNesting(ctx, c, r); err != nil {
		return nil, err
	}
	r.lane = c.lane(r)
	start := time.Now()
	if r.wait == 0 {
		return c.retry(ctx, r, 0, start)
	}
	ticket := r.lane.admission.join(r.keys)
	defer ticket.leave()
	if !ticket.tryAdmit() {
		if r.owner != "" || r.reader != nil {
			// An owner that holds the key, perhaps in another process, must not queue behind its waiters.
			if lock, err := c.retry(ctx, r, 0, start); !errors.Is(err, ErrBusy) {
				return lock, err
			}
		}
		// If the wait ends here, the request is sent as a try-acquire.
		queued, cancel := context.WithDeadline(ctx, start.Add(r.wait))
		defer cancel()
		defer context.AfterFunc(c.ctx, cancel)()
		ticket.admit(queued.Done())
	}
	return c.retry(ctx, r, r.wait, start)
}

// retry sends the request until it has a result. Its wait and the connect timeout count from start.
func (c *Client) retry(ctx context.Context, r *request, total time.Duration, start time.Time) (*Lock, error) {
	var outage error
	var earlier attempt
	var unknown doubt
	for attempt := 0; ctx.Err() == nil; attempt++ {
		wait := max(total-time.Since(start), 0)
		pending := &call{kind: acquireCall, request: r, wait: min(wait, maxWait), earlier: earlier, doubt: unknown}
		pending.outageLimit = max(r.wait, c.config.ConnectTimeout) - time.Since(start)
		s, releases, err := c.startAcquire(pending)
		if err != nil {
			return nil, err
		}
		if s == nil {
			open, cancel := c.untilClosed(ctx)
			settle(open, releases)
			cancel()
			continue
		}
		lock, err := s.finishAcquire(ctx, c, pending)
		earlier, unknown = pending.inDoubt, pending.doubt
		switch {
		case err == nil:
			return lock, nil
		case ctx.Err() != nil:
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				outage = s.outage(outage)
			}
		case errors.Is(err, errOwnerHoldsKey):
			r.lender = nil
		case wait > maxWait && errors.Is(err, ErrBusy) && !errors.Is(err, ErrDeadlock):
			backoff(ctx, 0, forever)
		case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrLost):
			outage = c.dialer.explain(err)
			remaining := c.dialer.retryPeriod(r.wait) - time.Since(start)
			if remaining <= 0 || r.callerRetries {
				return nil, outage
			}
			backoff(ctx, attempt, remaining)
		default:
			return nil, err
		}
	}
	if outage != nil {
		return nil, fmt.Errorf("%w, after: %w", ctx.Err(), outage)
	}
	return nil, ctx.Err()
}

// startAcquire gives the call to a session and returns that, or else the background releases that
// the call must wait for because a stream would not order it after them.
func (c *Client) startAcquire(pending *call) (*session, []*call, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, nil, ErrClosed
	}
	r, l := pending.request, pending.request.lane
	if r.owner != "" || r.reader != nil {
		for s := range c.sessions { // a retired session still has its locks
			if entered, err := s.reenter(pending); entered || err != nil {
				return s, nil, err
			}
		}
	}
	ordered := l.session
	if r.owner != "" || r.reader != nil || r.lender != nil {
		ordered = nil // its owner may be that of a hold which is being released
	}
	if releases := c.releases.on(r.keys, ordered); releases != nil {
		return nil, releases, nil
	}
	if l.session != nil && l.session.startAcquire(pending) {
		return l.session, nil, nil
	}
	if releases := c.releases.on(r.keys, nil); releases != nil {
		return nil, releases, nil
	}
	s, disconnected := newSession(l.config, c.log), make(chan struct{})
	l.session, c.sessions[s] = s, disconnected
	s.startAcquire(pending)
	go func() {
		defer close(disconnected)
		newTransport(s, c.dialer).run()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.sessions, s)
	}()
	return s, nil, nil
}
