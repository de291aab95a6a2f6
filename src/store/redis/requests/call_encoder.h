// SPDX-License-Identifier: Apache-2.0
//
// Writes a script call (a Command of scripting/pipeline.h) in Redis's wire format. For a renewal it
// adds its prediction of the server's time and its copy of the hold's record
// (protocol/known_records.h), so that the script only has to verify them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "src/store/redis/failover/server_clock.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/scripting/pipeline.h"

namespace holdfast::redis {

class CallEncoder {
 public:
  // Everything outlives it. `daemon` names this daemon in wait queues.
  CallEncoder(const ScriptSet& scripts, const ServerClock& server_clock, const std::string& daemon)
      : scripts_(scripts), server_clock_(server_clock), daemon_(daemon) {}

  // Encodes any call but Script::kRegistry and Script::kPublish. `marker` is the value by which the
  // script detects lost data. `head` is EVALSHA or EVAL, and `script` the digest or the text.
  void Encode(const Command& command, const std::string& marker, const KeyLayout& layout,
              absl::string_view head, absl::string_view script, RespWriter* out);

  // Tracks the greatest fencing token that was granted. A server that has lost data continues above
  // it.
  void NoteToken(int64_t token) { greatest_token_ = std::max(greatest_token_, token); }
  int64_t greatest_token() const { return greatest_token_; }

  // The hold's record in the store, if it is known.
  KnownRecord RecordOf(const RenewOp& op) const;
  // The records of sessionless locks. The engine remembers those of sessions (RenewalNote).
  KnownRecords& sessionless_records() { return records_; }
  // Whether a cluster also has daemons that know no ledger (scripts/lib/ledger.lua).
  bool mixed() const { return mixed_; }
  void set_mixed(bool mixed) { mixed_ = mixed; }

 private:
  int64_t Cautious() const { return mixed_ ? -server_clock_.Cautious() : server_clock_.Cautious(); }
  void EncodeRenewals(const Command& command, const std::string& marker, const KeyLayout& layout,
                      RespWriter* out);

  const ScriptSet& scripts_;
  const ServerClock& server_clock_;
  const std::string& daemon_;
  StringPacker packer_;
  RenewalPackers renewal_packers_;
  KnownRecords records_;
  int64_t greatest_token_ = 0;  // that was granted
  bool mixed_ = false;
};

}  // namespace holdfast::redis
