/** Checks that the protocol documentation covers every call and field in the schemas. */
import { describe, expect, it } from 'vitest';
import type { z } from 'zod';
import { LIBP2P_PROTOCOLS } from '../../../protocol/wire/limits.js';
import { expectSection, listProjectFiles, readProjectFile } from '../../fixtures/docs/markdown.js';
import { loadProtocolDefinitions } from '../../fixtures/fuzz/calls.js';
import { formatSchemaShapes } from './shapes.js';

const PAGE = 'docs/design/protocol/messages.md';
/** Documentation pages for the protocols that have no page under their own name. */
const PAGES: Record<string, string[]> = { members: ['register', 'membership'], release: ['README'] };

const { calls, channels } = await loadProtocolDefinitions();

const lines = (arrow: string, schema: z.ZodType) =>
  formatSchemaShapes(schema).map((shape) => `  - ${arrow} \`${shape}\``);
const exchange = (title: string, up: z.ZodType, down: z.ZodType) =>
  [`- **${title}**`, ...lines('→', up), ...lines('←', down)].join('\n');

describe('the pages of the protocol', () => {
  it('give the shape of each JSON message', () => {
    const parts = Object.entries(LIBP2P_PROTOCOLS).flatMap(([name, id]) => {
      const exchanges = [
        ...calls
          .filter(({ protocol }) => protocol === name)
          .map((call) => exchange(call.name, call.request, call.response)),
        ...channels
          .filter(({ protocol }) => protocol === name)
          .map(({ up, down }) => exchange('conversation', up, down)),
      ];
      return exchanges.length === 0 ? [] : [`## \`${id}\`\n\n${exchanges.sort().join('\n')}`];
    });
    expectSection(PAGE, 'json', parts.join('\n\n'));
  });

  it('give each protobuf message', () => {
    const blocks = listProjectFiles('protocol/wire/messages', '.proto').map((file) => {
      return `\`\`\`proto\n${readProjectFile(file).replaceAll(' [jstype = JS_NUMBER]', '')}\`\`\``;
    });
    expectSection(PAGE, 'protobuf', blocks.join('\n\n'));
  });

  it('name each call on the page of its protocol', () => {
    const missing = calls.filter(({ protocol, name }) =>
      (PAGES[protocol] ?? [protocol]).every(
        (page) => !readProjectFile(`docs/design/protocol/${page}.md`).includes(`\`${name}\``),
      ),
    );
    expect(missing.map(({ protocol, name }) => `${protocol}: ${name}`)).toEqual([]);
  });
});
