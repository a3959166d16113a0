/** Checks that docs/design/protocol/log.md lists the entry types and descriptions that the code defines. */
import { describe, it } from 'vitest';
import { ENTRY_DEFINITIONS, ENTRY_VERSION } from '../../../protocol/account/entries.js';
import { expectSection, table } from '../../fixtures/docs/markdown.js';

describe('the entry types in docs/design/protocol/log.md', () => {
  it('are those that nodes read and write', () => {
    const rows = Object.entries(ENTRY_DEFINITIONS).map(([type, { said }]) => [`\`${type}\``, said]);
    const version = `Each is of version ${ENTRY_VERSION}.`;
    expectSection('docs/design/protocol/log.md', 'entry types', `${table(['type', 'meaning'], rows)}\n\n${version}`);
  });
});
