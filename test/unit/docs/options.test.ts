import { describe, expect, it } from 'vitest';
import { COORDINATOR_ENVIRONMENT_PREFIX, COORDINATOR_OPTIONS } from '../../../coordinator/options.js';
import { NODE_OPTION_ENV_VAR_PREFIX, NODE_OPTIONS } from '../../../node/options.js';
import { VOLUNTEER_OPTION_ENV_VAR_PREFIX, VOLUNTEER_OPTIONS } from '../../../node/volunteer/options.js';
import { type OptionSpecs, toEnvironmentVariableName } from '../../../protocol/runtime/config/config.js';
import { escapeTableCell, expectSection, formatMarkdownTable, readDocSection } from '../../fixtures/docs/markdown.js';

const FILE = 'docs/reference/options.md';

function render(specs: OptionSpecs, prefix: string): string {
  return formatMarkdownTable(
    ['option', 'default', 'environment', 'takes effect', 'description'],
    Object.entries(specs).map(([name, { default: value, doc, secret, live }]) => [
      `\`${name}\``,
      `\`${escapeTableCell(JSON.stringify(value))}\``,
      `\`${toEnvironmentVariableName(prefix, name)}\``,
      live ? 'immediately' : 'after a restart',
      escapeTableCell(doc) + (secret ? ' Never shown by `config show`.' : ''),
    ]),
  );
}

describe('the options in docs/reference/options.md', () => {
  it.each([
    ['options of a node', NODE_OPTIONS, NODE_OPTION_ENV_VAR_PREFIX],
    ['options of a coordinator', COORDINATOR_OPTIONS, COORDINATOR_ENVIRONMENT_PREFIX],
    ['options of a volunteer', VOLUNTEER_OPTIONS, VOLUNTEER_OPTION_ENV_VAR_PREFIX],
  ] as const)('the %s match the program', (name, specs, prefix) => {
    expectSection(FILE, name, render(specs as OptionSpecs, prefix));
    const rows = readDocSection(FILE, name).split('\n').slice(2);
    expect(rows).toHaveLength(Object.keys(specs).length);
  });

  it('every option has a description', () => {
    const all: OptionSpecs = { ...NODE_OPTIONS, ...COORDINATOR_OPTIONS };
    expect(Object.entries(all).filter(([, { doc }]) => !/\w.*\.$/.test(doc))).toEqual([]);
  });
});
