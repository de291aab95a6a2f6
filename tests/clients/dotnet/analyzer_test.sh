#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# A project that installs only Holdfast.Hosting gets each of the analyzers' warnings on exactly the lines marked with it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

# The README's first command is quiet, also on its first run.
DOTNET_CLI_HOME=$folder/.home "$root/scripts/dotnet" new web --dry-run >log 2>&1
if grep -m1 Warning log; then exit 1; fi

"$root/scripts/dotnet" pack "$root/client/dotnet" -v quiet -m:1 -p:RunAnalyzers=false --output packages
cat >app.csproj <<END
<Project Sdk="Microsoft.NET.Sdk.Web">
  <PropertyGroup><OutputType>Library</OutputType><TargetFramework>net10.0</TargetFramework><RestoreSources>$folder/packages</RestoreSources></PropertyGroup>
  <ItemGroup><PackageReference Include="Holdfast.Hosting" Version="$(<"$root/VERSION")" /></ItemGroup>
</Project>
END
cat >Code.cs <<'END'
using System.Threading.Tasks;
using Holdfast;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;

static class Code
{
    static async Task RunAsync(IHoldfastClient locks, ISemaphore semaphore)
    {
        using (locks.AcquireAsync("k")) { } // HF0001
        using (var tried = locks.TryAcquireAsync("k")) { } // HF0001
        using var permit = semaphore.AcquireAsync(); // HF0001
        using System.IDisposable converted = locks.AcquireAllAsync(["k"]); // HF0001
        var untried = locks.TryAcquireAsync("k");
        if (untried is null) return; // HF0001
        if (untried is not null) { } // HF0001
        if (semaphore.TryAcquireAsync() != null) { } // HF0001
        Task<ILockHandle> later = null;
        if (later is null) later = locks.TryAcquireAsync("k");
        using var pending = locks.AcquireAsync("k");
        await using var taken = await pending.ConfigureAwait(false);
        using (await locks.AcquireAsync("k")) { }
        await using var awaited = await locks.TryAcquireAsync("k");
        if (awaited is null) return;
        if (locks.TryAcquireAsync("k") is { } matched) { } // HF0001
        if (pending is { IsCompleted: true }) { }
        var disposed = locks.AcquireAsync("k"); // HF0001
        disposed.Dispose();
        await using var unread = await locks.TryAcquireAsync("k").ConfigureAwait(false); // HF0002
        using (semaphore.TryAcquire()) { } // HF0002
        await locks.TryAcquireAsync("k"); // HF0002
        var onlyDisposed = locks.TryAcquire("k"); // HF0002
        onlyDisposed?.Dispose();
        if (await locks.TryAcquireAsync("k") is { } got) got.Dispose();
        using var blocking = locks.Acquire("k");
        using var other = Task.FromResult(1);
    }

    static void Map(WebApplication app, IHoldfastClient locks)
    {
        app.MapGet("/", () => locks.WithLock("k", (handle, _) => handle.Key)); // HF0003
        app.MapGet("/async", () => locks.WithLockAsync("k", (handle, _) => Task.CompletedTask));
        app.MapGet(locks.Acquire("at startup").Key, () => "");
    }

    static void Handle(HttpContext context, IHoldfastClient locks) => locks.Acquire("k"); // HF0003
}

class Orders(IHoldfastClient locks) : Controller
{
    public string Submit() => locks.Acquire("k").Key; // HF0003
}
END
NUGET_PACKAGES=$folder/.cache "$root/scripts/dotnet" build -v quiet -p:NuGetAudit=false >log || { cat log; exit 1; }
diff <(grep -no 'HF[0-9]*$' Code.cs | sort) <(sed -n 's/.*Code.cs(\([0-9]*\),.*warning \(HF[0-9]*\).*/\1:\2/p' log | sort -u) || { cat log; exit 1; }
