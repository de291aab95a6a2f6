# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
# This case keeps the server busy for seconds, and times out if it has to share the processor.
set(listing *.AListingHasEveryEntryAndNoLock/ZooKeeper)
holdfast_test(conformance LABEL conformance SOURCES ${sources}
  DEPS test_support holdfast_store_memory holdfast_store_redis holdfast_store_redlock holdfast_store_versioned
       holdfast_store_zookeeper holdfast_store_etcd holdfast_store_postgres TIMEOUT 600
  PARTS versioned=*/VersionedRecords zookeeper=*/ZooKeeper-${listing} zookeeper_listing=${listing}
        etcd=*/Etcd postgres=*/Postgres redis=*/Redis
        sentinel=*/RedisBehindSentinel cluster=*/RedisCluster moving_slots=*/RedisClusterWhileSlotsMove redlock=*/Redlock)
set_tests_properties(conformance_zookeeper_listing PROPERTIES RUN_SERIAL ON)
