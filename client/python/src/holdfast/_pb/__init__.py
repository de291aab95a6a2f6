# SPDX-License-Identifier: Apache-2.0
"""Generated messages, in a private pool so that they cannot clash with an application's own stubs."""

from google.protobuf import descriptor_pool, duration_pb2

POOL = descriptor_pool.DescriptorPool()
POOL.AddSerializedFile(duration_pb2.DESCRIPTOR.serialized_pb)
