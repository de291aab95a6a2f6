// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Net.Sockets;
using System.Reflection;
using System.Reflection.Metadata;
using System.Reflection.Metadata.Ecma335;
using System.Reflection.PortableExecutable;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Holdfast.Hosting;
using Holdfast.Testing;

namespace Holdfast.Tests;

internal sealed class ApiTests : TestBase
{
    public async Task AClientsDefaultsApplyUnlessALockSetsItsOwn()
    {
        var client = Server.CreateClient(options => (options.Lease, options.MaxHold) = (Long, TimeSpan.FromSeconds(1)));
        await using var own = await client.AcquireAsync("own", options: new() { MaxHold = Timeout.InfiniteTimeSpan });
        await using var term = await client.CampaignAsync("e", "v");
        Check((await client.InspectAsync("own")).Holders[0].ExpiresIn > Long / 2);
        await using var limited = await client.AcquireAsync("limited");
        await Until(() => limited.LossReason == LockLossReason.MaxHold);
        Check((await Throws<LockLostException>(() => limited.ReleaseAsync())).Message.Contains("HoldfastOptions.MaxHold"));
        Check(own.IsHeld && term.IsHeld);
        await Throws<ArgumentException>(() => Task.FromResult(Server.CreateClient(options => options.Lease = TimeSpan.Zero)));
    }

    public void ASemaphoreHasItsLimit()
    {
        var semaphore = Client.CreateSemaphore("k", 2);
        using ILockHandle first = semaphore.Acquire(), second = semaphore.Acquire();
        Check(semaphore.Limit == 2 && semaphore.TryAcquire() is null);
    }

    public async Task ATokenCanFollowTheRequiredArgumentsOrTheTimeoutOfEveryCall()
    {
        var methods = new[] { typeof(IHoldfastClient), typeof(ISemaphore), typeof(ISessionlessLock) }.SelectMany(type => type.GetMethods());
        var overloads = typeof(HoldfastClientExtensions).GetMethods().Select(method => Signature(method.Name, method.GetParameters().Skip(1))).ToHashSet();
        foreach (var method in methods.Where(method => method.GetParameters() is [.., { IsOptional: true }, { Name: "cancellationToken" }]))
        {
            var all = method.GetParameters();
            Check(overloads.Contains(Signature(method.Name, all.Where(each => !each.IsOptional).Append(all[^1]))), method.Name);
            Check(all[^2].Name != "options" || overloads.Contains(Signature(method.Name, all.Where(each => each.Name != "options"))), method.Name);
        }
        await Throws<OperationCanceledException>(() => Client.WithLockAsync("k", (_, _) => Task.CompletedTask, Long, new CancellationToken(true)));
        await using var held = await Client.TryAcquireAsync("k", default); // not ambiguous
        Check(await Client.TryAcquireAllAsync(["k"], CancellationToken.None) is null);

        static string Signature(string name, IEnumerable<ParameterInfo> parameters) => $"{name}({string.Join(", ", parameters)})";
    }

    public static async Task UseTlsVerifiesTheDaemonsNameWithTheSystemsTrustStore()
    {
        var folder = Directory.CreateTempSubdirectory("holdfast-");
        try
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            var (request, names) = (new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256), new SubjectAlternativeNameBuilder());
            names.AddDnsName("localhost");
            request.CertificateExtensions.Add(names.Build());
            File.WriteAllText($"{folder}/cert", request.CreateSelfSigned(DateTimeOffset.Now.AddDays(-1), DateTimeOffset.Now.AddDays(1)).ExportCertificatePem());
            File.WriteAllText($"{folder}/key", key.ExportPkcs8PrivateKeyPem());
            var port = FreePort();
            await using var server = await HoldfastTestServer.StartAsync(
                binary: Binary("holdfastd"), flags: [$"--listen=127.0.0.1:{port}", $"--tls-cert={folder}/cert", $"--tls-key={folder}/key"]);
            var trusted = ("SSL_CERT_FILE", $"{folder}/cert");
            Check(ChildProcess.Run("tls", $"localhost:{port}", trusted) == "acquired");
            Check(ChildProcess.Run("tls", $"127.0.0.1:{port}", trusted).Contains("NameMismatch"));
            Check(ChildProcess.Run("tls", $"127.0.0.1:{port}", ("HOLDFAST_TLS_SERVER_NAME", "localhost")).Contains("UntrustedRoot"));
            Check(ChildProcess.Run("tls", $"localhost:{port}") is var untrusted && untrusted.Contains("TlsCa") && !untrusted.Contains("start holdfastd"));
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    // The SDK's trimmer is a NuGet package. Its warnings come from these attributes, and from reflection.
    public static void NoPackageCallsCodeThatTrimmingOrAotWouldBreak()
    {
        foreach (var module in new[] { typeof(HoldfastClient).Module, typeof(LeaderService).Module })
        {
            using var file = new PEReader(File.OpenRead(module.Assembly.Location));
            var metadata = file.GetMetadataReader();
            // The members of generic types cannot be resolved without their context.
            var called = metadata.MemberReferences.Where(handle => metadata.GetMemberReference(handle).Parent.Kind == HandleKind.TypeReference)
                .Select(handle => module.ResolveMember(MetadataTokens.GetToken(handle))!).ToList();
            Check(called.Count > 10);
            foreach (var member in called)
            {
                var attributes = member.CustomAttributes.Concat(member.DeclaringType!.CustomAttributes).Select(attribute => attribute.AttributeType.Name).ToList();
                Check(!attributes.Exists(name => name is "RequiresUnreferencedCodeAttribute" or "RequiresDynamicCodeAttribute"
                    or "RequiresAssemblyFilesAttribute" or "DynamicallyAccessedMembersAttribute"), $"{member.DeclaringType}.{member.Name}");
            }
        }
    }

    private static int FreePort()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        return ((IPEndPoint)listener.LocalEndpoint).Port;
    }
}
