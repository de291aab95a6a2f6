// SPDX-License-Identifier: Apache-2.0

using System.Runtime.InteropServices;
using System.Text;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>Describes this process and what it dialed, so that the daemon can tell whether the connection is direct.</summary>
internal static class ProcessIdentity
{
    // From <linux/stat.h>. Unlike struct stat, struct statx is the same on every architecture.
    private const int StatxBytes = 256, InodeOffset = 32, DeviceOffset = 136, WantInode = 0x100;

    /// <summary>Returns null without /proc.</summary>
    public static ClientProcess? Describe(Address address)
    {
        if (!OperatingSystem.IsLinux()) return null;
        try
        {
            var process = new ClientProcess
            {
                BootId = File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim(),
                PidNamespace = Stat("/proc/self/ns/pid").Inode,
                Pid = (uint)Environment.ProcessId,
                Port = (uint)address.Port,
            };
            if (address.IsUnix) (process.SocketDevice, process.SocketInode) = Stat(address.Host);
            return process;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or EntryPointNotFoundException)
        {
            return null;
        }
    }

    private static (ulong Device, ulong Inode) Stat(string path)
    {
        var status = new byte[StatxBytes];
        if (Statx(0, Encoding.UTF8.GetBytes(path + '\0'), 0, WantInode, status) != 0) throw new IOException($"cannot stat {path}");
        ulong major = BitConverter.ToUInt32(status, DeviceOffset), minor = BitConverter.ToUInt32(status, DeviceOffset + 4);
        var device = (major >> 12 << 44) | ((major & 0xfff) << 8) | (minor >> 8 << 20) | (minor & 0xff); // makedev(3)
        return (device, BitConverter.ToUInt64(status, InodeOffset));
    }

    [DllImport("libc", EntryPoint = "statx")]
    private static extern int Statx(int directory, byte[] path, int flags, uint mask, [Out] byte[] status);
}
