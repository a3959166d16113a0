import { expect, it } from 'vitest';
import { findToolStateProblem } from '../../../../../node/data/landings/tool-state.js';
import type { ToolParameter } from '../../../../../node/toolbox/tool.js';

const parameter = (name: string, type: string, more: object = {}): ToolParameter =>
  ({ name, type, label: name, ...more }) as ToolParameter;

it('takes a value that fits one of several cases while none is chosen, and refuses what fits none', () => {
  const cases = [
    { value: 'few', inputs: [parameter('limit', 'integer')] },
    { value: 'named', inputs: [parameter('limit', 'text')] },
  ];
  const form = [parameter('how', 'conditional', { test: parameter('which', 'select'), cases })];
  expect(findToolStateProblem(form, { how: { limit: 'all' } })).toBeUndefined();
  expect(findToolStateProblem(form, { how: { which: 'few', limit: 'all' } })).toMatchObject({ parameter: 'how|limit' });
  expect(findToolStateProblem(form, { how: { limit: {} } })).toMatchObject({ parameter: 'how|limit' });
  expect(findToolStateProblem(form, { how: { most: 1 } })).toMatchObject({ parameter: 'how|most' });
});
