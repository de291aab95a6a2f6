// SPDX-License-Identifier: Apache-2.0
//
// The checks of an etcd store. See src/store/diagnosis.h.
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/etcd/etcd_url.h"

namespace holdfast::etcd {

Findings DiagnoseEtcd(const EtcdUrl& url, const ProbeTimer& timer);

}  // namespace holdfast::etcd
