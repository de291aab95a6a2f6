// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"log/slog"
	"sync"
)

const maxPendingWarnings = 1024

// warnings calls the application's log handler on other goroutines, because it may block.
type warnings struct {
	logger  *slog.Logger
	pending chan struct{}
	permit  sync.Once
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

func (w *warnings) permitReentered(key string) {
	w.permit.Do(func() {
		w.warn("holdfast: reentering a permit takes no further permit; use Client.Semaphore to count each acquire", "key", key)
	})
}
