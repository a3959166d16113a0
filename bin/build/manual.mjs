// Renders the manual into dist/manual, from where both programs serve it.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildManualSite } from './manual/site.mjs';
import { recordBundle } from './packages.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));
const folder = join(root, 'dist/manual');

const { files, script } = await buildManualSite(root);
rmSync(folder, { recursive: true, force: true });
for (const [path, content] of files) {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), content);
}
recordBundle('dist/manual', [script]);
