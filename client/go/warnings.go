// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"log/slog"
	"sync"
	"time"
)

const (
	maxPendingWarnings = 1024
	maxHoldAdvice      = "; pass WithMaxHold for longer work, with 0 for no limit"
)

// warnings calls the application's log handler on other goroutines, because it may block.
type warnings struct {
	logger  *slog.Logger
	pending chan struct{}
	given   sync.Map // the messages of once
}

func newWarnings(logger *slog.Logger) *warnings {
	return &warnings{logger: logger, pending: make(chan struct{}, maxPendingWarnings)}
}

// warn never blocks. It drops the message if the handler is too far behind.
func (w *warnings) warn(message string, args ...any) {
	select {
	case w.pending <- struct{}{}:
		go func() {
			defer func() { <-w.pending }()
			w.logger.Warn(message, args...)
		}()
	default:
	}
}

func (w *warnings) once(message string, args ...any) {
	if _, given := w.given.LoadOrStore(message, true); !given {
		w.warn(message, args...)
	}
}

func (w *warnings) permitReentered(key string) {
	w.once("holdfast: reentering a permit takes no further permit; use Client.Semaphore to count each acquire", "key", key)
}

// granted warns if the default max hold cuts a new hold's lease short. It returns when to call
// nearMaxHold, or zero if the default does not apply.
func (w *warnings) granted(r *request, defaultMaxHold, maxHoldEnd time.Duration) time.Duration {
	if r.maxHold != nil || defaultMaxHold == 0 {
		return 0
	}
	if lease := r.lease.AsDuration(); lease > defaultMaxHold {
		w.once("holdfast: the lease exceeds the default max hold, which ends the lock"+maxHoldAdvice, "key", r.keys[0], "lease", lease)
	}
	return maxHoldEnd - defaultMaxHold/5
}

func (w *warnings) nearMaxHold(key string) {
	w.once("holdfast: the lock has used four fifths of the default max hold, which ends it"+maxHoldAdvice, "key", key)
}

func (w *warnings) unconfirmedRelease(key string, background bool) {
	what := "release"
	if background {
		what = "background release"
	}
	w.warn("holdfast: no daemon has confirmed the "+what+", so the key may stay locked until its lease ends", "key", key)
}

func (w *warnings) tooManyHolds() {
	w.once("holdfast: a session holds over 4,096 keys, so a broken connection or a daemon restart now loses all its locks; spread them over several clients")
}

func (w *warnings) indirect() {
	w.once("holdfast: NoTTL keeps locks through a long stall only on a direct connection, and this one is not direct")
}
