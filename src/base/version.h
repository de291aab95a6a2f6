// SPDX-License-Identifier: Apache-2.0
//
// The version and commit of this build. A program that uses it links holdfast_version.
#pragma once

namespace holdfast {

// The text of the file VERSION, such as "1.2.3".
const char* Version();

// Such as "1a2b3c4", with "-dirty" if the checkout had changes, or "unknown".
const char* Commit();

// "1.2.3 (commit 1a2b3c4)", as --version prints it.
const char* VersionAndCommit();

}  // namespace holdfast
