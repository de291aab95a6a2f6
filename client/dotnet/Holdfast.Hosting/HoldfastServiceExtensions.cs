// SPDX-License-Identifier: Apache-2.0

using Holdfast;
using Holdfast.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Microsoft.Extensions.DependencyInjection;

/// <summary>Registers Holdfast with a host.</summary>
public static partial class HoldfastServiceExtensions
{
    private const string Name = "Holdfast";

    /// <summary>
    /// Registers one <see cref="IHoldfastClient"/>, with options from the configuration section <c>Holdfast</c> and then from
    /// <paramref name="configure"/>. Wrong options stop the host from starting; a missing daemon does not.
    /// </summary>
    public static IServiceCollection AddHoldfast(this IServiceCollection services, Action<HoldfastOptions>? configure = null)
    {
        services.AddLogging().AddOptions<HoldfastOptions>().ValidateOnStart();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IConfigureOptions<HoldfastOptions>, Setup>());
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IValidateOptions<HoldfastOptions>, Setup>());
        services.TryAddSingleton(provider => new HoldfastClient(provider.GetRequiredService<IOptions<HoldfastOptions>>().Value));
        services.TryAddSingleton<IHoldfastClient>(provider => provider.GetRequiredService<HoldfastClient>());
        return configure is null ? services : services.Configure(configure);
    }

    /// <summary>Registers the client, and also reads its options from <paramref name="section"/>.</summary>
    public static IServiceCollection AddHoldfast(this IServiceCollection services, IConfiguration section)
    {
        ArgumentNullException.ThrowIfNull(section);
        return services.AddHoldfast(options => Bind(section, options));
    }

    /// <summary>
    /// Adds a check that a daemon is ready to grant locks. By default a failure is only degraded, and is reported within
    /// 800 ms, so that a lock outage does not take the application out of service.
    /// </summary>
    public static IHealthChecksBuilder AddHoldfast(
        this IHealthChecksBuilder builder, string name = "holdfast", HealthStatus failureStatus = HealthStatus.Degraded,
        IEnumerable<string>? tags = null, TimeSpan? timeout = null)
    {
        builder.Services.AddHoldfast().TryAddSingleton<HoldfastHealthCheck>();
        // A Kubernetes probe fails after 1 s by default.
        return builder.AddCheck<HoldfastHealthCheck>(name, failureStatus, tags, timeout ?? TimeSpan.FromMilliseconds(800));
    }

    private static void Bind(IConfiguration section, HoldfastOptions options) => section.Bind(options, binder => binder.ErrorOnUnknownConfiguration = true);

    [LoggerMessage(EventId = 1, Level = LogLevel.Warning, Message = "{Warning}")]
    private static partial void Warn(ILogger logger, string warning, Exception? exception);

    private sealed class Setup(ILoggerFactory loggers, IEnumerable<ILoggerProvider> providers, IConfiguration? configuration = null)
        : IConfigureOptions<HoldfastOptions>, IValidateOptions<HoldfastOptions>
    {
        public void Configure(HoldfastOptions options)
        {
            if (configuration is not null) Bind(configuration.GetSection(Name), options);
            var logger = loggers.CreateLogger(Name);
            options.OnWarning ??= (message, exception) =>
            {
                // A logging library can replace the factory and register no provider.
                if (providers.Any() || logger.IsEnabled(LogLevel.Warning)) Warn(logger, message, exception);
                else Console.Error.WriteLine($"holdfast: {message} {exception}".TrimEnd());
            };
        }

        public ValidateOptionsResult Validate(string? name, HoldfastOptions options)
        {
            try
            {
                new HoldfastClient(options).Dispose(); // does not connect
                return ValidateOptionsResult.Success;
            }
            catch (ArgumentException e)
            {
                return ValidateOptionsResult.Fail($"{Name}: {e.Message}");
            }
        }
    }
}
