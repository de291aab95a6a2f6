// SPDX-License-Identifier: Apache-2.0
#include "server/process/log.h"

#include <pthread.h>
#include <spdlog/async.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

#include <csignal>

#include <algorithm>
#include <atomic>
#include <memory>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/process/crash_report.h"
#include "server/process/library_log.h"
#include "src/base/limits.h"
#include "src/base/terminal_text.h"

namespace holdfast::server {
namespace {

// What would break a line or a terminal; an apostrophe does neither.
std::string EscapeLine(absl::string_view text) {
  return EscapeUnicodeControls(absl::StrReplaceAll(absl::Utf8SafeCEscape(text), {{"\\'", "'"}}));
}

constexpr char kJsonPattern[] = R"({"time":"%Y-%m-%dT%H:%M:%S.%eZ",%v})";
constexpr char kAuditLogger[] = "audit";

std::atomic<LogFormat> g_format{LogFormat::kText};

spdlog::level::level_enum SpdlogLevel(LogLevel level) {
  switch (level) {
    case LogLevel::kError:
      return spdlog::level::err;
    case LogLevel::kWarn:
      return spdlog::level::warn;
    case LogLevel::kInfo:
      return spdlog::level::info;
    case LogLevel::kDebug:
      return spdlog::level::debug;
  }
  return spdlog::level::info;
}

absl::string_view LevelName(LogLevel level) {
  switch (level) {
    case LogLevel::kError:
      return "error";
    case LogLevel::kWarn:
      return "warn";
    case LogLevel::kInfo:
      return "info";
    case LogLevel::kDebug:
      return "debug";
  }
  return "info";
}

std::string JsonString(absl::string_view text) {
  return EscapeUnicodeControls(nlohmann::json(std::string(text))
                                   .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

std::string TextValue(absl::string_view value) {
  const auto is_special = [](char c) {
    return absl::ascii_iscntrl(static_cast<unsigned char>(c)) || absl::StrContains(" \"=\\\xc2", c);
  };
  const bool plain = !value.empty() && std::ranges::none_of(value, is_special) &&
                     EscapeUnicodeControls(value).size() == value.size();
  return plain ? std::string(value) : absl::StrCat("\"", EscapeLine(value), "\"");
}

void Write(LogLevel level, absl::string_view message, LogFields fields) {
  spdlog::logger* logger = spdlog::default_logger_raw();
  if (!logger->should_log(SpdlogLevel(level))) return;
  const std::string line =
      RenderLine(g_format.load(std::memory_order_relaxed), level, message, fields);
  logger->log(SpdlogLevel(level), spdlog::string_view_t(line.data(), line.size()));
}

// Says how many lines are missing where they are.
class Sink final : public spdlog::sinks::stderr_sink_mt {
 public:
  using Base = spdlog::sinks::stderr_sink_mt;

  // `queue` is what calls it, so it is there.
  Sink(spdlog::details::thread_pool* queue, LogFormat format) : queue_(*queue), format_(format) {}

  void log(const spdlog::details::log_msg& message) override {
    const size_t dropped = queue_.overrun_counter();
    if (dropped > told_) {
      const std::string line = RenderLine(
          format_, LogLevel::kWarn, "log lines were dropped because the log is read too slowly",
          {{"lines", absl::StrCat(dropped - told_)}});
      spdlog::details::log_msg gap = message;
      gap.payload = line;
      told_ = dropped;
      Base::log(gap);
    }
    Base::log(message);
  }

 private:
  spdlog::details::thread_pool& queue_;
  const LogFormat format_;
  static inline size_t told_ = 0;  // by any sink; the queue's one thread's
};

// With a thread that writes. Signals are for others.
std::shared_ptr<spdlog::details::thread_pool> MakeQueue() {
  const sigset_t all = AllSignalsButCrashes();
  sigset_t before;
  pthread_sigmask(SIG_SETMASK, &all, &before);
  spdlog::init_thread_pool(limits::kMaxQueuedLogLines, 1);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return spdlog::thread_pool();
}

}  // namespace

void InitLog(LogLevel level, LogFormat format) {
  g_format.store(format, std::memory_order_relaxed);
  const auto queue = MakeQueue();
  auto logger = std::make_shared<spdlog::async_logger>(
      "holdfastd", std::make_shared<Sink>(queue.get(), format), queue,
      spdlog::async_overflow_policy::overrun_oldest);
  const char* pattern = format == LogFormat::kJson ? kJsonPattern : "%Y-%m-%dT%H:%M:%S.%eZ %v";
  logger->set_pattern(pattern, spdlog::pattern_time_type::utc);
  logger->set_level(SpdlogLevel(level));
  spdlog::set_default_logger(std::move(logger));
  auto audit = std::make_shared<spdlog::async_logger>(
      kAuditLogger, std::make_shared<Sink>(queue.get(), LogFormat::kJson), queue,
      spdlog::async_overflow_policy::overrun_oldest);
  audit->set_pattern(kJsonPattern, spdlog::pattern_time_type::utc);
  spdlog::register_logger(std::move(audit));
  CaptureLibraryLogs();
}

void ChangeLogLevel(LogLevel level) { spdlog::default_logger_raw()->set_level(SpdlogLevel(level)); }

void LogError(absl::string_view message, LogFields fields) {
  Write(LogLevel::kError, message, fields);
}
void LogWarn(absl::string_view message, LogFields fields) {
  Write(LogLevel::kWarn, message, fields);
}
void LogInfo(absl::string_view message, LogFields fields) {
  Write(LogLevel::kInfo, message, fields);
}
void LogDebug(absl::string_view message, LogFields fields) {
  Write(LogLevel::kDebug, message, fields);
}

void WriteAuditLine(absl::Span<const LogField> fields) {
  const std::shared_ptr<spdlog::logger> logger = spdlog::get(kAuditLogger);
  if (logger == nullptr) return;
  std::string line = R"("level":"audit")";
  for (const LogField& field : fields) {
    absl::StrAppend(&line, ",", JsonString(field.name), ":", JsonString(field.value));
  }
  logger->log(spdlog::level::info, spdlog::string_view_t(line.data(), line.size()));
}

std::string RenderLine(LogFormat format, LogLevel level, absl::string_view message,
                       LogFields fields) {
  std::string line;
  if (format == LogFormat::kJson) {
    line = absl::StrCat("\"level\":\"", LevelName(level), "\",\"message\":", JsonString(message));
    for (const LogField& field : fields) {
      absl::StrAppend(&line, ",", JsonString(field.name), ":", JsonString(field.value));
    }
    return line;
  }
  // A message may quote what a client or a store said: keep it on its line.
  line = absl::StrCat(LevelName(level),
                      level == LogLevel::kWarn || level == LogLevel::kInfo ? "  " : " ",
                      EscapeLine(message));
  for (const LogField& field : fields) {
    absl::StrAppend(&line, " ", field.name, "=", TextValue(field.value));
  }
  return line;
}

}  // namespace holdfast::server
