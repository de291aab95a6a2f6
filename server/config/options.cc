// SPDX-License-Identifier: Apache-2.0
#include "server/config/options.h"

#include <cstdlib>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/config/option_table.h"
#include "server/config/store_factory.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// White space in the store URL and spaces in the prefix can decide where the locks are.
absl::string_view Trimmed(const OptionSpec& option, absl::string_view value) {
  if (option.name == "store") return value;
  if (option.name == "redis-prefix") return value.substr(0, value.find_last_not_of("\r\n") + 1);
  return absl::StripAsciiWhitespace(value);
}

bool Sets(const Given& given, absl::string_view name) {
  for (const auto& [option, values] : given) {
    if (option->name == name) return true;
  }
  return false;
}

// An empty variable counts as unset. For these two, that would silently select other locks.
absl::Status CheckEmptyVariables(const Environment& environment, const Given& flags,
                                 const Given& file, const Options& options) {
  if (environment("HOLDFAST_STORE") == "" && !Sets(flags, "store") && !Sets(file, "store")) {
    return Fail(Reason::kInvalidField, "store",
                "HOLDFAST_STORE is empty, so this daemon would share no locks with others. Set a "
                "store URL, or HOLDFAST_STORE=memory: to keep the embedded store");
  }
  const bool redis =
      absl::StartsWith(options.store, "redis") || absl::StartsWith(options.store, "redlock");
  if (environment("HOLDFAST_REDIS_PREFIX") == "" && redis && !Sets(flags, "redis-prefix") &&
      !options.redis_prefix.empty()) {
    return Fail(Reason::kInvalidField, "redis-prefix",
                absl::StrCat("HOLDFAST_REDIS_PREFIX is empty, which earlier releases ignored. "
                             "Unset it to keep the prefix '",
                             options.redis_prefix, "', or pass --redis-prefix= for no prefix"));
  }
  return absl::OkStatus();
}

absl::Status Apply(const Given& given, Options& options) {
  for (const auto& [option, said] : given) {
    if (option->repeatable) {
      option->clear(options);
    } else if (said.values.size() != 1) {
      return OptionError(
          *option, absl::StrCat(said.where, " takes one value, but has ", said.values.size()));
    }
    for (const std::string& value : said.values) {
      const absl::Status status = option->set(Trimmed(*option, value), options);
      if (status.ok()) continue;
      if (option->name == "store") {
        // Any part of a malformed URL may be a password, so none is quoted.
        return OptionError(*option, absl::StrCat(said.where, " is not valid: ", status.message()));
      }
      return OptionError(*option, absl::StrCat(said.where, ": '", Redacted(value),
                                               "' is not allowed; allowed: ", status.message()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

std::string Redacted(absl::string_view text) {
  const bool suspect =
      absl::StrContains(text, '@') || absl::StrContains(absl::AsciiStrToLower(text), "password=");
  return suspect ? absl::StrCat(text.substr(0, text.find_first_of(":=@")), "***")
                 : std::string(text);
}

std::optional<std::string> ProcessEnvironment(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  if (value == nullptr) return std::nullopt;
  return std::string(value);
}

namespace {

absl::StatusOr<Options> PutTogether(const std::vector<std::string>& arguments,
                                    const Environment& environment) {
  const absl::StatusOr<Given> flags = ReadFlags(arguments);
  if (!flags.ok()) return flags.status();
  Options options;
  absl::Status status = Apply(*flags, options);
  if (!status.ok()) return status;
  if (options.help || options.version) return options;

  const absl::StatusOr<Given> variables = ReadEnvironment(environment);
  if (!variables.ok()) return variables.status();
  // Which file it is depends on flags and environment, which are stronger than what it says: so
  // they are applied for the sake of `config` first, and again after it.
  options = Options();
  status = Apply(*variables, options);
  if (status.ok()) status = Apply(*flags, options);
  if (!status.ok()) return status;

  const absl::StatusOr<Given> file = options.config.empty() ? Given() : ReadFile(options.config);
  if (!file.ok()) return file.status();
  options = Options();
  for (const Given* source : {&*file, &*variables, &*flags}) {
    status = Apply(*source, options);
    if (!status.ok()) return status;
  }
  status = CheckEmptyVariables(environment, *flags, *file, options);
  if (!status.ok()) return status;
  if (options.require_shared_store && absl::StartsWith(options.store, "memory")) {
    const bool chosen = Sets(*flags, "store") || Sets(*variables, "store") || Sets(*file, "store");
    return Fail(
        Reason::kInvalidField, "store",
        absl::StrCat(
            "--require-shared-store: the embedded store would give this daemon locks of its own. ",
            chosen ? "Use Redis, PostgreSQL, etcd or ZooKeeper"
                   : "HOLDFAST_STORE is not set; if it comes from a Secret, check the name of the "
                     "key"));
  }
  return options;
}

// What one option by itself cannot know.
absl::Status CheckTls(const Options& options) {
  const auto missing = [](absl::string_view given, absl::string_view other) {
    return Fail(Reason::kInvalidField, other,
                absl::StrCat("--", given, " is given without --", other,
                             ": TLS needs a certificate and its key"));
  };
  if (options.tls_cert.empty() != options.tls_key.empty()) {
    return options.tls_key.empty() ? missing("tls-cert", "tls-key")
                                   : missing("tls-key", "tls-cert");
  }
  const bool clients_only = !options.tls_client_ca.empty() && options.tls_cert.empty();
  return clients_only ? missing("tls-client-ca", "tls-cert") : absl::OkStatus();
}

}  // namespace

absl::StatusOr<Options> LoadOptions(const std::vector<std::string>& arguments,
                                    const Environment& environment) {
  absl::StatusOr<Options> options = PutTogether(arguments, environment);
  if (!options.ok() || options->help || options->version) return options;
  const absl::Status status = CheckTls(*options);
  if (!status.ok()) return status;
  return options;
}

std::vector<std::string> ChangedOptions(const Options& before, const Options& now) {
  std::vector<std::string> names;
  for (const OptionSpec& option : OptionTable()) {
    if (option.name == "log-level" || option.get(before) == option.get(now)) continue;
    names.emplace_back(option.name);
  }
  return names;
}

}  // namespace holdfast::server
