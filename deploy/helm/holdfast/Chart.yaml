# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: holdfast
description: A distributed lock service on Redis, PostgreSQL, etcd or ZooKeeper
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.29.0-0"
keywords: [lock, redis, postgresql, etcd, zookeeper, grpc]
