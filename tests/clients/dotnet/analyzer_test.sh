#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# A project that installs only Holdfast.Hosting gets the analyzer's warning on exactly the lines marked "wrong".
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
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><TargetFramework>net10.0</TargetFramework><RestoreSources>$folder/packages</RestoreSources></PropertyGroup>
  <ItemGroup><PackageReference Include="Holdfast.Hosting" Version="$(<"$root/VERSION")" /></ItemGroup>
</Project>
END
cat >Code.cs <<'END'
using System.Threading.Tasks;
using Holdfast;

static class Code
{
    static async Task RunAsync(IHoldfastClient locks, ISemaphore semaphore)
    {
        using (locks.AcquireAsync("k")) { } // wrong
        using (var tried = locks.TryAcquireAsync("k")) { } // wrong
        using var permit = semaphore.AcquireAsync(); // wrong
        using System.IDisposable converted = locks.AcquireAllAsync(["k"]); // wrong
        var untried = locks.TryAcquireAsync("k");
        if (untried is null) return; // wrong
        if (untried is not null) { } // wrong
        if (semaphore.TryAcquireAsync() != null) { } // wrong
        Task<ILockHandle> later = null;
        if (later is null) later = locks.TryAcquireAsync("k");
        using var pending = locks.AcquireAsync("k");
        await using var taken = await pending.ConfigureAwait(false);
        using (await locks.AcquireAsync("k")) { }
        await using var awaited = await locks.TryAcquireAsync("k");
        using var blocking = locks.Acquire("k");
        using var other = Task.FromResult(1);
    }
}
END
NUGET_PACKAGES=$folder/.cache "$root/scripts/dotnet" build -v quiet -p:NuGetAudit=false >log || { cat log; exit 1; }
diff <(grep -n '// wrong' Code.cs | cut -d: -f1) <(sed -n 's/.*Code.cs(\([0-9]*\),.*warning HF0001.*/\1/p' log | sort -nu) || { cat log; exit 1; }
