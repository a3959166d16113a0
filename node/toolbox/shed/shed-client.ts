/** Client for the Tool Shed API: lists a repository's installable revisions and their dependencies. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getBareHostname } from '../../remote/allowed-hosts.js';
import { fetchText } from '../../remote/text.js';
import { toolShedErrors } from './errors.js';
import {
  changesetRevisionSchema,
  formatRepositoryLabel,
  getShedRepositoryKey,
  parseShedOrigin,
  shedHost,
  shedNameSchema,
  shedUrlSchema,
  type ToolShedRepository,
  type ToolShedRevision,
  type ToolShedRevisionSelector,
} from './names.js';
import { shedRevisionStatusSchema, type ToolShedRevisionStatus } from './revision-status.js';

export interface ToolShedRevisionInfo extends ToolShedRevision {
  number: number;
  isDeprecated: boolean;
  needs: ToolShedRevision[];
  tools: { id: string; version: string }[];
}

const RESPONSE_TIMEOUT_MS = 120_000;
/** Maximum response size. It is large, because a revision's metadata includes all tests of all its tools. */
const RESPONSE_BYTES_MAX = 32 * 2 ** 20;
const REVISIONS_MAX = 1000;
/** Ends a search at a Tool Shed that has stopped responding. */
const UNREAD_REVISIONS_MAX = 5;

