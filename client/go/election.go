// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "holdfast.example/holdfast/api/v1"
)

// Leadership is the lock of an elected leader. Its token identifies the term.
type Leadership struct{ *Lock }

// Resign lets the next candidate lead. It is the same as Release.
func (l *Leadership) Resign() error { return l.Release() }

// Leader describes an election's leader. The zero value means that there is none.
type Leader struct {
	Value string
	Token int64
}

// Campaign waits until the caller leads the election, and publishes value to observers.
// Candidates are elected in order of arrival. Leadership has no max hold.
func (c *Client) Campaign(ctx context.Context, election, value string, options ...Option) (*Leadership, error) {
	lock, err := c.Acquire(ctx, election, candidacy(value, options)...)
	if err != nil {
		return nil, err
	}
	return &Leadership{lock}, nil
}

func candidacy(value string, options []Option) []Option {
	return slices.Concat(options, []Option{WithFIFO(), WithMaxHold(0), WithNote(value), asElection})
}

func asElection(r *request) { r.election = true }

// Observe yields the current leader and then each change. It reconnects after an outage, and can
// miss terms that ended meanwhile. An error, including that of ctx, ends the sequence.
func (c *Client) Observe(ctx context.Context, election string) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		if err := checkKey(election); err != nil {
			yield(Leader{}, err)
			return
		}
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		stop := context.AfterFunc(c.ctx, func() { cancel(ErrClosed) })
		defer stop()
		settle(ctx, c.releases.on([]string{election}, nil))
		o := observer{dialer: c.dialer, key: election, yield: yield}
		var outage error
		for attempt, start := 0, time.Now(); ; attempt++ {
			err := c.dialer.with(func(conn *connection) error { return o.watch(ctx, conn) })
			if o.stopped {
				return
			}
			if errors.Is(err, ErrUnavailable) {
				outage = preferRefusal(outage, err)
				err = outage
			}
			timedOut := attempt+1 >= c.dialer.round() && time.Since(start) > c.dialer.retryPeriod(forever)
			if !errors.Is(err, ErrUnavailable) || timedOut || !backoff(ctx, attempt, forever) {
				yield(Leader{}, causeOr(ctx, c.dialer.explain(err)))
				return
			}
		}
	}
}

// observer turns a key's state and watch events into changes of leader.
type observer struct {
	dialer           *dialer
	key              string
	yield            func(Leader, error) bool
	started, stopped bool
	current          Leader
	lastTerm         int64
	endedTerm        int64 // Inspect lists a deposed leader until it acknowledges
}

func (o *observer) watch(ctx context.Context, conn *connection) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	service, responses := pb.NewLockServiceClient(conn), make(chan *pb.WatchResponse)
	go func() { cancel(o.receive(ctx, service, responses)) }()
	stopTimer := afterRunning(ctx, o.dialer.attemptTimeout(), func() { cancel(errNoResponse) })
	select {
	case <-responses: // the watch has begun
		stopTimer()
		o.dialer.connected.Store(true)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	go func() { cancel(o.dialer.monitor(ctx, conn)) }()
	err := o.inspect(ctx, service)
	for err == nil && !o.stopped {
		select {
		case response := <-responses:
			if gap := o.apply(response); gap {
				err = o.inspect(ctx, service)
			}
		case <-time.After(o.dialer.config.finiteTTL()):
			err = o.inspect(ctx, service) // behind one address, only this shows a daemon without its store
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

func (o *observer) receive(ctx context.Context, service pb.LockServiceClient, responses chan<- *pb.WatchResponse) error {
	stream, err := service.Watch(ctx, &pb.WatchRequest{Namespace: o.dialer.config.Namespace, Prefix: o.key, Exact: true})
	if err != nil {
		return rpcError(err, nil)
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return rpcError(err, stream.Trailer())
		}
		select {
		case responses <- response:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (o *observer) inspect(ctx context.Context, service pb.LockServiceClient) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	var trailer metadata.MD
	response, err := service.Inspect(ctx, &pb.InspectRequest{Namespace: o.dialer.config.Namespace, Key: o.key}, grpc.Trailer(&trailer))
	if err != nil {
		return rpcError(err, trailer)
	}
	if state := response.GetState(); len(state.GetHolders()) > 0 && state.GetFencingToken() != o.endedTerm {
		o.report(Leader{state.GetHolders()[0].GetNote(), state.GetFencingToken()})
	} else {
		o.report(Leader{})
	}
	return nil
}

func (o *observer) apply(response *pb.WatchResponse) (gap bool) {
	for _, event := range response.GetEvents() {
		ours := event.GetKey() == o.key
		switch event.GetKind() {
		case pb.WatchEventKind_WATCH_EVENT_KIND_GAP:
			gap = true
		case pb.WatchEventKind_WATCH_EVENT_KIND_GRANTED:
			// An event can be older than the last inspection.
			if ours && event.GetFencingToken() > o.lastTerm {
				o.report(Leader{event.GetNote(), event.GetFencingToken()})
			}
		case pb.WatchEventKind_WATCH_EVENT_KIND_RELEASED, pb.WatchEventKind_WATCH_EVENT_KIND_LOST:
			if ours {
				o.endedTerm = max(o.endedTerm, event.GetFencingToken())
			}
			if ours && event.GetFencingToken() == o.current.Token {
				o.report(Leader{})
			}
		}
	}
	return gap
}

func (o *observer) report(leader Leader) {
	if o.stopped || o.started && leader.Token == o.current.Token {
		return
	}
	o.started, o.current, o.lastTerm = true, leader, max(o.lastTerm, leader.Token)
	o.stopped = !o.yield(leader, nil)
}
