// SPDX-License-Identifier: Apache-2.0
//
// The ops that a hold remembers, and whose they are. A session's are known to its daemon only, and
// are whoever's asks; that of a bare lease is one attempt's, which has a hold id of its own, until
// another is told of it, too.
#pragma once

#include <string>

#include "src/base/store_types.h"
#include "src/store/table/lock_record.h"

namespace holdfast::table {

bool Remembers(const HoldRecord& hold, const SharedText& op_id);

// Whether an op that is not remembered may have been all the same.
bool MayHaveForgotten(const HoldRecord& hold);

void Remember(HoldRecord& hold, const SharedText& op_id, const SharedText& attempt);

// It is undone. It keeps its place, so that MayHaveForgotten() stays true.
void Forget(HoldRecord& hold, const SharedText& op_id);

// Of an op that is remembered: whether only that attempt was told of it. The hold's own id stands
// for whichever it was: by that a grant is named once it was told.
bool IsOf(const HoldRecord& hold, const SharedText& op_id, const SharedText& attempt);

// Another attempt is told of it.
void Share(HoldRecord& hold, const SharedText& op_id);

// Records why a hold of a resumable session was revoked, for the daemon at which it is resumed. The
// first reason stays.
void Revoke(HoldRecord& hold, LossReason reason);
std::optional<LossReason> RevocationOf(const HoldRecord& hold);

}  // namespace holdfast::table
