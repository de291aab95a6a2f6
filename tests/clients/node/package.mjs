// SPDX-License-Identifier: Apache-2.0
// Follows the README and the reference outside the checkout: the install commands, then each example.
import assert from 'node:assert/strict';
import {execFileSync} from 'node:child_process';
import {cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {resolve} from 'node:path';

const pages = ['README', 'REFERENCE'].map((name) => readFileSync(`client/node/${name}.md`, 'utf8')).join('');
const folder = mkdtempSync(`${tmpdir()}/holdfast-node-`);
const [checkout, cwd] = [`${folder}/checkout`, `${folder}/app`];
const env = {...process.env, HOLDFAST: checkout, HOLDFAST_TEST_BINARY: `${process.env.HOLDFAST_BIN}/holdfastd`,
  npm_config_audit: 'false', npm_config_prefer_offline: 'true', npm_config_loglevel: 'error'};
const run = (file, ...args) => execFileSync(file, args, {cwd, env, encoding: 'utf8', timeout: 600_000});

function blocks(language) {
  const found = [...pages.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 'gs'))].map((match) => match[1]);
  assert.ok(found.length, `the pages have no ${language} block`);
  return found;
}

try {
  for (const path of ['proto', 'client/node']) {
    cpSync(path, `${checkout}/${path}`, {recursive: true, filter: (file) => !/(node_modules|dist|schema\.json)$/.test(file)});
  }
  mkdirSync(cwd);
  writeFileSync(`${cwd}/package.json`, '{"private": true}');
  run('bash', '-ec', blocks('sh')[0]);
  rmSync(checkout, {recursive: true});
  assert.equal(readFileSync(`${cwd}/node_modules/holdfast-client/LICENSE`, 'utf8'), readFileSync('LICENSE', 'utf8'));
  assert.equal(readFileSync(`${cwd}/node_modules/holdfast-client/README.md`, 'utf8'), readFileSync('client/node/PACKAGE.md', 'utf8'));

  // These never close their client, so they also show that an idle one lets the process exit.
  const [first, ...others] = blocks('js');
  run(resolve('scripts/python'), '-B', resolve('tests/clients/first_example.py'), 'node', '--input-type=module', '-e', first);
  for (const code of others) {
    assert.match(run('node', '--input-type=module', '-e', code), code.includes('node:test') ? /pass 1\b/ : /fencing token \d+/);
  }
  assert.equal(run('node', '-e', "new (require('holdfast-client').Client)().withLock('k', (lock) => console.log(lock.held))"), 'true\n');
  cpSync('tests/clients/node/types.mts', `${cwd}/types.mts`);
  for (const code of blocks('ts')) {
    writeFileSync(`${cwd}/example.mts`, code);
    // With the first pair Node runs `await using` itself. With the second, TypeScript rewrites it.
    for (const [target, module] of [['esnext', 'nodenext'], ['es2022', 'node16']]) {
      run(resolve('client/node/node_modules/.bin/tsc'), '--strict', '--skipLibCheck', '--target', target, '--module', module, 'example.mts', 'types.mts');
      assert.match(run('node', 'example.mjs'), /fencing tokens \[ \d+, \d+ \]/);
    }
  }
} finally {
  rmSync(folder, {recursive: true});
}
