// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/listing.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/zookeeper/paths.h"

namespace holdfast::zookeeper {
namespace {

class Listing final : public std::enable_shared_from_this<Listing> {
 public:
  Listing(Session* session, ListingRequest request, std::function<void(FoundPage)> on_page)
      : session_(session), request_(std::move(request)), on_page_(std::move(on_page)) {
    const std::pair<std::string, std::string> at =
        absl::StrSplit(request_.cursor, absl::MaxSplits('/', 1));
    first_shard_ = at.first;
    after_ = at.second;
  }

  void Begin() {
    session_->Children(request_.folder, false, [self = shared_from_this()](Answer answer) {
      self->OnShards(std::move(answer));
    });
  }

 private:
  // The matching keys of one shard.
  struct Shard {
    std::string name;
    std::vector<std::string> keys;  // encoded and sorted
  };

  void OnShards(Answer answer) {
    if (answer.code == ZNONODE) return on_page_({});
    if (answer.code != ZOK) return on_page_({.code = answer.code});
    std::sort(answer.children.begin(), answer.children.end());
    for (std::string& name : answer.children) {
      if (name < first_shard_) continue;
      if (shards_.size() == request_.max_shards) {
        page_.next_cursor = name + "/";
        break;
      }
      shards_.push_back({std::move(name), {}});
    }
    pending_ = shards_.size();
    if (pending_ == 0) return on_page_({});
    for (Shard& shard : shards_) {
      session_->Children(absl::StrCat(request_.folder, "/", shard.name), false,
                         [self = shared_from_this(), &shard](Answer found) {
                           self->OnKeys(shard, std::move(found));
                         });
    }
  }

  void OnKeys(Shard& shard, Answer answer) {
    if (answer.code != ZOK && answer.code != ZNONODE) page_.code = answer.code;
    for (std::string& encoded : answer.children) {
      if (shard.name == first_shard_ && encoded <= after_) continue;
      const std::optional<std::string> key = DecodeName(encoded);
      if (key.has_value() && absl::StartsWith(*key, request_.prefix)) {
        shard.keys.push_back(std::move(encoded));
      }
    }
    std::sort(shard.keys.begin(), shard.keys.end());
    if (--pending_ > 0) return;
    if (page_.code != ZOK) return on_page_({.code = page_.code});
    ReadRecords();
  }

  void ReadRecords() {
    std::vector<std::string> paths;
    for (const Shard& shard : shards_) {
      for (const std::string& key : shard.keys) {
        std::string name = absl::StrCat(shard.name, "/", key);
        if (paths.size() == request_.max_records) return Read(paths, last_);
        paths.push_back(absl::StrCat(request_.folder, "/", name));
        last_ = std::move(name);
      }
    }
    Read(paths, page_.next_cursor);
  }

  void Read(const std::vector<std::string>& paths, const std::string& next_cursor) {
    page_.next_cursor = next_cursor;
    pending_ = paths.size();
    if (pending_ == 0) return on_page_(std::move(page_));
    for (const std::string& path : paths) {
      session_->Get(path, false, [self = shared_from_this(), path](Answer answer) {
        self->OnRecord(path, std::move(answer));
      });
    }
  }

  void OnRecord(const std::string& path, Answer answer) {
    if (answer.code == ZOK) {
      page_.records.push_back({path, DecodeName(path.substr(path.rfind('/') + 1)).value_or(""),
                               std::move(answer.data), answer.stat});
    } else if (answer.code != ZNONODE) {
      page_.code = answer.code;
    }
    if (--pending_ > 0) return;
    if (page_.code != ZOK) page_ = {.code = page_.code};
    on_page_(std::move(page_));
  }

  Session* const session_;
  const ListingRequest request_;
  const std::function<void(FoundPage)> on_page_;
  std::string first_shard_;
  std::string after_;  // the first shard is listed after this key
  std::vector<Shard> shards_;
  std::string last_;
  size_t pending_ = 0;  // responses
  FoundPage page_;
};

}  // namespace

void ListRecords(Session* session, ListingRequest request, std::function<void(FoundPage)> on_page) {
  std::make_shared<Listing>(session, std::move(request), std::move(on_page))->Begin();
}

}  // namespace holdfast::zookeeper
