// SPDX-License-Identifier: Apache-2.0
// Under Wine, Node cannot open a Linux pipe as a standard stream, but it can read and write the descriptor.
const fs = require('node:fs');
const {Writable} = require('node:stream');

function output(fd) {
  return new Writable({write: (chunk, _, done) => done(fs.writeFileSync(fd, chunk))});
}

Object.defineProperties(process, {
  stdin: {value: fs.createReadStream('', {fd: 0})},
  stdout: {value: output(1)},
  stderr: {value: output(2)},
});
