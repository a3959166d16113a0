/**
 * Routes for genome builds (/api/genomes): the node's known builds and the user's custom builds. The API also accepts
 * any other build name on a dataset. Sequences are available for genomes that an administrator has installed.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { listCustomBuilds } from '../../data/datasets/genome-builds.js';
import {
  findGenomeFasta,
  GENOME_REGION_BASES_MAX,
  readFastaIndex,
  readSequence,
} from '../../toolbox/data-tables/genome-sequence.js';
import { listKnownGenomeBuilds } from '../../toolbox/data-tables/known-builds.js';
import type { ToolParameterDataLookup } from '../../toolbox/tool.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { integerParam, parseRequestInput } from '../http/validation.js';
import { createDisconnectSignal } from './display.js';

/** Lists genome builds as [label, key] pairs, with the user's custom builds before the node's. */
export function listGenomeBuildOptions(
  view: AccountView | undefined,
  tables?: ToolParameterDataLookup['tables'],
): [label: string, build: string][] {
  const own = view ? listCustomBuilds(view) : [];
  return [
    ['unspecified (?)', '?'],
    ...own.map(({ key, name }): [string, string] => [`${name} (${key}) [Custom]`, key]),
    ...[...listKnownGenomeBuilds(tables)].map(([build, label]): [string, string] => [label, build]),
  ];
}

const genomeQuery = z.object({
  num: integerParam({ min: 1, max: 100_000 }).nullish(),
  chrom: z.string().max(1024).nullish(),
});

const PLAIN = 'text/plain; charset=utf-8';
const indexQuery = z.object({ type: z.literal('fasta_indexes').default('fasta_indexes') });
const position = integerParam({ min: 0, max: Number.MAX_SAFE_INTEGER });
const sequenceQuery = z.object({
  chrom: z.string().min(1).max(1024),
  low: position.default(0),
  high: position.optional(),
});

export const genomeRoutes: ApiRouteRegistrar<'genomeBuilds' | 'tables'> = (parent, { genomeBuilds: own, tables }) => {
  const app = withRules(parent, { readsTables: true, ids: { id: null } });
  const installed = (request: FastifyRequest) => {
    requireSignedInUser(request);
    const { id } = request.params as { id: string };
    const fasta = findGenomeFasta(tables, id);
    if (fasta === undefined) throw apiErrors('no-such', { what: 'sequence data for the genome', id });
    return { id, fasta };
  };
  /** Maps a read failure to "not found", because a data table row may point to a missing file. */
  const missing = (id: string) => (cause: unknown) => {
    throw apiErrors('no-such', { what: 'sequence file for the genome', id }, { cause });
  };

  app.get('/api/genomes/:id/indexes', reads(), async (request, reply) => {
    const { id, fasta } = installed(request);
    parseRequestInput(indexQuery, request.query);
    return reply.type(PLAIN).send(await readFastaIndex(fasta).catch(missing(id)));
  });

  app.get('/api/genomes/:id/sequences', reads(), async (request, reply) => {
    const { id, fasta } = installed(request);
    const { chrom, low, high = low + GENOME_REGION_BASES_MAX } = parseRequestInput(sequenceQuery, request.query);
    if (high < low || high - low > GENOME_REGION_BASES_MAX) {
      throw apiErrors('bad-parameter', {
        parameter: 'high',
        reason: `must be at most ${GENOME_REGION_BASES_MAX} bases after low, and not before it`,
      });
    }
    const sequence = await readSequence(fasta, chrom, { low, high }).catch(missing(id));
    if (sequence === undefined) throw apiErrors('no-such', { what: `${id} sequence named`, id: chrom });
    return reply.type(PLAIN).send(sequence);
  });

  app.get('/api/genomes', reads(), async ({ caller }) => listGenomeBuildOptions(caller.view, tables));

  // Returns a page of chromosomes for a genome browser: `num` entries starting at `chrom`.
  app.get('/api/genomes/:id', reads(), async ({ caller: { view }, params, query }, reply) => {
    const { id } = params as { id: string };
    const build = view && listCustomBuilds(view).find(({ key }) => key === id);
    if (view === undefined || build === undefined)
      throw apiErrors('no-such', { what: 'sequence data for the genome', id });
    const { num, chrom } = parseRequestInput(genomeQuery, query);
    const all = await own.chromosomes(view.account, build, createDisconnectSignal(reply));
    const first = chrom
      ? Math.max(
          0,
          all.findIndex((one) => one.chrom === chrom),
        )
      : 0;
    const shown = all.slice(first, num ? first + num : undefined);
    return {
      id,
      reference: false,
      chrom_info: shown,
      prev_chroms: first > 0,
      next_chroms: first + shown.length < all.length,
      start_index: first,
    };
  });
};
