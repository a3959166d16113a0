import { expect, it } from 'vitest';
import { findToolStateProblem } from '../../../../../node/data/landings/tool-state.js';
import type { ToolParameter } from '../../../../../node/toolbox/tool.js';

const parameter = (name: string, type: string, more: object = {}): ToolParameter =>
  ({ name, type, label: name, ...more }) as ToolParameter;

it('accepts a value that is valid for any case if none is selected, and rejects other values', () => {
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
