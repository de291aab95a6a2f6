# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
holdfast_test(services LABEL conformance SOURCES ${sources} ${CMAKE_SOURCE_DIR}/server/rpc/completion_thread.cc
  DEPS test_support holdfast_store_versioned holdfast_store_zookeeper holdfast_store_etcd holdfast_store_postgres
  PARTS zookeeper=ZooKeeper*:*/ZooKeeper etcd=Etcd*:*/Etcd postgres=Postgres*:*/Postgres)
