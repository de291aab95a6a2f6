// SPDX-License-Identifier: Apache-2.0

using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Holdfast.Transport;

/// <summary>TLS and token settings. The files are read at each use, so that they can rotate.</summary>
internal sealed class Credentials(bool useTls, string? ca, string? cert, string? key, string? serverName, string? token, string? tokenFile)
{
    public void Validate(Address address)
    {
        if ((cert is null) != (key is null) || (cert is not null && ca is null && !useTls))
        {
            throw new ArgumentException("TlsCert and TlsKey require each other, and TlsCa or UseTls.");
        }
        try
        {
            var encrypted = ReadTls(address) is not null;
            if (ReadToken() is not null && !encrypted && !address.IsLocal)
            {
                throw new ArgumentException($"A bearer token for {address.Text} requires TLS: set TlsCa or UseTls.");
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new ArgumentException($"The TLS or token settings are unusable: {e.Message}", e);
        }
    }

    public string? ReadToken()
    {
        var text = (tokenFile is null ? token : File.ReadAllText(tokenFile))?.Trim();
        return text is "" || text.AsSpan().ContainsAnyExceptInRange('!', '~')
            ? throw new IOException($"{tokenFile ?? "the token"} is empty, or is not one word of printable ASCII")
            : text;
    }

    /// <summary>Returns null for plaintext.</summary>
    public SslClientAuthenticationOptions? ReadTls(Address address)
    {
        if ((ca is null && !useTls) || address.IsUnix) return null;
        var policy = new X509ChainPolicy
        {
            TrustMode = ca is null ? X509ChainTrustMode.System : X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        if (ca is not null) policy.CustomTrustStore.ImportFromPemFile(ca);
        if (ca is not null && policy.CustomTrustStore.Count == 0) throw new IOException($"{ca} has no PEM certificate");
        return new SslClientAuthenticationOptions
        {
            TargetHost = (serverName ?? address.Host).TrimEnd('.'),
            CertificateChainPolicy = policy,
            ClientCertificateContext = cert is null ? null : ReadIdentity(cert, key),
        };
    }

    private static SslStreamCertificateContext ReadIdentity(string cert, string? key)
    {
        var chain = new X509Certificate2Collection();
        chain.ImportFromPemFile(cert);
        var leaf = X509Certificate2.CreateFromPemFile(cert, key);
        // Windows cannot use a key that exists only in memory.
        if (OperatingSystem.IsWindows()) leaf = X509CertificateLoader.LoadPkcs12(leaf.Export(X509ContentType.Pkcs12), null);
        return SslStreamCertificateContext.Create(leaf, chain, offline: true);
    }
}
