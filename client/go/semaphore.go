// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"slices"
)

// Semaphore admits a limited number of holders to a key. Each acquire takes one permit, even under
// the context of another, and a permit cannot be reentered. It is safe for concurrent use.
type Semaphore struct {
	client  *Client
	key     string
	permits uint32
	options []Option
}

// Semaphore returns the semaphore with n permits, 1 to 1,000. All users of the key must give the same n.
// The options are defaults for each acquire. [WithOwner], [WithShared] and [WithPermits] are errors.
func (c *Client) Semaphore(key string, n uint32, options ...Option) *Semaphore {
	return &Semaphore{client: c, key: key, permits: n, options: slices.Clone(options)}
}

// Acquire waits for a permit, like [Client.Acquire].
func (s *Semaphore) Acquire(ctx context.Context, options ...Option) (*Lock, error) {
	return s.client.Acquire(ctx, s.key, s.with(options)...)
}

// TryAcquire returns [ErrBusy] if no permit is free.
func (s *Semaphore) TryAcquire(ctx context.Context, options ...Option) (*Lock, error) {
	return s.client.TryAcquire(ctx, s.key, s.with(options)...)
}

// WithPermit runs work under a permit, like [Client.WithLock].
func (s *Semaphore) WithPermit(ctx context.Context, work func(context.Context, *Lock) error, options ...Option) error {
	return s.client.WithLock(ctx, s.key, work, s.with(options)...)
}

func (s *Semaphore) with(options []Option) []Option {
	return slices.Concat(s.options, options, []Option{func(r *request) { r.semaphore, r.limit = true, s.permits }})
}
