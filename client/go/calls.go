// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	responseTimeout = 10 * time.Second // beyond an acquire's wait
	maxBatch        = 256
	maxInFlight     = 65536
	maxReissues     = 4
	// With a grace, a resume must repeat all calls in flight.
	maxInFlightResumable = maxResumed / 2
	maxResumed           = 4096    // holds, and commands, in a resume
	maxRepeatedBytes     = 4 << 20 // leaves half of the message to the holds
)

var (
	errNoResponse = fmt.Errorf("%w: the daemon did not respond", ErrUnavailable)
	errNoDaemon   = fmt.Errorf("%w: the connection ended, and no daemon has resumed the session", ErrUnavailable)
)

func inFlightLimit(config Config) int {
	if config.ReconnectGrace > 0 {
		return maxInFlightResumable
	}
	return maxInFlight
}

type callKind int

const (
	acquireCall callKind = iota
	releaseCall
	lostAckCall
	feedCall
)

// attempt names an acquire that the daemon refused as unavailable. The store may have granted it, and
// returns that grant to a retry with the same session, owner and command id.
type attempt struct {
	session          *session
	owner, commandID string
}

// call is a command that awaits its reply. Its result can be read once done is closed.
type call struct {
	kind callKind

	// Of an acquire.
	request     *request
	owner       string
	loan        loan
	wait        time.Duration
	outageLimit time.Duration // how long it waits for a resume
	earlier     attempt       // the one that it retries, if any
	inDoubt     attempt       // itself, if its outcome is unknown
	doubt       doubt         // of the earlier attempts, and after a failure of this one too

	// Of the other kinds.
	hold *hold
	undo bool

	commandID   string
	requestID   uint64 // zero until sent
	begun, sent time.Duration
	repeated    bool
	reissues    int

	finished bool // before the reply, if the caller gave up
	done     chan struct{}
	claim    *claim
	err      error
	onFinish func() // of a background release
}

func (c *call) finish(err error) {
	if !c.finished {
		c.finished, c.err = true, err
		if c.onFinish != nil {
			c.onFinish()
		}
		close(c.done)
	}
}

// resultAtEnd returns the call's result if its session ends. A hold ends with it, so only an acquire fails.
func (c *call) resultAtEnd(cause error) error {
	if c.kind == acquireCall {
		return cause
	}
	return nil
}

func (c *call) await(ctx context.Context) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// risksMinHold reports whether the key could keep a minimum hold that nobody wants, unless the
// call runs to its reply.
func (c *call) risksMinHold() bool {
	return c.undo || c.kind == acquireCall && c.finished && c.request.minHold.AsDuration() > 0
}

