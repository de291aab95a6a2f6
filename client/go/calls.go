// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	responseTimeout = 10 * time.Second // beyond an acquire's wait
	maxBatch        = 256
	maxInFlight     = 65536
	// A resume repeats all calls in flight, each perhaps with a cancel, in one message of 4,096 commands.
	maxInFlightResumable = 2048
)

var errNoResponse = fmt.Errorf("%w: the daemon did not respond", ErrUnavailable)

type callKind int

const (
	acquireCall callKind = iota
	releaseCall
	lostAckCall
	feedCall
)

// call is a command that awaits its reply. Its result can be read once done is closed.
type call struct {
	kind    callKind
	request *request // of an acquire
	wait    time.Duration
	hold    *hold // of the other kinds

	commandID   string
	requestID   uint64 // zero until sent
	begun, sent time.Duration
	repeated    bool

	finished bool // before the reply, if the caller gave up
	done     chan struct{}
	claim    *claim
	err      error
}

func (c *call) finish(err error) {
	if !c.finished {
		c.finished, c.err = true, err
		close(c.done)
	}
}

func (c *call) await(ctx context.Context) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *call) command(now time.Duration) *pb.SessionCommand {
	switch c.kind {
	case releaseCall:
		known := c.hold.known
		return &pb.SessionCommand{Command: &pb.SessionCommand_Release{Release: &pb.ReleaseRequest{
			Namespace: known.Namespace, Key: known.Key, Owner: known.Owner, HoldId: known.HoldId, CommandId: c.commandID,
			Nested: len(c.hold.claims) > 0,
		}}}
	case lostAckCall:
		return &pb.SessionCommand{Command: &pb.SessionCommand_LostAck{LostAck: &pb.LostAck{HoldId: c.hold.known.HoldId}}}
	case feedCall:
		return &pb.SessionCommand{Command: &pb.SessionCommand_Feed{Feed: &pb.Feed{HoldId: c.hold.known.HoldId}}}
	}
	var waited *durationpb.Duration
	if c.repeated {
		waited = durationpb.New(min(now-c.begun, maxWait))
	}
	return c.request.command(c.commandID, max(c.wait-(now-c.begun), 0), waited)
}

// callTable tracks a session's unanswered commands. Request ids are assigned on sending, because
// the daemon tolerates only so many gaps between them. The session's mutex guards it.
type callTable struct {
	ready       signal // there is something to send
	limit       int
	idPrefix    string // empty if commands are never repeated
	lastCommand uint64
	lastRequest uint64
	acquires    int
	queued      []*call
	control     []*pb.SessionCommand // pings and cancels, which go first
	inFlight    map[uint64]*call
}

// full reserves room for releases, without which the waiting acquires could not finish.
func (t *callTable) full() bool { return t.acquires >= t.limit-maxBatch }

func (t *callTable) empty() bool { return len(t.queued) == 0 && len(t.inFlight) == 0 }

func (t *callTable) add(c *call, now time.Duration) *call {
	c.begun, c.done = now, make(chan struct{})
	if t.idPrefix != "" {
		t.lastCommand++
		c.commandID = t.idPrefix + strconv.FormatUint(t.lastCommand, 10)
	}
	if c.kind == acquireCall {
		t.acquires++
	}
	t.queued = append(t.queued, c)
	t.ready.notify()
	return c
}

func (t *callTable) addControl(command *pb.SessionCommand) uint64 {
	t.lastRequest++
	command.RequestId = t.lastRequest
	t.control = append(t.control, command)
	t.ready.notify()
	return t.lastRequest
}

func (t *callTable) cancel(c *call) {
	t.addControl(&pb.SessionCommand{Command: &pb.SessionCommand_Cancel{Cancel: &pb.Cancel{CancelledRequestId: c.requestID}}})
}

// abandon fails the call for its caller. An acquire is withdrawn; other commands still run.
func (t *callTable) abandon(c *call, err error) {
	switch {
	case c.finished || c.kind != acquireCall:
	case c.requestID != 0:
		t.cancel(c)
	default:
		t.acquires--
		t.queued = slices.DeleteFunc(t.queued, func(other *call) bool { return other == c })
	}
	c.finish(err)
}

func (t *callTable) all() []*call {
	return slices.AppendSeq(slices.Clone(t.queued), maps.Values(t.inFlight))
}

func (t *callTable) expire(now time.Duration) {
	for _, c := range t.all() {
		if now > c.begun+c.wait+responseTimeout {
			t.abandon(c, errNoResponse)
		}
	}
}

func (t *callTable) send(c *call, now time.Duration) *pb.SessionCommand {
	t.lastRequest++
	c.requestID, c.sent = t.lastRequest, now
	t.inFlight[c.requestID] = c
	command := c.command(now)
	command.RequestId = c.requestID
	return command
}

// batch returns the commands of the next message.
func (t *callTable) batch(now time.Duration) []*pb.SessionCommand {
	controls := min(len(t.control), maxBatch)
	calls := min(len(t.queued), maxBatch, t.limit-len(t.inFlight))
	commands := append(make([]*pb.SessionCommand, 0, controls+calls), t.control[:controls]...)
	for _, c := range t.queued[:calls] {
		commands = append(commands, t.send(c, now))
	}
	t.control, t.queued = slices.Delete(t.control, 0, controls), slices.Delete(t.queued, 0, calls)
	if len(commands) > 0 && len(t.control)+len(t.queued) > 0 {
		t.ready.notify()
	}
	return commands
}

// repeat returns the commands that accompany a resume, in their original order.
func (t *callTable) repeat(now time.Duration) []*pb.SessionCommand {
	var commands []*pb.SessionCommand
	t.control = nil
	for _, id := range slices.Sorted(maps.Keys(t.inFlight)) {
		c := t.inFlight[id]
		delete(t.inFlight, id)
		c.repeated = true
		commands = append(commands, t.send(c, now))
		if c.finished && c.kind == acquireCall {
			t.cancel(c)
			commands, t.control = append(commands, t.control...), nil
		}
	}
	return commands
}

// take removes the call that a reply is for, or returns nil.
func (t *callTable) take(requestID uint64) *call {
	c := t.inFlight[requestID]
	if len(t.inFlight) == t.limit {
		t.ready.notify()
	}
	delete(t.inFlight, requestID)
	if c != nil && c.kind == acquireCall {
		t.acquires--
	}
	return c
}

// signal wakes one goroutine. It needs a capacity of one.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
