/** What a Tool Shed says of its repositories: which revisions can be installed, and what each of them needs. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { hostOf } from '../../remote/reach.js';
import { fetchText } from '../../remote/text.js';
import { shedErrors } from './errors.js';
import {
  labelOf,
  namePart,
  type Repository,
  type Revision,
  revision,
  shedAddress,
  shedHost,
  shedOf,
  type Wanted,
} from './names.js';

export interface RevisionInfo extends Revision {
  number: number;
  isDeprecated: boolean;
  needs: Revision[];
  tools: { id: string; version: string }[];
}

const ANSWER_MS = 120_000;
/** The answer about a revision holds all tests of all its tools. */
const ANSWER_BYTES_MAX = 32 * 2 ** 20;
const REVISIONS_MAX = 1000;

const revisions = z.array(revision).max(REVISIONS_MAX);
/** Shed, name, owner and revision; then whether it goes first, and whether it is only needed to compile a package. */
const need = z.tuple([shedAddress, namePart, namePart, revision], z.unknown());
/** Lists of needs by the repository that has them. `root_key` is the key of the one that was asked about. */
const needsByKey = z.record(z.string(), z.union([z.array(need), z.string(), z.null()]));
/** Description, clone URL, revision, its number, owner, needs. */
const installation = z.tuple(
  [z.unknown(), z.unknown(), revision, z.coerce.number().int().nonnegative(), z.unknown(), needsByKey.nullable()],
  z.unknown(),
);
const installInfo = z.tuple([
  z.object({ deprecated: z.boolean().nullish() }),
  z.object({
    malicious: z.boolean().nullish(),
    valid_tools: z.array(z.object({ id: z.string(), version: z.string().nullish() })).nullish(),
  }),
  z.record(z.string(), installation),
]);

/** The operator chose this host, so it may be in a private network. A host that it redirects to may not. */
export function ownHost(shed: string): string[] {
  return [hostOf(new URL(shed))];
}

export class ShedClient {
  constructor(private readonly deps: { clock: Clock }) {}

  /** The oldest first. Errors: `shed/no-repository`, `shed/unreachable`, `shed/bad-answer`. */
  async revisions({ shed, owner, name }: Repository, signal: AbortSignal): Promise<string[]> {
    const found = await this.ask(shed, 'get_ordered_installable_revisions', { name, owner }, revisions, signal);
    if (found?.length) return found;
    throw shedErrors('no-repository', { shed: shedHost(shed), repository: labelOf({ owner, name }) });
  }

  /**
   * A revision that a later one has replaced without a new version of a tool is answered with that later one.
   * Errors: `shed/no-revision`, `shed/malicious`, `shed/unreachable`, `shed/bad-answer`.
   */
  async info({ shed, owner, name, revision: asked }: Revision, signal: AbortSignal): Promise<RevisionInfo> {
    const query = { name, owner, changeset_revision: asked };
    const answer = await this.ask(shed, 'get_repository_revision_install_info', query, installInfo, signal);
    const about = { shed: shedHost(shed), repository: labelOf({ owner, name }), revision: asked };
    const [found] = Object.values(answer?.[2] ?? {});
    if (answer === undefined || found === undefined) throw shedErrors('no-revision', about);
    const [{ deprecated }, { malicious, valid_tools: tools }] = answer;
    if (malicious) throw shedErrors('malicious', about);
    return {
      ...{ shed, owner, name, revision: found[2], number: found[3] },
      isDeprecated: deprecated === true,
      needs: needsOf(found[5] ?? {}),
      tools: (tools ?? []).map(({ id, version }) => ({ id, version: version ?? '1.0.0' })),
    };
  }

  /** The revision that a wish without one means. Errors: `shed/no-version`, and those of `revisions`. */
  async choose(wanted: Wanted, signal: AbortSignal): Promise<string> {
    const { tool } = wanted;
    for (const one of (await this.revisions(wanted, signal)).reverse()) {
      if (tool === undefined) return one;
      const { tools } = await this.info({ ...wanted, revision: one }, signal);
      if (tools.some(({ id, version }) => id === tool.id && version === tool.version)) return one;
    }
    throw shedErrors('no-version', { repository: labelOf(wanted), tool: tool?.id, version: tool?.version });
  }

  /** Undefined: the Tool Shed does not know what was asked about. */
  private async ask<S extends z.ZodType>(
    shed: string,
    call: string,
    query: Record<string, string>,
    schema: S,
    signal: AbortSignal,
  ): Promise<z.output<S> | undefined> {
    const url = `${shed}/api/repositories/${call}?${new URLSearchParams(query)}`;
    let text: string;
    try {
      text = await within(this.deps.clock, ANSWER_MS, signal, (limit) =>
        fetchText(this.deps, { url }, { privateHosts: ownHost(shed), bytesMax: ANSWER_BYTES_MAX, signal: limit }),
      );
    } catch (cause) {
      signal.throwIfAborted();
      const reason = describeError(cause).replace(/^\S+ could not be fetched: /, '');
      if (/^its server answered 40[04]\b/.test(reason)) return undefined;
      throw shedErrors('unreachable', { shed: shedHost(shed), reason: reason.replace(/\.?$/, '.') }, { cause });
    }
    const refuse = (reason: string) => shedErrors('bad-answer', { shed: shedHost(shed), reason });
    let json: unknown;
    try {
      json = JSON.parse(text);
    } catch {
      throw refuse('its answer is not JSON');
    }
    const { data, problem } = check(schema, json);
    if (problem !== undefined) throw refuse(sentenceOf(problem, 'its answer'));
    return data;
  }
}

/** Only the direct needs: each of them is asked about in its turn. */
function needsOf(byKey: z.output<typeof needsByKey>): Revision[] {
  const own = typeof byKey.root_key === 'string' ? byKey[byKey.root_key] : undefined;
  return (Array.isArray(own) ? [own] : Object.values(byKey))
    .flatMap((list) => (Array.isArray(list) ? list : []))
    .filter((one) => String(one[5]).toLowerCase() !== 'true')
    .map(([shed, name, owner, at]) => ({ shed: shedOf(shed), owner, name, revision: at }));
}
