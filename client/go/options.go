// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	maxKeys    = 16
	maxPermits = 1000
	minPeriod  = 100 * time.Millisecond // of a lease or a progress heartbeat
	maxMinHold = 24 * time.Hour
	maxWait    = 24 * time.Hour // of one request
	forever    = 100 * 365 * 24 * time.Hour
)

// An Option changes how a lock is acquired.
type Option func(*request)

// WithWait fails with [ErrBusy] after d. By default an acquire waits until its context ends.
func WithWait(d time.Duration) Option { return func(r *request) { r.wait = min(d, forever) } }

// WithShared takes the read side of a read-write lock. A plain acquire takes the write side.
func WithShared() Option { return func(r *request) { r.mode, r.limit = pb.Mode_MODE_SHARED, 0 } }

// WithPermits takes one of a semaphore's n permits. All users of the key must give the same n.
// Reentering such a permit takes no further one. Prefer [Client.Semaphore], which counts every acquire.
func WithPermits(n uint32) Option {
	return func(r *request) { r.mode, r.limit = pb.Mode_MODE_PERMIT, n }
}

// WithFIFO waits in order of arrival across daemons.
func WithFIFO() Option { return func(r *request) { r.ordering = pb.Ordering_ORDERING_FIFO } }

// WithLease sets how long the lock outlives a dead daemon. The default is 30 s.
func WithLease(d time.Duration) Option { return func(r *request) { r.lease = durationpb.New(d) } }

// WithMaxHold sets when the lock is lost despite renewals. The default is 3 minutes; 0 means never.
func WithMaxHold(d time.Duration) Option { return func(r *request) { r.maxHold = durationpb.New(d) } }

// WithMinHold keeps the key locked for d after the grant, even if it is released sooner.
func WithMinHold(d time.Duration) Option { return func(r *request) { r.minHold = durationpb.New(d) } }

// WithHeartbeat loses the lock unless [Lock.Heartbeat] is called at least every d.
func WithHeartbeat(d time.Duration) Option { return func(r *request) { r.feed = durationpb.New(d) } }

// WithReconnectGrace gives this lock a longer reconnect grace than that of the client's [Config].
// If both are 0, the lock ends with its connection, as with [Config.ReleaseOnDisconnect]. A grace
// overrides that field, and replaces [NoTTL] with the default TTL. Each value uses one more session.
func WithReconnectGrace(d time.Duration) Option {
	return func(r *request) { r.grace, r.releaseOnDisconnect = d, d == 0 }
}

// WithOwner acts as the [Lock.Owner] of another lock, possibly from another process.
func WithOwner(owner string) Option { return func(r *request) { r.owner = owner } }

// WithNote describes the holder to operators and to other clients.
func WithNote(note string) Option { return func(r *request) { r.note = note } }

type request struct {
	keys                                []string
	namespace, owner, note, traceparent string
	mode                                pb.Mode
	limit                               uint32
	ordering                            pb.Ordering
	wait, grace                         time.Duration
	releaseOnDisconnect                 bool
	lease, maxHold, minHold, feed       *durationpb.Duration

	scoped, semaphore, election bool // which call made the request
	callerRetries               bool // an outage is an error at once

	lane *lane

	// Enclosing locks, from the context.
	reader *Lock // a read lock on the same key, to reenter
	lender *Lock // a lock on other keys, whose owner to borrow
}

func newRequest(ctx context.Context, namespace string, keys []string, options []Option) (*request, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	r := &request{namespace: namespace, keys: slices.Clone(keys), mode: pb.Mode_MODE_EXCLUSIVE, wait: forever}
	for _, option := range options {
		if option == nil {
			return nil, fmt.Errorf("%w: an option is nil", ErrInvalidArgument)
		}
		option(r)
	}
	if r.election && r.mode != pb.Mode_MODE_EXCLUSIVE {
		return nil, fmt.Errorf("%w: an election has one leader, so it takes neither WithShared nor WithPermits", ErrInvalidArgument)
	}
	if r.semaphore {
		if r.owner != "" || r.mode != pb.Mode_MODE_EXCLUSIVE {
			return nil, fmt.Errorf("%w: WithOwner, WithShared and WithPermits do not apply to a Semaphore", ErrInvalidArgument)
		}
		r.mode = pb.Mode_MODE_PERMIT
	}
	if span := trace.SpanContextFromContext(ctx); span.IsValid() {
		r.traceparent = fmt.Sprintf("00-%s-%s-%s", span.TraceID(), span.SpanID(), span.TraceFlags())
	}
	return r, cmp.Or(checkKeys(keys), r.checkRanges(), checkSessionTime("WithReconnectGrace", r.grace),
		checkText("owner", r.owner, 256), checkText("note", r.note, 1024))
}