func (c *call) command(now time.Duration) *pb.SessionCommand {
	switch c.kind {
	case releaseCall:
		known := c.hold.known
		return &pb.SessionCommand{Command: &pb.SessionCommand_Release{Release: &pb.ReleaseRequest{
			Namespace: known.Namespace, Key: known.Key, Owner: known.Owner, HoldId: known.HoldId, CommandId: c.commandID,
			Nested: len(c.hold.claims) > 0, Undo: c.undo,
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
	wait := max(c.wait-(now-c.begun), 0)
	if c.finished {
		wait = 0 // it only fetches a grant whose reply was lost, to undo it
	}
	command := c.request.command(c.commandID, c.owner, wait, waited)
	if one := command.GetAcquire(); one != nil {
		one.NewOwner = c.owner == "" && !c.repeated && c.commandID != c.earlier.commandID
	}
	return command
}

// callTable tracks a session's unanswered commands. Request ids are assigned on sending, because
// the daemon tolerates only so many gaps between them. The session's mutex guards it.
type callTable struct {
	ready       signal // there is something to send
	limit       int
	idPrefix    string
	lastCommand uint64
	lastRequest uint64
	wanted      map[ownerKey]int // by the acquires that name an owner
	queued      []*call
	control     []*pb.SessionCommand // pings and cancels, which go first
	inFlight    map[uint64]*call
	retained    []*call // answered releases that missed the store, for the next resume
}

func (t *callTable) empty() bool { return len(t.queued) == 0 && len(t.inFlight) == 0 }

func (t *callTable) add(c *call, now time.Duration) *call {
	c.begun, c.done = now, make(chan struct{})
	return t.enqueue(c)
}

// reissue repeats a first attempt that was refused as forgotten under a new command id, and reports
// whether it did. A busy daemon of 0.1.0 mistakes some new ids for old ones.
func (t *callTable) reissue(c *call) bool {
	if c.repeated || c.reissues == maxReissues || c.kind == acquireCall && c.finished {
		return false
	}
	c.reissues++
	c.requestID, c.commandID = 0, ""
	t.enqueue(c)
	return true
}

func (t *callTable) enqueue(c *call) *call {
	if c.commandID == "" {
		t.lastCommand++
		c.commandID = t.idPrefix + strconv.FormatUint(t.lastCommand, 10)
	}
	t.want(c, 1)
	t.queued = append(t.queued, c)
	t.ready.notify()
	return c
}

func (t *callTable) want(c *call, change int) {
	if c.owner == "" {
		return
	}
	for _, key := range c.request.keys {
		k := ownerKey{c.owner, key}
		if t.wanted[k] += change; t.wanted[k] == 0 {
			delete(t.wanted, k)
		}
	}
}

func (t *callTable) undoing() bool { return slices.ContainsFunc(t.all(), (*call).risksMinHold) }

// recovering reports whether an abandoned acquire has been repeated to find a grant whose reply was lost.
func (t *callTable) recovering() bool {
	return slices.ContainsFunc(t.all(), func(c *call) bool { return c.kind == acquireCall && c.finished && c.repeated })
}

// flushing reports whether a background release has been neither answered nor given up.
func (t *callTable) flushing() bool {
	return slices.ContainsFunc(t.all(), func(c *call) bool { return c.onFinish != nil && !c.finished })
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
	case !c.repeated:
		t.want(c, -1)
		t.queued = slices.DeleteFunc(t.queued, func(other *call) bool { return other == c })
	}
	c.finish(err)
}

func (t *callTable) all() []*call {
	return slices.AppendSeq(slices.Clone(t.queued), maps.Values(t.inFlight))
}

func (t *callTable) releases() []*call {
	return slices.DeleteFunc(t.all(), func(c *call) bool { return c.kind != releaseCall })
}

// restoreRetained makes the releases that missed the store unanswered again.
func (t *callTable) restoreRetained() {
	for _, c := range t.retained {
		t.inFlight[c.requestID] = c
	}
	t.retained = nil
}

// expire ends the wait for the overdue calls. A release has not failed: its work is done, and the daemon,
// a resume or the lease frees the key. Nor has a progress heartbeat that began before breakEnd.
func (t *callTable) expire(now, breakEnd time.Duration, resuming bool, log *warnings) {
	for _, c := range t.all() {
		overdue := now > c.begun+c.wait+responseTimeout
		switch {
		case c.finished:
		case overdue && c.kind == releaseCall:
			log.unconfirmedRelease(c.hold.known.Key, c.onFinish != nil)
			c.finish(nil)
		case overdue && c.kind != acquireCall && c.begun <= breakEnd:
			c.finish(nil)
		case overdue:
			t.abandon(c, errNoResponse)
		case resuming && c.kind == acquireCall && now > c.begun+c.outageLimit:
			t.abandon(c, errNoDaemon)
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
func (t *callTable) batch(now time.Duration, onlyControl bool) []*pb.SessionCommand {
	controls := min(len(t.control), maxBatch)
	calls := min(len(t.queued), maxBatch, t.limit-len(t.inFlight))
	if onlyControl {
		calls = 0
	}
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

// repeat returns the commands that accompany a resume: acquires last, otherwise in their original
// order. Those that do not fit are queued again.
func (t *callTable) repeat(now time.Duration) []*pb.SessionCommand {
	rank := func(c *call) int {
		if c.kind == acquireCall {
			return 1
		}
		return 0
	}
	calls := slices.SortedFunc(maps.Values(t.inFlight), func(a, b *call) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.requestID, b.requestID))
	})
	clear(t.inFlight)
	t.control = nil
	var commands []*pb.SessionCommand
	var later []*call
	size := 0
	for _, c := range calls {
		c.repeated, c.requestID = true, 0
		if len(commands) == maxResumed || size > maxRepeatedBytes {
			later = append(later, c)
			continue
		}
		command := t.send(c, now)
		commands, size = append(commands, command), size+proto.Size(command)
	}
	t.queued = append(later, t.queued...)
	return commands
}

// take removes the call that a reply is for, or returns nil.
func (t *callTable) take(requestID uint64) *call {
	c := t.inFlight[requestID]
	if len(t.inFlight) == t.limit {
		t.ready.notify()
	}
	delete(t.inFlight, requestID)
	if c != nil {
		t.want(c, -1)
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
