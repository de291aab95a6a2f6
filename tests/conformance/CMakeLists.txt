# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(conformance LABEL conformance SOURCES ${sources} ${CMAKE_SOURCE_DIR}/server/rpc/completion_thread.cc
  DEPS test_support holdfast_store_memory holdfast_store_redis holdfast_store_redlock holdfast_store_versioned
       holdfast_store_zookeeper holdfast_store_etcd holdfast_store_postgres
  PARTS versioned=*/VersionedRecords zookeeper=*/ZooKeeper
        etcd=*/Etcd postgres=*/Postgres redis=*/Redis
        sentinel=*/RedisBehindSentinel cluster=*/RedisCluster moving_slots=*/RedisClusterWhileSlotsMove redlock=*/Redlock)
