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
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Client acquires locks over one shared session, which it replaces if it ends.
// It is safe for concurrent use. Create one for the whole process.
type Client struct {
	config     Config
	dialer     *dialer
	ctx        context.Context // ends on Close
	cancel     context.CancelFunc
	transports sync.WaitGroup

	mu      sync.Mutex
	session *session
}

// New validates the configuration. The client connects on first use.
func New(config Config) (*Client, error) {
	config, err := config.resolve()
	if err != nil {
		return nil, err
	}
	d, err := newDialer(config)
	if err != nil {
		return nil, err
	}
	c := &Client{config: config, dialer: d}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Close releases all locks, which their handles report as lost, and fails waiting calls.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.transports.Wait()
	return nil
}

// Acquire waits for the lock until ctx ends or the time given by [WithWait] passes. After an error
// nothing stays held. Once it has returned, ctx has no effect on the lock.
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
	return c.acquire(ctx, context.WithoutCancel(ctx), keys, options)
}

// WithLock runs work under the lock and releases it, even after a panic. The context of work ends
// with ctx or with the lock. If the lock was lost, the result matches [ErrLost].
func (c *Client) WithLock(ctx context.Context, key string, work func(context.Context, *Lock) error, options ...Option) (err error) {
	lock, err := c.acquire(ctx, ctx, []string{key}, options)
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

func (c *Client) acquire(ctx, parent context.Context, keys []string, options []Option) (*Lock, error) {
	r, err := newRequest(ctx, c.config.Namespace, keys, options)
	if err != nil {
		return nil, err
	}
	if err := resolveNesting(ctx, c, r); err != nil {
		return nil, err
	}
	var outage error
	for attempt, start := 0, time.Now(); ctx.Err() == nil; attempt++ {
		wait := max(r.wait-time.Since(start), 0)
		s, pending, err := c.startAcquire(r, min(wait, maxWait))
		if err != nil {
			return nil, err
		}
		lock, err := s.finishAcquire(ctx, parent, c, pending)
		switch {
		case err == nil:
			return lock, nil
		case ctx.Err() != nil:
		case wait > maxWait && errors.Is(err, ErrBusy) && !errors.Is(err, ErrDeadlock):
			backoff(ctx, 0, forever)
		case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrLost) && r.owner == "":
			remaining := c.retryPeriod(r.wait) - time.Since(start)
			if remaining <= 0 {
				return nil, err
			}
			outage = err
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

// retryPeriod is short for a client that has never connected, whose address is probably wrong.
func (c *Client) retryPeriod(wait time.Duration) time.Duration {
	if c.dialer.connected.Load() {
		return max(wait, c.config.ConnectTimeout)
	}
	return c.config.ConnectTimeout
}

func (c *Client) startAcquire(r *request, wait time.Duration) (*session, *call, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, nil, ErrClosed
	}
	if c.session != nil {
		if pending, err := c.session.startAcquire(r, wait); pending != nil || err != nil {
			return c.session, pending, err
		}
	}
	s := newSession(c.config)
	c.session = s
	pending, err := s.startAcquire(r, wait)
	c.transports.Go(func() {
		stop := context.AfterFunc(c.ctx, func() { s.end(ErrClosed) })
		defer stop()
		(&transport{session: s, dialer: c.dialer}).run()
	})
	return s, pending, err
}
