import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { outcome, readTable, tableNames, tables } from '../../../../fixtures/node/toolbox/cheetah/render.js';
import { type Answer, CheetahOracle, itWithCheetah } from '../../../../support/cheetah-oracle.js';
import { names, templates } from './templates.js';

let oracle: CheetahOracle;
beforeAll(() => {
  oracle = new CheetahOracle();
});
afterAll(() => oracle.stop());

const short = (answer: Answer) => ('output' in answer ? answer : { type: answer.type });

describe('compared with real Cheetah', () => {
  itWithCheetah.each(tables)('the expected results in %s match Cheetah', async (file) => {
    for (const { name, template, output, error } of readTable(file)) {
      const answer = short(await oracle.render(template, tableNames));
      expect({ name, ...answer }).toEqual({ name, ...(output === undefined ? { type: error } : { output }) });
    }
  });

  itWithCheetah('generated templates give the same output and errors', async () => {
    await fc.assert(
      fc.asyncProperty(templates, names, async (template, given) => {
        expect(outcome(template, given)).toEqual(short(await oracle.render(template, given)));
      }),
      { numRuns: 600, seed: 20190501 },
    );
  });
});
