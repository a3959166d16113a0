/**
 * Parses the names of Tool Sheds, repositories and revisions. They end up in paths, URLs and suggested shell commands,
 * so each is validated strictly. No I/O.
 */
import { z } from 'zod';
import { toolShedErrors } from './errors.js';

export const MAIN_TOOL_SHED_URL = 'https://toolshed.g2.bx.psu.edu';

export const shedNameSchema = z.string().regex(/^\w[\w.+-]{0,99}$/, 'must contain only letters, digits and _ . + -');
/** Schema of a changeset id. Normalises Mercurial's 40 digits to the first 12, which Tool Sheds use. */
export const changesetRevisionSchema = z
  .string()
  .regex(/^(?:[0-9a-f]{12}|[0-9a-f]{40})$/i, 'must be the 12 hexadecimal digits of a revision')
  .transform((text) => text.slice(0, 12).toLowerCase());

export interface ToolShedRepository {
  /** The Tool Shed's origin: `https://host`, with an optional port. */
  shed: string;
  owner: string;
  name: string;
}

export interface ToolShedRevision extends ToolShedRepository {
  revision: string;
}

/** Selects a repository revision, directly or by tool version. With neither, it selects the newest revision. */
export interface ToolShedRevisionSelector extends ToolShedRepository {
  revision?: string | undefined;
  /** Selects the newest revision that contains this version of this tool. */
  tool?: { id: string; version: string } | undefined;
}

/**
 * Parses a Tool Shed URL into its origin, or returns undefined if it is invalid. Tool lists often omit the `https://`.
 */
export function tryParseShedOrigin(text: string): string | undefined {
  const whole = text.includes('://') ? text.trim() : `https://${text.trim()}`;
  if (!URL.canParse(whole)) return undefined;
  const { protocol, host, origin, href } = new URL(whole);
  const isPlain = /^https?:$/.test(protocol) && /^[\w[][\w.:[\]-]{0,199}$/.test(host);
  return isPlain && href.replace(/\/+$/, '') === origin ? origin : undefined;
}

export const shedUrlSchema = z
  .string()
  .max(300)
  .refine((text) => tryParseShedOrigin(text) !== undefined, 'must be a Tool Shed URL without a path');

/**
 * Parses a Tool Shed URL into its origin.
 * @throws `shed/bad-address`
 */
export function parseShedOrigin(text: string): string {
  const origin = tryParseShedOrigin(text);
  if (origin === undefined) throw toolShedErrors('bad-address', { text });
  return origin;
}

/** Returns a Tool Shed's host, as it appears in tool ids. */
export function shedHost(shed: string): string {
  return new URL(shed).host;
}

/**
 * Returns the allowed Tool Shed that has the same host as `text`. The configured scheme wins, because old repositories
 * still refer to Tool Sheds with `http://`.
 * @throws `shed/bad-address`, `shed/not-listed`
 */
export function requireAllowedShed(text: string, sheds: readonly string[]): string {
  const host = shedHost(parseShedOrigin(text));
  const found = sheds.map(parseShedOrigin).find((one) => shedHost(one) === host);
  if (found === undefined) throw toolShedErrors('not-listed', { shed: host });
  return found;
}

export function formatRepositoryLabel({
  owner,
  name,
  revision: at,
}: Pick<ToolShedRevisionSelector, 'owner' | 'name' | 'revision'>): string {
  return `${owner}/${name}${at === undefined ? '' : `@${at}`}`;
}

/** Returns `HOST/repos/OWNER/NAME`, which identifies a repository across revisions. */
export function getShedRepositoryKey({ shed, owner, name }: ToolShedRepository): string {
  return `${shedHost(shed)}/repos/${owner}/${name}`;
}

const named = z.object({ owner: shedNameSchema, name: shedNameSchema, revision: changesetRevisionSchema.optional() });

/** Parses `OWNER/NAME[@REVISION]`. Returns undefined for any other text. */
export function parseShedRepositoryName(text: string): z.output<typeof named> | undefined {
  const [, owner, name, at] = /^([^/@]+)\/([^/@]+)(?:@(.*))?$/.exec(text) ?? [];
  return named.safeParse({ owner, name, revision: at }).data;
}

/**
 * Parses a full tool id, `SHED/repos/OWNER/NAME/TOOL/VERSION`, into a revision selector. Undefined for any other text.
 */
export function toolIdToRevisionSelector(text: string): ToolShedRevisionSelector | undefined {
  const [host = '', repos, owner, name, id, version, ...more] = text.split('/');
  const shed = tryParseShedOrigin(host);
  const repository = named.safeParse({ owner, name }).data;
  if (!shed || repos !== 'repos' || !repository || !id || !version || more.length > 0) return undefined;
  return { shed, ...repository, tool: { id, version } };
}

/**
 * Returns an install command for each Tool Shed id. Ids with shell metacharacters are skipped: workflows are untrusted.
 */
export function buildToolInstallCommands(toolIds: Iterable<string>): string[] {
  return [...new Set(toolIds)]
    .filter((id) => /^\w[\w.:+/ -]*$/.test(id) && toolIdToRevisionSelector(id) !== undefined)
    .map((id) => `galaxy-node tool install ${id.includes(' ') ? `'${id}'` : id}`);
}

/**
 * Maximum length of the commands in a hint. Error values are truncated at 300 characters, which would break a command.
 */
const HINT_CHARS_MAX = 230;

/** Returns a sentence with a leading space that suggests install commands. Empty if no id is a Tool Shed id. */
export function buildToolInstallHint(toolIds: Iterable<string>): string {
  const commands = buildToolInstallCommands(toolIds).map((command) => `\`${command}\``);
  const shown: string[] = [];
  for (const command of commands) if ([...shown, command].join(', ').length <= HINT_CHARS_MAX) shown.push(command);
  if (shown.length === 0) return '';
  const rest = commands.length - shown.length;
  return ` Ask the administrator to run ${shown.join(', ')}${rest > 0 ? `, and the same for ${rest} more` : ''}.`;
}
