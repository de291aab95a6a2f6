// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/keys.h"

#include <utility>

namespace holdfast::engine {

const Key& Keys::Of(const KeyName& name) {
  if (const Key* const known = Find(name)) return *known;
  auto made = std::make_unique<Key>();
  made->id = turn_.NewRecordId();
  made->name = name;
  const Key& key = *made;
  all_.insert(std::move(made));
  return key;
}

const Key* Keys::Find(const KeyName& name) const {
  const auto it = all_.find(name);
  return it == all_.end() ? nullptr : it->get();
}

const Key* Keys::Find(LocalId id) const {
  const Key* const* const found = busy_.Find(id);
  return found == nullptr ? nullptr : *found;
}

void Keys::NoteBusy(const Key& key) {
  if (!std::exchange(key.work_.Make().is_known, true)) busy_.Add(key.id, &key);
}

void Keys::NoteQuiet(const Key& key) {
  if (std::as_const(key.work_)->is_known) busy_.Take(key.id);
  key.work_.Clear();
}

void Keys::Forget(const Key& key) {
  NoteQuiet(key);
  all_.erase(all_.find(key.name));
}

}  // namespace holdfast::engine
