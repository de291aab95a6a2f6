// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	maxKeys = 16
	maxWait = 24 * time.Hour // of one request
	forever = 100 * 365 * 24 * time.Hour
)

// An Option changes how a lock is acquired.
type Option func(*request)

// WithWait fails with [ErrBusy] after d. By default an acquire waits until its context ends.
func WithWait(d time.Duration) Option { return func(r *request) { r.wait = min(d, forever) } }

// WithShared takes the read side of a read-write lock. A plain acquire takes the write side.
func WithShared() Option { return func(r *request) { r.mode, r.limit = pb.Mode_MODE_SHARED, 0 } }

// WithPermits takes one of a semaphore's n permits. All users of the key must give the same n.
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
	wait                                time.Duration
	lease, maxHold, minHold, feed       *durationpb.Duration
}

func newRequest(ctx context.Context, namespace string, keys []string, options []Option) (*request, error) {
	r := &request{namespace: namespace, keys: slices.Clone(keys), mode: pb.Mode_MODE_EXCLUSIVE, wait: forever}
	for _, option := range options {
		option(r)
	}
	if span := trace.SpanContextFromContext(ctx); span.IsValid() {
		r.traceparent = fmt.Sprintf("00-%s-%s-%s", span.TraceID(), span.SpanID(), span.TraceFlags())
	}
	if len(keys) == 0 || len(keys) > maxKeys {
		return nil, fmt.Errorf("%w: a lock needs 1 to %d keys", ErrInvalidArgument, maxKeys)
	}
	if r.wait < 0 {
		return nil, fmt.Errorf("%w: wait must not be negative", ErrInvalidArgument)
	}
	for _, key := range keys {
		if err := checkKey(key); err != nil {
			return nil, err
		}
	}
	return r, cmp.Or(checkText("owner", r.owner, 256), checkText("note", r.note, 1024))
}

func checkKey(key string) error { return checkText("key", key, 512) }

// checkText rejects what would break the shared stream. The daemon validates the rest.
func checkText(field, text string, limit int) error {
	if len(text) > limit || !utf8.ValidString(text) {
		return fmt.Errorf("%w: %s must be at most %d bytes of UTF-8", ErrInvalidArgument, field, limit)
	}
	return nil
}

func (r *request) command(id string, wait time.Duration, waited *durationpb.Duration) *pb.SessionCommand {
	if len(r.keys) == 1 {
		return &pb.SessionCommand{Command: &pb.SessionCommand_Acquire{Acquire: &pb.AcquireRequest{
			Namespace: r.namespace, Key: r.keys[0], Mode: r.mode, Limit: r.limit, Owner: r.owner,
			Lease: r.lease, MaxHold: r.maxHold, MinHold: r.minHold, Feed: r.feed, Ordering: r.ordering,
			Note: r.note, Traceparent: r.traceparent, CommandId: id, Wait: durationpb.New(wait), WaitedBefore: waited,
		}}}
	}
	all := &pb.AcquireAllRequest{
		Namespace: r.namespace, Owner: r.owner,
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
