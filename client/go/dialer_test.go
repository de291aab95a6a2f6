// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"net"
	"os"
	"testing"
	"time"
)

func TestANameMovesOnFromAFrozenDaemon(t *testing.T) {
	host, port, _ := net.SplitHostPort(os.Getenv("HOLDFAST_ADDRESS"))
	if host != "127.0.0.1" {
		t.Skip("needs a daemon on 127.0.0.1 in HOLDFAST_ADDRESS")
	}
	frozen, err := net.Listen("tcp", "127.0.0.2:"+port) // the kernel accepts, and nothing responds
	if err != nil {
		t.Skipf("needs a second loopback address: %v", err)
	}
	t.Cleanup(func() { frozen.Close() })
	key := t.Name()
	for name, call := range map[string]func(context.Context, *Client) error{
		"session": func(ctx context.Context, client *Client) error {
			_, err := client.Acquire(ctx, key)
			return err
		},
		"unary": func(ctx context.Context, client *Client) error {
			_, err := client.Inspect(ctx, key)
			return err
		},
		"observer": func(ctx context.Context, client *Client) (err error) {
			for _, err = range client.Observe(ctx, key) {
				break
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, err := New(Config{Addresses: []string{"locks.test:" + port}})
			expect(t, err, nil)
			defer client.Close()
			client.dialer.sockets.Lookup = func(context.Context, string) ([]net.IPAddr, error) {
				return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}, {IP: net.IPv4(127, 0, 0, 1)}}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			expect(t, call(ctx, client), nil)
		})
	}
}
