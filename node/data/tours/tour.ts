/** An interactive tour: steps that the client shows one after the other, each beside an element of its page. */
import type { components } from '@galaxyproject/galaxy-api-client';
import { parse } from 'yaml';
import { z } from 'zod';
import { defineErrors, getErrorMessage, sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { resolveTourComponent, upgradeTourSelector } from './components.js';

export type Tour = components['schemas']['TourDetails'];
type Step = Tour['steps'][number];

export const tourErrors = defineErrors('tours', {
  malformed: {
    kind: 'bad-request',
    say: 'The tour {file} cannot be used: {reason}.',
    mend: 'Correct the file, then reload it with POST /api/tours/ID.',
  },
  unknown: {
    kind: 'not-found',
    say: 'There is no tour {id}.',
    mend: 'GET /api/tours lists the available tours.',
  },
});

const STEPS_MAX = 1000;
const text = z.string().max(20_000);
const selector = z.string().min(1).max(1000).overwrite(upgradeTourSelector);
const clicks = z.union([z.boolean(), z.array(selector).max(20)]);
const step = z.looseObject({
  title: text.nullish(),
  content: text.nullish(),
  /** `intro` and `position` are the legacy names of `content` and `placement`. */
  intro: text.nullish(),
  position: text.nullish(),
  element: selector.nullish(),
  component: selector
    .transform(resolveTourComponent)
    .pipe(z.string({ error: 'is unknown or has the wrong arguments: use "element" with a CSS selector instead' }))
    .nullish(),
  placement: text.nullish(),
  preclick: clicks.nullish(),
  postclick: clicks.nullish(),
  textinsert: z.union([text, z.number().transform(String)]).nullish(),
});
const tourFile = z.looseObject({
  name: text.min(1),
  description: text.nullish(),
  title_default: text.nullish(),
  tags: z.array(text).max(100).nullish(),
  requirements: z
    .array(z.enum(['logged_in', 'new_history', 'admin']))
    .max(3)
    .nullish(),
  steps: z.array(step).min(1).max(STEPS_MAX),
});

/**
 * Parses a tour in the YAML format of Galaxy's training material.
 * @throws `tours/malformed`
 */
export function readTour(source: string, file: string): Tour {
  let document: unknown;
  try {
    document = parse(source, { maxAliasCount: 0 });
  } catch (error) {
    throw tourErrors('malformed', { file, reason: firstLine(error) });
  }
  const { data, problem } = validateWithSchema(tourFile, document ?? {});
  if (problem) throw tourErrors('malformed', { file, reason: formatSchemaProblem(problem) });
  return {
    name: data.name,
    description: data.description ?? '',
    title_default: data.title_default ?? null,
    tags: data.tags ?? [],
    requirements: data.requirements ?? [],
    steps: data.steps.map((one) => stepOf(one, data.title_default ?? null)),
  };
}

function stepOf(given: z.output<typeof step>, title: string | null): Step {
  const element = given.component ?? given.element ?? null;
  const { preclick = null, postclick = null, textinsert = null } = given;
  return {
    title: given.title ?? title,
    content: given.content ?? given.intro ?? null,
    element,
    placement: given.placement ?? given.position ?? null,
    preclick,
    postclick,
    textinsert,
    // The client shows a step without an element in the centre of the page.
    orphan: element === null,
  };
}

function firstLine(error: unknown): string {
  const message = getErrorMessage(error);
  return sanitiseForDisplay(message.split('\n')[0] ?? '').replace(/[.:]+$/, '');
}
