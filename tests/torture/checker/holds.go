// SPDX-License-Identifier: Apache-2.0

package main

import "github.com/anishathalye/porcupine"

type lock struct {
	holders    int
	mode       string // of the latest grant
	token      int64  // the greatest of any reader or writer
	writeToken int64
}

type lastUse struct{}

func (l lock) allowsToken(a acquire, redlock bool) bool {
	switch {
	case a.Mode == permit: // only an identifier
		return true
	case a.Mode == exclusive:
		return a.Token > l.token
	case redlock: // a reader that joins others can get a new token
		return a.Token > l.writeToken
	case l.holders > 0:
		return a.Token == l.token
	}
	// The store may still have had the earlier readers.
	return a.Token > l.writeToken && a.Token >= l.token
}

func (l lock) with(a acquire) lock {
	l.holders++
	l.mode = a.Mode
	if a.Mode != permit {
		l.token = max(l.token, a.Token)
	}
	if a.Mode == exclusive {
		l.writeToken = a.Token
	}
	return l
}

// holdsAreLegal checks mutual exclusion and the fencing tokens of one key.
//
// Each hold counts for as short a time as possible, from the grant's arrival to its last use. A longer
// hold makes no history legal, and trying every order of a hundred waiting readers would never end.
func holdsAreLegal(acquires []acquire, redlock bool) bool {
	var operations []porcupine.Operation
	for _, a := range acquires {
		if a.Outcome == granted {
			operations = append(operations, at(a.Returned, a), at(a.Used, lastUse{}))
		}
	}
	return linearizable(porcupine.Model{
		Init: func() any { return lock{} },
		Step: func(state, input, _ any) (bool, any) {
			l := state.(lock)
			if a, isGrant := input.(acquire); isGrant {
				hasRoom := l.holders == 0 || l.mode == a.Mode && l.holders < a.capacity()
				return hasRoom && l.allowsToken(a, redlock), l.with(a)
			}
			l.holders--
			return l.holders >= 0, l
		},
	}, operations)
}
