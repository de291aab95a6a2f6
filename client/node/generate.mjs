// SPDX-License-Identifier: Apache-2.0
// Converts the protocol to the JSON schema that the package ships, so that users need no protoc.
import {writeFileSync} from 'node:fs';
import {fileURLToPath, URL} from 'node:url';
import protobuf from 'protobufjs';

const root = new protobuf.Root();
root.resolvePath = (_, file) => fileURLToPath(new URL(`../../proto/${file}`, import.meta.url));
writeFileSync(new URL('src/schema.json', import.meta.url), JSON.stringify(root.loadSync(['holdfast/v1/lock.proto', 'holdfast/v1/admin.proto', 'grpc/health/v1/health.proto'])));
