/** Tests the redaction of node paths in command lines shown to non-admin users. */
import { expect, it } from 'vitest';
import { redactNodePaths } from '../../../../node/data/datasets/command-line.js';

const BLOB = `aa/bafkr4i${'a'.repeat(52)}`;
const RUN = 'jobs/00000000000000a1-1';

it.each([
  `cat 'DATA/blobs/${BLOB}' > 'DATA/${RUN}/outputs/a.dat'`,
  `/usr/bin/sort /etc/words -oDATA/${RUN}/outputs/a.dat`,
  `python DATA/tools/mine/a.py --in=DATA/blobs/${BLOB},DATA/blobs/${BLOB}`,
  `cat "DATA/${BLOB}" DATA/${RUN}/working/tool-data/a`,
  'ln -s DATA/tool-data/managed/hg38.fa .',
  'DATA/tools/toolshed.example.org/iuc/a/run.sh 2>/dev/null',
  "sed 's/a/b/' /usr/share/words",
])('redacts only the data folder in: %s', (line) => {
  for (const folder of ['/var/lib/galaxy-node', '/srv/our galaxy', '/data']) {
    const shown = redactNodePaths(line.replaceAll('DATA', folder));
    expect(shown).toBe(line.replaceAll('DATA', '[data]'));
    expect(redactNodePaths(shown)).toBe(shown);
  }
});
