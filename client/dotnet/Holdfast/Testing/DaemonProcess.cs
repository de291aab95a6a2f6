// SPDX-License-Identifier: Apache-2.0

using System.ComponentModel;
using System.Diagnostics;

namespace Holdfast.Testing;

/// <summary>A holdfastd with a private folder. It exits when its standard input closes, so it never outlives this process.</summary>
internal sealed class DaemonProcess : IDisposable
{
    private const int MaxFolderLength = 60; // a socket's path has about 100 bytes
    private const int LogLines = 20;
    private static readonly string[] DaemonVariables = ["HOLDFAST_", "LISTEN_", "NOTIFY_SOCKET"];

    private readonly string _folder = CreateFolder();
    private readonly Queue<string> _log = new();
    private Process? _process;

    public string Address => $"unix://{_folder}/socket";

    public async Task StartAsync(string binary, IEnumerable<string> flags, TimeSpan timeout, CancellationToken cancellation)
    {
        var start = new ProcessStartInfo(binary, [$"--listen={Address}", $"--store=memory:{_folder}/state", "--no-grace", "--exit-on-stdin-close", .. flags]);
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        foreach (var name in start.Environment.Keys.ToArray())
        {
            if (DaemonVariables.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal))) start.Environment.Remove(name);
        }
        try
        {
            _process = Process.Start(start)!;
            if (await ReadOutput(_process).WaitAsync(timeout, cancellation).ConfigureAwait(false)) return;
            await _process.WaitForExitAsync(cancellation).WaitAsync(timeout, cancellation).ConfigureAwait(false); // and for its log
        }
        catch (Win32Exception e)
        {
            throw new HoldfastException(
                $"Cannot run {binary}: put holdfastd in PATH, set HOLDFAST_TEST_BINARY to its path, or set HOLDFAST_TEST_ADDRESS to a running daemon.", e);
        }
        catch (TimeoutException)
        {
            Log($"it was not serving after {timeout}");
        }
        lock (_log) throw new HoldfastException($"{binary} did not start:\n{string.Join('\n', _log)}");
    }

    public void Dispose()
    {
        _process?.Kill(); // the store is discarded, so there is nothing to shut down
        _process?.WaitForExit(TimeSpan.FromSeconds(10));
        _process?.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    private static string CreateFolder()
    {
        if (OperatingSystem.IsWindows()) throw new PlatformNotSupportedException("holdfastd does not run on Windows: set HOLDFAST_TEST_ADDRESS.");
        var parent = Path.GetTempPath();
        if (parent.Length > MaxFolderLength || !parent.All(c => char.IsAsciiLetterOrDigit(c) || "/._-".Contains(c))) parent = "/tmp";
        var path = Path.Combine(parent, $"holdfast-{Path.GetRandomFileName()}");
        return Directory.CreateDirectory(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute).FullName;
    }

    /// <summary>Completes with true when the daemon serves, and with false if its output ends first.</summary>
    private Task<bool> ReadOutput(Process process)
    {
        var serving = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        process.ErrorDataReceived += (_, line) => Log(line.Data ?? "");
        process.OutputDataReceived += (_, line) =>
        {
            if (line.Data?.StartsWith("serving: ", StringComparison.Ordinal) != false) serving.TrySetResult(line.Data is not null);
        };
        process.BeginErrorReadLine();
        process.BeginOutputReadLine();
        return serving.Task;
    }

    private void Log(string line)
    {
        lock (_log)
        {
            _log.Enqueue(line);
            if (_log.Count > LogLines) _log.Dequeue();
        }
    }
}
