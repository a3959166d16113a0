// Keeps the module paths and names of earlier releases importable: each row of moved.txt becomes a re-export in dist/.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));
const compiled = (source) => join(root, 'dist', source.replace(/\.ts$/, '.js'));

for (const row of readFileSync(join(root, 'bin/build/moved.txt'), 'utf8').split('\n')) {
  if (/^\s*(#|$)/.test(row)) continue;
  const [released, current, ...names] = row.trim().split(/\s+/);
  if (current === undefined || !existsSync(join(root, current)))
    throw new Error(`bin/build/moved.txt: the second column of "${row}" must name an existing source file.`);
  const folder = dirname(compiled(released));
  const list = names.map((name) => name.replace(/^(.+)=(.+)$/, '$2 as $1')).join(', ');
  const target = `./${relative(folder, compiled(current))}`;
  mkdirSync(folder, { recursive: true });
  appendFileSync(compiled(released), `\nexport ${list === '' ? '*' : `{ ${list} }`} from '${target}';\n`);
}
