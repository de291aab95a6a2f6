// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Lead campaigns, and runs work while this process leads the election. The context of work ends with
// ctx, with the term or with the client. Nothing is released before work has returned.
//
// If the term was lost, Lead logs the error of work and campaigns again. It outlasts outages of any
// length, also if no daemon has started yet. It resigns and returns:
//   - the result of work, if work returns while it leads
//   - the error of ctx, or [ErrClosed]
//   - an error that a retry would not fix, such as [ErrInvalidArgument] or [ErrPermissionDenied]
func (c *Client) Lead(ctx context.Context, election, value string, work func(context.Context, *Leadership) error, options ...Option) error {
	if work == nil {
		return fmt.Errorf("%w: the leader's function is nil", ErrInvalidArgument)
	}
	if err := checkContext(ctx); err != nil {
		return err
	}
	options = append(candidacy(value, options), func(r *request) { r.scoped, r.callerRetries = true, true })
	switch r, err := newRequest(ctx, c.config.Namespace, []string{election}, options); {
	case err != nil: // the campaign reports it
	case r.owner != "": // candidates with the same owner would reenter each other's term, and all lead
		return fmt.Errorf("%w: each term has a new owner; remove WithOwner", ErrInvalidArgument)
	case r.wait != forever:
		return fmt.Errorf("%w: Lead campaigns until its context ends; remove WithWait", ErrInvalidArgument)
	}
	pauses, cancel := c.untilClosed(ctx)
	defer cancel()
	for failures := 0; ; backoff(pauses, failures, forever) {
		lock, err := c.Acquire(ctx, election, options...)
		if err == nil {
			failures = 0
			if again, err := c.serveTerm(ctx, &Leadership{lock}, work); !again {
				return err
			}
			continue
		}
		if stopped := c.stopped(ctx); stopped != nil || isPermanent(err) {
			return cmp.Or(stopped, err)
		}
		if failures++; failures == 1 {
			c.log.warn("holdfast: campaign failed, retrying", "election", election, "error", err)
		}
	}
}

func isPermanent(err error) bool {
	return errors.Is(err, ErrInvalidArgument) || errors.Is(err, ErrUnauthenticated) ||
		errors.Is(err, ErrPermissionDenied) || errors.Is(err, ErrSelfWait)
}

// stopped returns why a leader loop must end, if it must.
func (c *Client) stopped(ctx context.Context) error {
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// serveTerm runs work and resigns. It reports whether to campaign again, or else the loop's result.
func (c *Client) serveTerm(ctx context.Context, term *Leadership, work func(context.Context, *Leadership) error) (again bool, result error) {
	defer func() {
		lost := term.Err() != nil // and logged as that
		if err := term.Resign(); err != nil && !lost {
			c.log.warn("holdfast: resigning failed", "election", term.Key(), "error", err)
		}
	}()
	if leave := c.awaitEarlierWork(term); leave != nil {
		defer leave()
		result = work(term.Context(), term)
	}
	stopped := c.stopped(ctx)
	if stopped == nil && term.Err() == nil {
		return false, result
	}
	if cause := context.Cause(term.Context()); result != nil && !errors.Is(result, term.Context().Err()) && !errors.Is(result, cause) {
		c.log.warn("holdfast: the leader's work failed after its term", "election", term.Key(), "error", result)
	}
	return stopped == nil, stopped
}

// awaitEarlierWork waits until no other loop of this client runs work for the election. It returns
// the function that admits the next, or nil if the term ended first.
func (c *Client) awaitEarlierWork(term *Leadership) (leave func()) {
	ended := make(chan struct{})
	for term.Context().Err() == nil {
		earlier, taken := c.leading.LoadOrStore(term.Key(), ended)
		if !taken {
			return func() {
				c.leading.Delete(term.Key())
				close(ended)
			}
		}
		select {
		case <-earlier.(chan struct{}):
		case <-term.Context().Done():
		}
	}
	return nil
}
