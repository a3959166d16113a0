import { describe, expect, it } from 'vitest';
import {
  readTemplateCases,
  TEMPLATE_CASE_FILES,
  TEMPLATE_CASE_VARIABLES,
  tryRenderTemplate,
} from '../../../../fixtures/node/toolbox/cheetah/render.js';

describe.each(TEMPLATE_CASE_FILES)('templates of %s render as Cheetah renders them', (file) => {
  it.each(readTemplateCases(file))('$name', ({ template, output, error }) => {
    expect(tryRenderTemplate(template, TEMPLATE_CASE_VARIABLES)).toEqual(
      output === undefined ? { type: error } : { output },
    );
  });
});
