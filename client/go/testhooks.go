// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "holdfast.example/holdfast/api/v1"
	"holdfast.example/holdfast/internal/testhook"
)

func init() {
	testhook.NewClient = func(config Config) (*Client, error) {
		return newClient(config, func(string) string { return "" })
	}
	testhook.LocksOn = (*Client).locksOn
	testhook.ForceRelease = (*Client).forceRelease
	testhook.EndSessions = (*Client).endSessions
}

func (c *Client) endSessions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := range c.sessions {
		s.end(ErrClosed)
	}
}

func (c *Client) locksOn(key string) (locks []*Lock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := range c.sessions {
		s.mu.Lock()
		for _, h := range s.holds.byID {
			if h.known.Key == key {
				for _, claim := range h.claims {
					locks = append(locks, claim.locks...)
				}
			}
		}
		s.mu.Unlock()
	}
	return locks
}

func (c *Client) forceRelease(ctx context.Context, key string) (held bool, err error) {
	if err := checkKey(key); err != nil {
		return false, err
	}
	request := &pb.ForceReleaseRequest{Namespace: c.config.Namespace, Key: key, Immediate: true, Note: "holdfasttest"}
	err = c.dialer.with(func(conn *connection) error {
		var trailer metadata.MD
		response, err := pb.NewAdminServiceClient(conn).ForceRelease(ctx, request, grpc.Trailer(&trailer))
		if err != nil {
			return rpcError(err, trailer)
		}
		held = response.GetEnded() > 0
		return nil
	})
	return held, err
}
