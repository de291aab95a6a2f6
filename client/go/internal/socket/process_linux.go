// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"net"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	pb "holdfast.example/holdfast/api/v1"
)

// Process describes this process and what it dialed, so that the daemon can tell whether the
// connection is direct. It returns nil without /proc.
func (c *Conn) Process() *pb.ClientProcess {
	var namespace, file unix.Stat_t
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || unix.Stat("/proc/self/ns/pid", &namespace) != nil {
		return nil
	}
	process := &pb.ClientProcess{BootId: strings.TrimSpace(string(bootID)), PidNamespace: namespace.Ino, Pid: uint32(os.Getpid())}
	if remote, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		process.Port = uint32(remote.Port)
		return process
	}
	if unix.Stat(c.candidate.peer, &file) != nil {
		return nil
	}
	process.SocketDevice, process.SocketInode = uint64(file.Dev), file.Ino
	return process
}
