// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package socket

import pb "holdfast.example/holdfast/api/v1"

// Process returns nil, because a daemon can watch only a Linux process.
func (c *Conn) Process() *pb.ClientProcess { return nil }
