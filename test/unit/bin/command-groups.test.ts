import { expect, it } from 'vitest';
import { createCoordinatorProgram } from '../../../bin/coordinator-commands/program.js';
import { createNodeProgram } from '../../../bin/node-commands/program.js';

it.each([
  ['galaxy-node', createNodeProgram],
  ['galaxy-coordinator', createCoordinatorProgram],
])('the help of %s begins with init and start, and has a group for every task', (_name, createProgram) => {
  const groups = createProgram()
    .helpInformation()
    .split('\n\n')
    .slice(3)
    .map((text) => ({ heading: text.split('\n')[0], commands: text.match(/(?<=^ {2})[a-z-]+/gm) ?? [] }));
  expect(groups[0]?.commands.slice(0, 2)).toEqual(['init', 'start']);
  expect(groups.at(-1)).toEqual({ heading: 'Other commands:', commands: ['completion', 'manual', 'help'] });
  expect(groups.filter(({ commands }) => commands.length > 8)).toEqual([]);
});
