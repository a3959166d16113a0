/** Makes the pages that messages cite, such as docs/tools/routing.md, readable from any folder of a terminal. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../protocol/runtime/package.js';

const CITED_PAGE = /(?<=^|[\s(])docs\/\w+\/[\w/.-]+\.md\b/g;

/** Replaces each cited page by the full path of its file in this installation. */
export function withManualPaths(text: string): string {
  return text.replace(CITED_PAGE, (page) => {
    const file = join(packageRoot(), page);
    return existsSync(file) ? file : page;
  });
}
