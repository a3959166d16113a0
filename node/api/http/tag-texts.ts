/** Tags as they come in, each in the one form that is kept: `a, b` are two, and none is there twice. */
import { z } from 'zod';
import { tagText } from '../../data/datasets/tag-text.js';

const TAG_CHARS_MAX = 255;
export const TAGS_MAX = 200;

export const tagTexts = z
  .array(z.string().max(TAG_CHARS_MAX))
  .max(TAGS_MAX)
  .transform((tags, context) => {
    const kept = [...new Set(tags.flatMap((text) => text.split(/[,;]/)).map(tagText))].filter((tag) => tag !== '');
    if (kept.length > TAGS_MAX) context.addIssue({ code: 'custom', message: `must have at most ${TAGS_MAX} items` });
    return kept;
  });
