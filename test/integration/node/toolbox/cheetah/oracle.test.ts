import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import {
  readTemplateCases,
  TEMPLATE_CASE_FILES,
  TEMPLATE_CASE_VARIABLES,
  tryRenderTemplate,
} from '../../../../fixtures/node/toolbox/cheetah/render.js';
import { CheetahOracle, type CheetahOracleResult, itWithCheetah } from '../../../../support/cheetah-oracle.js';
import { arbitraryTemplate, arbitraryTemplateVariables } from './templates.js';

let oracle: CheetahOracle;
beforeAll(() => {
  oracle = new CheetahOracle();
});
afterAll(() => oracle.stop());

const short = (answer: CheetahOracleResult) => ('output' in answer ? answer : { type: answer.type });

describe('compared with real Cheetah', () => {
  itWithCheetah.each(TEMPLATE_CASE_FILES)('the expected results in %s match Cheetah', async (file) => {
    for (const { name, template, output, error } of readTemplateCases(file)) {
      const answer = short(await oracle.render(template, TEMPLATE_CASE_VARIABLES));
      expect({ name, ...answer }).toEqual({ name, ...(output === undefined ? { type: error } : { output }) });
    }
  });

  itWithCheetah('generated templates give the same output and errors', async () => {
    await fc.assert(
      fc.property(arbitraryTemplate, arbitraryTemplateVariables, async (template, given) => {
        expect(tryRenderTemplate(template, given)).toEqual(short(await oracle.render(template, given)));
      }),
      { numRuns: 600, seed: 20190501 },
    );
  });
});
