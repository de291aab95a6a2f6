// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/keys.h"

#include <utility>

namespace holdfast::engine {

Key& Keys::FindOrAdd(const KeyName& name) {
  if (Key* const known = Find(name)) return *known;
  auto made = std::make_unique<Key>();
  made->id = env_.NewRecordId();
  made->name = name;
  Key& key = *made;
  all_.insert(std::move(made));
  return key;
}

Key* Keys::Find(const KeyName& name) const {
  const auto it = all_.find(name);
  return it == all_.end() ? nullptr : it->get();
}

Key* Keys::Find(LocalId id) const {
  Key* const* const found = busy_.Find(id);
  return found == nullptr ? nullptr : *found;
}

void Keys::NoteBusy(Key& key) {
  if (!std::exchange(key.work_.Mutable().is_indexed, true)) busy_.Add(key.id, &key);
}

void Keys::NoteQuiet(Key& key) {
  if (std::as_const(key.work_)->is_indexed) busy_.Take(key.id);
  key.work_.Clear();
}

void Keys::Forget(Key& key) {
  NoteQuiet(key);
  all_.erase(all_.find(key.name));
}

}  // namespace holdfast::engine
