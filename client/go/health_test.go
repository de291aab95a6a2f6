// SPDX-License-Identifier: Apache-2.0

//go:build unix

package holdfast

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

func TestAStallDoesNotUseUpATimeout(t *testing.T) {
	ctx, cancel := withRunningTimeout(t.Context(), 5*time.Second)
	defer cancel()
	expect(t, exec.Command("sh", "-c", "kill -STOP $PPID; sleep 6; kill -CONT $PPID; sleep 0.1").Run(), nil)
	expect(t, context.Cause(ctx), nil)
	<-ctx.Done()
	expect(t, context.Cause(ctx), errNoResponse)
}
