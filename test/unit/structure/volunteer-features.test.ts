/** Makes whoever changes the code behind a volunteer's feature decide whether its revision must rise. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';

/** The files below node/ of each feature, and the digest with which its revision was last reviewed. */
const REVIEWED: [feature: string, files: RegExp, digest: string][] = [
  [
    'run',
    /^jobs\/(handler\/(collector|run-environment|tool-exit)|outputs\/(collect|failure-detection|outcome))\.ts/,
    '263c372d',
  ],
  ['wrappers', /^jobs\/(runners\/wrapper-environment|outputs\/encoding-note)\.ts/, 'e1cbd95b'],
  ['discovery', /^jobs\/(outputs\/(discover|fitted-list|provided-metadata)|run-folder\/glob)/, '8cdd4ecc'],
  ['sniffing', /^formats\/datatypes\/(sniff|prefix)/, 'c76a24e3'],
  [
    'metadata',
    /^formats\/datatypes\/(metadata|inspect\.|peek|blurb|(interval-)?columns|line-|\w+-header|datatype-registry)|^jobs\/outputs\/index-files/,
    'f5adce5c',
  ],
];
const IMPORTS_AND_COMMENTS = /^import [^;]*;|^ *\/\*[\s\S]*?\*\/|^ *\/\/.*/gm;

const root = join(packageRoot(), 'node');
const sources = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.ts'));

it.each(REVIEWED)('the revision of the feature %s was reviewed for its present code', (_feature, files, digest) => {
  const hash = createHash('sha256');
  for (const path of sources.filter((one) => files.test(one)).sort())
    hash.update(readFileSync(join(root, path), 'utf8').replace(IMPORTS_AND_COMMENTS, '').replace(/\s+/g, ' '));
  const advice =
    "If a job's result can now differ from the last release's, raise the narrowest revision in node/jobs/volunteers/compatibility.ts. In any case, copy the new digest into this test";
  expect(hash.digest('hex').slice(0, 8), advice).toBe(digest);
});
