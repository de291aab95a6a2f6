// SPDX-License-Identifier: Apache-2.0

// Package testhook gives holdfasttest access to unexported parts of package holdfast, which sets
// these variables. It cannot import holdfast, so each comment gives the variable's type.
package testhook

var (
	// NewClient is holdfast.New without the environment variables:
	// func(holdfast.Config) (*holdfast.Client, error).
	NewClient any
	// LocksOn returns the client's unreleased locks on a key:
	// func(*holdfast.Client, string) []*holdfast.Lock.
	LocksOn any
	// ForceRelease frees a key at once, and reports whether it had a holder:
	// func(*holdfast.Client, context.Context, string) (bool, error).
	ForceRelease any
	// EndSessions gives up the client's sessions instead of resuming them:
	// func(*holdfast.Client).
	EndSessions any
)
