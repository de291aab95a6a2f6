// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "holdfast.example/holdfast/api/v1"
)

// KeyState is a snapshot of a key. It can be outdated when it arrives, so it cannot replace a lock.
type KeyState struct {
	// Locked is true if the key has a holder, or a minimum hold or release delay keeps it.
	Locked bool
	// Holders lists at most 1,000 holders, and Waiters at most 100 waiters, next first.
	Holders []Holder
	Waiters []Waiter
	// The counts include those that are not listed.
	HolderCount, WaiterCount int
}

// Holder describes who holds a key. In an election it is the leader, and Note is its value.
type Holder struct {
	Note      string
	Token     int64
	Mode      Mode
	HeldFor   time.Duration
	ExpiresIn time.Duration // unless it is renewed
	Client    ClientInfo
}

// Waiter describes who waits for a key. In an election it is a candidate, and Note is its value.
type Waiter struct {
	Note       string
	Mode       Mode
	WaitingFor time.Duration
	Client     ClientInfo
}

// ClientInfo is what a client reports about itself. Fields that are not known are zero.
type ClientInfo struct {
	Name, Host string
	PID        int
}

// Mode is the way in which a key is held.
type Mode string

// Modes of a lock.
const (
	ModeExclusive Mode = "EXCLUSIVE"
	ModeShared    Mode = "SHARED"
	ModePermit    Mode = "PERMIT"
)

// Inspect returns who holds the key and who waits for it. It takes no lock and opens no session.
// During an outage it fails with [ErrUnavailable] after the connect timeout.
func (c *Client) Inspect(ctx context.Context, key string) (KeyState, error) {
	if err := cmp.Or(checkContext(ctx), checkKey(key)); err != nil {
		return KeyState{}, err
	}
	ctx, cancel := c.untilClosed(ctx)
	defer cancel()
	settle(ctx, c.releases.on([]string{key}, nil))
	var response *pb.InspectResponse
	err := c.unary.call(ctx, func(ctx context.Context, service pb.LockServiceClient, options ...grpc.CallOption) (err error) {
		response, err = service.Inspect(ctx, &pb.InspectRequest{Namespace: c.config.Namespace, Key: key}, options...)
		return err
	})
	if err != nil {
		return KeyState{}, err
	}
	return keyState(response.GetState()), nil
}

func keyState(wire *pb.KeyState) KeyState {
	state := KeyState{
		Locked:      !wire.GetFree(),
		HolderCount: max(int(wire.GetHolderCount()), len(wire.GetHolders())),
		WaiterCount: max(int(wire.GetQueueLength()), len(wire.GetWaiters())),
	}
	for _, h := range wire.GetHolders() {
		client := clientInfo(h.GetClient())
		client.Name = cmp.Or(client.Name, h.GetClientName())
		state.Holders = append(state.Holders, Holder{
			Note: h.GetNote(), Token: h.GetFencingToken(), Mode: mode(h.GetMode()),
			HeldFor: h.GetHeldFor().AsDuration(), ExpiresIn: h.GetExpiresIn().AsDuration(), Client: client,
		})
	}
	for _, w := range wire.GetWaiters() {
		state.Waiters = append(state.Waiters, Waiter{
			Note: w.GetNote(), Mode: mode(w.GetMode()), WaitingFor: w.GetWaitingFor().AsDuration(), Client: clientInfo(w.GetClient()),
		})
	}
	return state
}

func clientInfo(wire *pb.ClientInfo) ClientInfo {
	return ClientInfo{Name: wire.GetName(), Host: wire.GetHost(), PID: int(wire.GetPid())}
}

func mode(wire pb.Mode) Mode {
	return Mode(strings.TrimPrefix(cmp.Or(wire, pb.Mode_MODE_EXCLUSIVE).String(), "MODE_"))
}
