// SPDX-License-Identifier: Apache-2.0
// Builds the package in the current directory. npm always packs README.md, whose links work only in a checkout,
// so this packs a copy that has PACKAGE.md in its place.
import {execSync} from 'node:child_process';
import {cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {join} from 'node:path';
import {fileURLToPath, URL} from 'node:url';

const source = fileURLToPath(new URL('.', import.meta.url));
execSync('npm run --silent build', {cwd: source, stdio: 'inherit'});

const manifest = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'));
delete manifest.scripts; // The copy has no sources to build.
const copy = mkdtempSync(join(tmpdir(), 'holdfast-pack-'));
try {
  writeFileSync(join(copy, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  for (const name of [...manifest.files, 'LICENSE']) cpSync(join(source, name), join(copy, name), {recursive: true});
  cpSync(join(source, 'PACKAGE.md'), join(copy, 'README.md'));
  execSync('npm pack --loglevel=error', {cwd: copy, stdio: 'inherit', env: {...process.env, npm_config_pack_destination: process.cwd()}});
} finally {
  rmSync(copy, {recursive: true});
}