// checkRanges does not leave these to the daemon, which never sees a local reentry.
func (r *request) checkRanges() error {
	var problem string
	switch feed, minHold := r.feed.AsDuration(), r.minHold.AsDuration(); {
	case r.wait < 0:
		problem = "wait must not be negative"
	case r.mode == pb.Mode_MODE_PERMIT && (r.limit == 0 || r.limit > maxPermits):
		problem = fmt.Sprintf("a semaphore needs 1 to %d permits, not %d", maxPermits, r.limit)
	case r.lease != nil && r.lease.AsDuration() < minPeriod:
		problem = fmt.Sprintf("WithLease needs at least %v, not %v", minPeriod, r.lease.AsDuration())
	case feed != 0 && feed < minPeriod:
		problem = fmt.Sprintf("WithHeartbeat needs at least %v, not %v", minPeriod, feed)
	case r.maxHold.AsDuration() < 0:
		problem = "WithMaxHold must not be negative"
	case minHold < 0 || minHold > maxMinHold:
		problem = fmt.Sprintf("WithMinHold needs 0 to %v, not %v", maxMinHold, minHold)
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrInvalidArgument, problem)
}

func checkContext(ctx context.Context) error {
	if ctx == nil {
		return fmt.Errorf("%w: the context is nil", ErrInvalidArgument)
	}
	return nil
}

func checkKeys(keys []string) error {
	if len(keys) == 0 || len(keys) > maxKeys {
		return fmt.Errorf("%w: a lock needs 1 to %d keys", ErrInvalidArgument, maxKeys)
	}
	for i, key := range keys {
		if err := checkKey(key); err != nil {
			return err
		}
		if slices.Contains(keys[:i], key) {
			return fmt.Errorf("%w: key %q is given twice", ErrInvalidArgument, key)
		}
	}
	return nil
}

func checkKey(key string) error {
	if key == "" || strings.ContainsFunc(key, func(r rune) bool { return r < ' ' }) {
		return fmt.Errorf("%w: a key must not be empty or contain control characters", ErrInvalidArgument)
	}
	return checkText("key", key, 512)
}

// checkText rejects what would break the shared stream. The daemon validates the rest.
func checkText(field, text string, limit int) error {
	if len(text) > limit || !utf8.ValidString(text) {
		return fmt.Errorf("%w: %s must be at most %d bytes of UTF-8", ErrInvalidArgument, field, limit)
	}
	return nil
}

func (r *request) command(id, owner string, wait time.Duration, waited *durationpb.Duration) *pb.SessionCommand {
	if len(r.keys) == 1 {
		return &pb.SessionCommand{Command: &pb.SessionCommand_Acquire{Acquire: &pb.AcquireRequest{
			Namespace: r.namespace, Key: r.keys[0], Mode: r.mode, Limit: r.limit, Owner: owner,
			Lease: r.lease, MaxHold: r.maxHold, MinHold: r.minHold, Feed: r.feed, Ordering: r.ordering,
			Note: r.note, Traceparent: r.traceparent, CommandId: id, Wait: durationpb.New(wait), WaitedBefore: waited,
		}}}
	}
	all := &pb.AcquireAllRequest{
		Namespace: r.namespace, Owner: owner,
		Lease: r.lease, MaxHold: r.maxHold, MinHold: r.minHold, Feed: r.feed, Ordering: r.ordering,
		Note: r.note, Traceparent: r.traceparent, CommandId: id, Wait: durationpb.New(wait),
	}
	for _, key := range r.keys {
		all.Keys = append(all.Keys, &pb.KeyAndMode{Key: key, Mode: r.mode, Limit: r.limit})
	}
	return &pb.SessionCommand{Command: &pb.SessionCommand_AcquireAll{AcquireAll: all}}
}

func (r *request) grants(reply *pb.SessionReply) ([]*pb.Grant, error) {
	if one := reply.GetAcquire(); one.GetGrant() != nil {
		return []*pb.Grant{one.GetGrant()}, nil
	} else if one != nil {
		return nil, busyError(r.keys[0], one.GetReason(), one.GetHolders())
	}
	all := reply.GetAcquireAll()
	if len(all.GetGrants()) == 0 {
		return nil, busyError(all.GetBusyKey(), all.GetReason(), all.GetHolders())
	}
	return all.GetGrants(), nil
}
