/** Checks that docs/design/protocol/log.md lists the entry types and descriptions that the code defines. */
import { describe, it } from 'vitest';
import { LOG_ENTRY_DEFINITIONS, LOG_ENTRY_SCHEMA_VERSION } from '../../../protocol/account/entries.js';
import { expectSection, formatMarkdownTable } from '../../fixtures/docs/markdown.js';

describe('the entry types in docs/design/protocol/log.md', () => {
  it('are those that nodes read and write', () => {
    const rows = Object.entries(LOG_ENTRY_DEFINITIONS).map(([type, { said }]) => [`\`${type}\``, said]);
    const version = `Each is of version ${LOG_ENTRY_SCHEMA_VERSION}.`;
    expectSection(
      'docs/design/protocol/log.md',
      'entry types',
      `${formatMarkdownTable(['type', 'meaning'], rows)}\n\n${version}`,
    );
  });
});
