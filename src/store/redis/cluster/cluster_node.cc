// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_node.h"

namespace holdfast::redis {

void ClusterNode::Submit(StoreRequest&& request) {
  if (was_tried_) {
    store_->Submit(std::move(request));
  } else {
    early_.push_back(std::move(request));
  }
}

void ClusterNode::SubmitEarly() {
  was_tried_ = true;
  for (StoreRequest& request : std::exchange(early_, {})) store_->Submit(std::move(request));
}

void ClusterNode::OnStoreEvent(StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kUp) {
    up_ = true;
    SubmitEarly();
    owner_.OnNodeUp(*this);
  } else if (event.kind == StoreEvent::Kind::kDown) {
    up_ = false;
    SubmitEarly();
    owner_.OnNodeDown(*this, event.detail);
  } else {
    owner_.OnNodeEvent(*this, std::move(event));
  }
}

}  // namespace holdfast::redis
