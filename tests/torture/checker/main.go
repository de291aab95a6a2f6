// SPDX-License-Identifier: Apache-2.0

// Command checker reads a history of lock operations as JSON from standard input, and exits with 1
// unless it is linearizable with respect to a fenced lock.
package main

import (
	"encoding/json"
	"log"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// An event is an acquire that was granted, a write under the lock, or the moment at which the
// holder stopped relying on it.
type event struct {
	Kind   string // "acquire", "write" or "release"
	Key    string
	Token  int64
	Call   int64 // nanoseconds
	Return int64
}

type lock struct {
	held  bool
	token int64 // of the latest grant
}

var fencedLock = porcupine.Model{
	Init: func() any { return lock{} },
	Step: func(state, input, _ any) (bool, any) {
		before, e := state.(lock), input.(event)
		if e.Kind == "acquire" {
			return !before.held && e.Token > before.token, lock{held: true, token: e.Token}
		}
		return before == lock{held: true, token: e.Token}, lock{held: e.Kind == "write", token: e.Token}
	},
}

// violations returns the keys whose history is illegal, or could not be decided in time.
func violations(history []event) []string {
	byKey := map[string][]porcupine.Operation{}
	for _, e := range history {
		byKey[e.Key] = append(byKey[e.Key], porcupine.Operation{Input: e, Call: e.Call, Return: e.Return})
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(byKey)), func(key string) bool {
		return porcupine.CheckOperationsTimeout(fencedLock, byKey[key], time.Minute) == porcupine.Ok
	})
}

func main() {
	log.SetFlags(0)
	var history []event
	if err := json.NewDecoder(os.Stdin).Decode(&history); err != nil {
		log.Fatalf("cannot read the history: %v", err)
	}
	if keys := violations(history); len(keys) > 0 {
		log.Fatalf("not linearizable: %q", keys)
	}
}
