// SPDX-License-Identifier: Apache-2.0

package main

import (
	"math"

	"github.com/anishathalye/porcupine"
)

// The state is how much of a key's capacity is taken. An int changes it, and a refusal needs all of it taken.
var occupancy = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		if refused, ok := input.(acquire); ok {
			return state.(int) >= refused.capacity(), state
		}
		return true, state.(int) + input.(int)
	},
}

// occupiesUntil returns the last moment at which the store can have shown the request as a holder or waiter.
func (a acquire) occupiesUntil() float64 {
	switch {
	case a.Outcome == busy:
		return math.Inf(-1)
	case a.Released > 0:
		return a.Released
	}
	// A wait's end can cross with its grant, and the client does not see when that is undone.
	return math.Inf(1)
}

// firstFalseBusy returns an acquire that was refused although its key was taken at no moment of the call, or nil.
//
// Each other request counts for as long a time as possible. A refusal changes nothing, so each is checked alone.
func firstFalseBusy(acquires []acquire, redlock bool) *acquire {
	for i, refused := range acquires {
		if refused.Outcome == granted || refused.Outcome == unknown {
			continue
		}
		operations := []porcupine.Operation{during(refused.Called, refused.Returned, refused)}
		for j, other := range acquires {
			if redlock && i != j && other.Called <= refused.Returned && refused.Called <= other.Returned {
				operations = append(operations, at(other.Called, refused.capacity())) // the two can split the votes
			}
			until := other.occupiesUntil()
			if i == j || until < refused.Called || other.Called > refused.Returned {
				continue
			}
			share := 1
			if other.Mode != refused.Mode {
				share = refused.capacity()
			}
			operations = append(operations, at(other.Called, share))
			if until < refused.Returned {
				operations = append(operations, at(until, -share))
			}
		}
		if !linearizable(occupancy, operations) {
			return &refused
		}
	}
	return nil
}
