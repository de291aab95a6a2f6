// SPDX-License-Identifier: Apache-2.0
//
// Checks whether an etcd store is reachable and set up safely for locks, and returns findings for
// `holdfast doctor`. src/store/diagnosis.h describes such checks.
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/etcd/etcd_url.h"

namespace holdfast::etcd {

Findings DiagnoseEtcd(const EtcdUrl& url, const ProbeTimer& timer);

}  // namespace holdfast::etcd
