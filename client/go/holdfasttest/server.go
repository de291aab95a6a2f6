// SPDX-License-Identifier: Apache-2.0

// Package holdfasttest runs a private Holdfast daemon for a test.
//
//	server := holdfasttest.NewServer(t)
//	worker := NewWorker(server.Client())
//
// Without [WithAddress] or [WithBinary], a server uses the running daemon at HOLDFAST_TEST_ADDRESS,
// or else starts HOLDFAST_TEST_BINARY, or else holdfastd from PATH. The daemon and the clients ignore
// all other HOLDFAST_* variables.
package holdfasttest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/internal/testhook"
)

// timeout bounds each wait for the daemon. It is generous because test machines are often overloaded.
const timeout = 30 * time.Second

var (
	newClient    = testhook.NewClient.(func(holdfast.Config) (*holdfast.Client, error))
	locksOn      = testhook.LocksOn.(func(*holdfast.Client, string) []*holdfast.Lock)
	forceRelease = testhook.ForceRelease.(func(*holdfast.Client, context.Context, string) (bool, error))
	endSessions  = testhook.EndSessions.(func(*holdfast.Client))
)

// ErrNotHeld is the result of [Server.Lose] for a key that nobody holds.
var ErrNotHeld = errors.New("holdfasttest: nobody holds the key")

// An Option configures a [Server].
type Option func(*settings)

type settings struct {
	address, binary string
	flags           []string
}

// WithAddress uses a running daemon, with a fresh namespace. It must need neither TLS nor a token.
func WithAddress(address string) Option { return func(s *settings) { s.address = address } }

// WithBinary starts the holdfastd at path.
func WithBinary(path string) Option { return func(s *settings) { s.binary = path } }

// WithFlags passes further flags to the daemon. They have no effect on one that is already running.
func WithFlags(flags ...string) Option {
	return func(s *settings) { s.flags = append(s.flags, flags...) }
}

// Server is a daemon with an empty store. It is safe for concurrent use.
type Server struct {
	address, namespace string
	daemon             *daemon          // nil if it was running already
	rival              *holdfast.Client // for Hold and Lose
	closeOnce          sync.Once

	mu      sync.Mutex
	clients []*holdfast.Client
	closed  bool
}

// NewServer starts a server that is closed when the test and its subtests end. If it cannot, the test fails.
func NewServer(t testing.TB, options ...Option) *Server {
	t.Helper()
	server, err := Start(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return server
}

// Start is [NewServer] for TestMain and examples. The caller closes the server. If the process ends
// first, however abruptly, the daemon exits too.
func Start(options ...Option) (*Server, error) {
	var set settings
	for _, option := range options {
		option(&set)
	}
	if set.address != "" && set.binary != "" {
		return nil, fmt.Errorf("%w: WithAddress and WithBinary exclude each other", holdfast.ErrInvalidArgument)
	}
	if set.address == "" && set.binary == "" {
		set.address, set.binary = os.Getenv("HOLDFAST_TEST_ADDRESS"), os.Getenv("HOLDFAST_TEST_BINARY")
	}
	s := &Server{address: set.address}
	var err error
	if s.address != "" {
		s.namespace = "test-" + strings.ToLower(rand.Text())
	} else if s.daemon, err = startDaemon(set.binary, set.flags); err != nil {
		return nil, err
	} else {
		s.address = s.daemon.address()
	}
	if s.rival, err = s.NewClient(holdfast.Config{Name: "holdfasttest"}); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Address returns the daemon's address, for code that creates its own client.
func (s *Server) Address() string { return s.address }

// Namespace returns the namespace that such a client must use. Empty means the daemon's default.
func (s *Server) Namespace() string { return s.namespace }

// Client returns a new client with the default configuration, which is closed with the server.
func (s *Server) Client() *holdfast.Client {
	client, err := s.NewClient(holdfast.Config{})
	if err != nil {
		return s.rival // the server is closed, and this client's calls report that
	}
	return client
}

// NewClient is like [Server.Client], with a configuration. The server sets its Addresses and Namespace.
func (s *Server) NewClient(config holdfast.Config) (*holdfast.Client, error) {
	config.Addresses, config.Namespace = []string{s.address}, s.namespace
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, holdfast.ErrClosed
	}
	client, err := newClient(config)
	if err == nil {
		s.clients = append(s.clients, client)
	}
	return client, err
}

// Hold makes key busy until the result is released or the server is closed.
// It returns [holdfast.ErrBusy] if the key is held already.
func (s *Server) Hold(key string) (*holdfast.Lock, error) {
	return s.rival.TryAcquire(context.Background(), key, holdfast.WithMaxHold(0), holdfast.WithNote("holdfasttest"))
}

// Lose takes key from all its holders, whose locks are lost with [holdfast.LossForced], and frees it.
// When Lose returns, the locks of this server's clients report the loss and their contexts are done.
// Other clients are notified shortly afterwards.
func (s *Server) Lose(key string) error {
	s.mu.Lock()
	clients, closed := slices.Clone(s.clients), s.closed
	s.mu.Unlock()
	if closed {
		return holdfast.ErrClosed
	}
	// Listed first, because a waiter may hold the key as soon as it is free.
	var locks []*holdfast.Lock
	for _, client := range clients {
		locks = append(locks, locksOn(client, key)...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if held, err := forceRelease(s.rival, ctx, key); err != nil {
		return err
	} else if !held {
		return fmt.Errorf("%w %q", ErrNotHeld, key)
	}
	for _, lock := range locks {
		// The context is no signal here: that of a WithLock function also ends with its parent.
		for lock.Err() == nil {
			select {
			case <-time.After(time.Millisecond):
			case <-ctx.Done():
				return fmt.Errorf("holdfasttest: the holder of %q was not notified within %v", key, timeout)
			}
		}
	}
	return nil
}

// Close closes the server's clients, stops the daemon and removes its files. Further calls do nothing.
func (s *Server) Close() (err error) {
	s.closeOnce.Do(func() {
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		for _, client := range s.clients {
			err = errors.Join(err, client.Close())
		}
		if s.daemon != nil {
			err = errors.Join(err, s.daemon.stop())
			for _, client := range s.clients {
				endSessions(client) // or a running WithLock call would wait for the daemon to return
			}
		}
	})
	return err
}
