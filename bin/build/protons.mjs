// Generates the protobuf codecs next to their .proto files. The codecs are not committed, but they are type-checked, so
// this script removes the unused parameter that the generator emits for messages without lists.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const folder = new URL('../../protocol/wire/messages/', import.meta.url).pathname;
const protons = new URL('../../node_modules/protons/dist/bin/protons.js', import.meta.url).pathname;
for (const name of readdirSync(folder).filter((file) => file.endsWith('.proto'))) {
  const source = join(folder, name);
  const target = join(folder, name.replace('.proto', '.pb.ts'));
  if (existsSync(target) && statSync(target).mtimeMs >= statSync(source).mtimeMs) continue;
  const run = spawnSync(process.execPath, [protons, source], { stdio: 'inherit' });
  if (run.status !== 0) process.exit(run.status ?? 1);
  const generated = join(folder, name.replace('.proto', '.ts'));
  writeFileSync(generated, `// Generated from ${name}.\n${removeUnusedParameters(readFileSync(generated, 'utf8'))}`);
  renameSync(generated, target);
}

function removeUnusedParameters(text) {
  const decoders = /\(reader, length, (?:prefix, )?opts = \{\}\)(?: =>)? \{[\s\S]*?\n {6}\}/g;
  return text.replace(decoders, (one) =>
    one.includes('opts.') || one.includes(', opts)') ? one : one.replace(', opts = {}', ''),
  );
}