const revisions = z.array(changesetRevisionSchema).max(REVISIONS_MAX);
/** A dependency tuple: Tool Shed, name, owner, revision, "install first" flag and "only needed to compile" flag. */
const dependency = z.tuple([shedUrlSchema, shedNameSchema, shedNameSchema, changesetRevisionSchema], z.unknown());
/** Dependency lists by repository key. `root_key` holds the key of the requested repository. */
const dependenciesByKey = z.record(z.string(), z.union([z.array(dependency), z.string(), z.null()]));
/** The install info tuple: description, clone URL, revision, revision number, owner, dependencies. */
const installation = z.tuple(
  [
    z.unknown(),
    z.unknown(),
    changesetRevisionSchema,
    z.coerce.number().int().nonnegative(),
    z.unknown(),
    dependenciesByKey.nullable(),
  ],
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

/** Returns the private hosts that a Tool Shed request may reach: the configured host, but no other redirect target. */
export function getShedPrivateHosts(shed: string): string[] {
  return [getBareHostname(new URL(shed))];
}

export class ToolShedClient {
  /** The tools of recently searched revisions, because a search for several versions passes the same revisions. */
  private readonly toolsByRevision = new LruCache<string, ToolShedRevisionInfo['tools']>(REVISIONS_MAX);

  constructor(private readonly deps: { clock: Clock }) {}

  /**
   * Lists a repository's installable revisions, oldest first.
   * @throws `shed/no-repository`, `shed/unreachable`, `shed/bad-answer`
   */
  async revisions({ shed, owner, name }: ToolShedRepository, signal: AbortSignal): Promise<string[]> {
    const found = await this.request(shed, 'get_ordered_installable_revisions', { name, owner }, revisions, signal);
    if (found?.length) return found;
    throw toolShedErrors('no-repository', { shed: shedHost(shed), repository: formatRepositoryLabel({ owner, name }) });
  }

  /**
   * Fetches a revision's metadata. If a later revision superseded it without changing tool versions, returns that one.
   * @throws `shed/no-revision`, `shed/malicious`, `shed/unreachable`, `shed/bad-answer`
   */
  async info(
    { shed, owner, name, revision: requested }: ToolShedRevision,
    signal: AbortSignal,
  ): Promise<ToolShedRevisionInfo> {
    const query = { name, owner, changeset_revision: requested };
    const response = await this.request(shed, 'get_repository_revision_install_info', query, installInfo, signal);
    const about = { shed: shedHost(shed), repository: formatRepositoryLabel({ owner, name }), revision: requested };
    const [found] = Object.values(response?.[2] ?? {});
    if (response === undefined || found === undefined) throw toolShedErrors('no-revision', about);
    const [{ deprecated }, { malicious, valid_tools: tools }] = response;
    if (malicious) throw toolShedErrors('malicious', about);
    return {
      shed,
      owner,
      name,
      revision: found[2],
      number: found[3],
      isDeprecated: deprecated === true,
      needs: getDirectDependencies(found[5] ?? {}),
      tools: (tools ?? []).map(({ id, version }) => ({ id, version: version ?? '1.0.0' })),
    };
  }

  /**
   * Asks whether a revision has a correction or a successor, and whether its repository is deprecated.
   * @throws `shed/no-repository`, `shed/unreachable`, `shed/bad-answer`
   */
  async status(
    { shed, owner, name, revision }: ToolShedRevision,
    signal: AbortSignal,
  ): Promise<ToolShedRevisionStatus> {
    const query = { name, owner, changeset_revision: revision, hexlify: 'false' };
    // The response for an unknown repository is an empty object.
    const found = await this.request(shed, 'updates', query, shedRevisionStatusSchema.partial(), signal);
    if (found?.revision_update) return { ...found, revision_update: found.revision_update };
    throw toolShedErrors('no-repository', { shed: shedHost(shed), repository: formatRepositoryLabel({ owner, name }) });
  }

  /**
   * Returns the newest revision, or the newest that contains the requested tool version.
   * A revision whose record cannot be read is passed over.
   * @throws `shed/no-version`, `shed/bad-revision`, and the errors of `revisions`
   */
  async choose(wanted: ToolShedRevisionSelector, signal: AbortSignal): Promise<string> {
    const { tool } = wanted;
    const unread: { repository: string; reason: string }[] = [];
    for (const revision of (await this.revisions(wanted, signal)).reverse()) {
      if (tool === undefined) return revision;
      const tools = await this.toolsOf({ ...wanted, revision }, signal).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        unread.push({ repository: formatRepositoryLabel({ ...wanted, revision }), reason: error.message });
      });
      if (tools?.some(({ id, version }) => id === tool.id && version === tool.version)) return revision;
      if (unread.length >= UNREAD_REVISIONS_MAX) break;
    }
    if (unread.length > 0)
      throw toolShedErrors('bad-revision', { ...unread[0], tool: tool?.id, version: tool?.version });
    throw toolShedErrors('no-version', {
      repository: formatRepositoryLabel(wanted),
      tool: tool?.id,
      version: tool?.version,
    });
  }

  private async toolsOf(one: ToolShedRevision, signal: AbortSignal): Promise<ToolShedRevisionInfo['tools']> {
    const key = `${getShedRepositoryKey(one)}@${one.revision}`;
    const tools = this.toolsByRevision.get(key) ?? (await this.info(one, signal)).tools;
    this.toolsByRevision.set(key, tools);
    return tools;
  }

  /** Calls the Tool Shed API and validates the response. Returns undefined for status 400 or 404. */
  private async request<S extends z.ZodType>(
    shed: string,
    call: string,
    query: Record<string, string>,
    schema: S,
    signal: AbortSignal,
  ): Promise<z.output<S> | undefined> {
    const url = `${shed}/api/repositories/${call}?${new URLSearchParams(query)}`;
    let text: string;
    try {
      text = await runWithTimeout(this.deps.clock, RESPONSE_TIMEOUT_MS, signal, (limit) =>
        fetchText(
          this.deps,
          { url },
          { privateHosts: getShedPrivateHosts(shed), bytesMax: RESPONSE_BYTES_MAX, signal: limit },
        ),
      );
    } catch (cause) {
      signal.throwIfAborted();
      const reason = describeError(cause).replace(/^\S+ could not be fetched: /, '');
      if (/^its server answered 40[04]\b/.test(reason)) return undefined;
      throw toolShedErrors('unreachable', { shed: shedHost(shed), reason: reason.replace(/\.?$/, '.') }, { cause });
    }
    const refuse = (reason: string) => toolShedErrors('bad-answer', { shed: shedHost(shed), reason });
    let json: unknown;
    try {
      json = JSON.parse(text);
    } catch {
      throw refuse('the response is not JSON');
    }
    const { data, problem } = validateWithSchema(schema, json);
    if (problem !== undefined) throw refuse(formatSchemaProblem(problem, 'the response'));
    return data;
  }
}

/** Extracts a repository's direct dependencies. The installer queries each of them for its own. */
function getDirectDependencies(byKey: z.output<typeof dependenciesByKey>): ToolShedRevision[] {
  const own = typeof byKey.root_key === 'string' ? byKey[byKey.root_key] : undefined;
  return (Array.isArray(own) ? [own] : Object.values(byKey))
    .flatMap((list) => (Array.isArray(list) ? list : []))
    .filter((one) => String(one[5]).toLowerCase() !== 'true')
    .map(([shed, name, owner, at]) => ({ shed: parseShedOrigin(shed), owner, name, revision: at }));
}
