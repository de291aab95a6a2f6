// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"iter"
)

// Locker is a [Client] as an interface, for code whose tests replace the client with a fake.
// [Client.Locker] returns the real one. Later versions may add methods to Locker, [Handle] and
// [Permits], so a fake should embed the interface that it implements.
type Locker interface {
	Acquire(ctx context.Context, key string, options ...Option) (Handle, error)
	TryAcquire(ctx context.Context, key string, options ...Option) (Handle, error)
	AcquireAll(ctx context.Context, keys []string, options ...Option) (Handle, error)
	WithLock(ctx context.Context, key string, work func(context.Context, Handle) error, options ...Option) error
	Semaphore(key string, n uint32, options ...Option) Permits
	// Campaign returns the leader's lock. Release it to resign.
	Campaign(ctx context.Context, election, value string, options ...Option) (Handle, error)
	Observe(ctx context.Context, election string) iter.Seq2[Leader, error]
	Close() error
}

// Handle is a held lock as an interface. [*Lock] implements it and documents the methods.
// To reenter through a [Locker], acquire with [WithOwner].
type Handle interface {
	Key() string
	Token() int64
	Tokens() []int64
	Owner() string
	Context() context.Context
	Err() error
	Heartbeat(ctx context.Context) error
	Release() error
}

// Permits is a [Semaphore] as an interface.
type Permits interface {
	Acquire(ctx context.Context, options ...Option) (Handle, error)
	TryAcquire(ctx context.Context, options ...Option) (Handle, error)
	WithPermit(ctx context.Context, work func(context.Context, Handle) error, options ...Option) error
}

// Locker returns the client as a [Locker]. The client cannot implement that interface itself,
// because its methods return [*Lock].
func (c *Client) Locker() Locker { return locker{c} }

type locker struct{ *Client }

func (l locker) Acquire(ctx context.Context, key string, options ...Option) (Handle, error) {
	return asHandle(l.Client.Acquire(ctx, key, options...))
}

func (l locker) TryAcquire(ctx context.Context, key string, options ...Option) (Handle, error) {
	return asHandle(l.Client.TryAcquire(ctx, key, options...))
}

func (l locker) AcquireAll(ctx context.Context, keys []string, options ...Option) (Handle, error) {
	return asHandle(l.Client.AcquireAll(ctx, keys, options...))
}

func (l locker) WithLock(ctx context.Context, key string, work func(context.Context, Handle) error, options ...Option) error {
	return l.Client.WithLock(ctx, key, takingLock(work), options...)
}

func (l locker) Semaphore(key string, n uint32, options ...Option) Permits {
	return permits{l.Client.Semaphore(key, n, options...)}
}

func (l locker) Campaign(ctx context.Context, election, value string, options ...Option) (Handle, error) {
	leadership, err := l.Client.Campaign(ctx, election, value, options...)
	if err != nil {
		return nil, err
	}
	return leadership.Lock, nil
}

type permits struct{ semaphore *Semaphore }

func (p permits) Acquire(ctx context.Context, options ...Option) (Handle, error) {
	return asHandle(p.semaphore.Acquire(ctx, options...))
}

func (p permits) TryAcquire(ctx context.Context, options ...Option) (Handle, error) {
	return asHandle(p.semaphore.TryAcquire(ctx, options...))
}

func (p permits) WithPermit(ctx context.Context, work func(context.Context, Handle) error, options ...Option) error {
	return p.semaphore.WithPermit(ctx, takingLock(work), options...)
}

// asHandle keeps a nil *Lock from becoming a non-nil Handle.
func asHandle(lock *Lock, err error) (Handle, error) {
	if err != nil {
		return nil, err
	}
	return lock, nil
}

func takingLock(work func(context.Context, Handle) error) func(context.Context, *Lock) error {
	if work == nil {
		return nil // WithLock reports it
	}
	return func(ctx context.Context, lock *Lock) error { return work(ctx, lock) }
}
