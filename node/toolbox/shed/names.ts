/**
 * How Tool Sheds, repositories and revisions are named. These names become parts of paths, of URLs and of commands that
 * people paste into a shell, so each is held to a narrow form before it is used. Pure.
 */
import { z } from 'zod';
import { shedErrors } from './errors.js';

export const MAIN_SHED = 'https://toolshed.g2.bx.psu.edu';

export const namePart = z.string().regex(/^\w[\w.+-]{0,99}$/, 'must be made of letters, digits and _ . + -');
/** A Tool Shed names a changeset by the first 12 of Mercurial's 40 digits. */
export const revision = z
  .string()
  .regex(/^(?:[0-9a-f]{12}|[0-9a-f]{40})$/i, 'must be the 12 hexadecimal digits of a revision')
  .transform((text) => text.slice(0, 12).toLowerCase());

export interface Repository {
  /** The origin of its Tool Shed: `https://host`, with a port where it has one. */
  shed: string;
  owner: string;
  name: string;
}

export interface Revision extends Repository {
  revision: string;
}

/** Without a revision and without a tool, the newest revision is meant. */
export interface Wanted extends Repository {
  revision?: string | undefined;
  /** Asks for the newest revision that has this version of this tool. */
  tool?: { id: string; version: string } | undefined;
}

/** The origin, or undefined for a text that is none. Lists of tools usually leave out the `https://`. */
export function originOf(text: string): string | undefined {
  const whole = text.includes('://') ? text.trim() : `https://${text.trim()}`;
  if (!URL.canParse(whole)) return undefined;
  const { protocol, host, origin, href } = new URL(whole);
  const isPlain = /^https?:$/.test(protocol) && /^[\w[][\w.:[\]-]{0,199}$/.test(host);
  return isPlain && href.replace(/\/+$/, '') === origin ? origin : undefined;
}

export const shedAddress = z
  .string()
  .max(300)
  .refine((text) => originOf(text) !== undefined, 'must be the address of a Tool Shed, without a path');

/** Errors: `shed/bad-address`. */
export function shedOf(text: string): string {
  const origin = originOf(text);
  if (origin === undefined) throw shedErrors('bad-address', { text });
  return origin;
}

/** As it stands in the ids of tools. */
export function shedHost(shed: string): string {
  return new URL(shed).host;
}

/**
 * The one among `sheds` that a text means. Only the host is compared and our own scheme is kept, because Tool Sheds
 * still name each other with `http://` in old repositories. Errors: `shed/bad-address`, `shed/not-listed`.
 */
export function listedShed(text: string, sheds: readonly string[]): string {
  const host = shedHost(shedOf(text));
  const found = sheds.map(shedOf).find((one) => shedHost(one) === host);
  if (found === undefined) throw shedErrors('not-listed', { shed: host });
  return found;
}

export function labelOf({ owner, name, revision: at }: Pick<Wanted, 'owner' | 'name' | 'revision'>): string {
  return `${owner}/${name}${at === undefined ? '' : `@${at}`}`;
}

/** The same for all revisions of a repository. */
export function keyOf({ shed, owner, name }: Repository): string {
  return `${shedHost(shed)}/repos/${owner}/${name}`;
}

const named = z.object({ owner: namePart, name: namePart, revision: revision.optional() });

/** `OWNER/NAME[@REVISION]`; undefined for a text of another form. */
export function readName(text: string): z.output<typeof named> | undefined {
  const [, owner, name, at] = /^([^/@]+)\/([^/@]+)(?:@(.*))?$/.exec(text) ?? [];
  return named.safeParse({ owner, name, revision: at }).data;
}

/** The full id of a tool, `SHED/repos/OWNER/NAME/TOOL/VERSION`; undefined for a text of another form. */
export function readToolId(text: string): Wanted | undefined {
  const [host = '', repos, owner, name, id, version, ...more] = text.split('/');
  const shed = originOf(host);
  const repository = named.safeParse({ owner, name }).data;
  if (!shed || repos !== 'repos' || !repository || !id || !version || more.length > 0) return undefined;
  return { shed, ...repository, tool: { id, version } };
}

/** The command for each id that is one of a Tool Shed. Workflows come from strangers, so ids that a shell would read get none. */
export function installCommands(toolIds: Iterable<string>): string[] {
  return [...new Set(toolIds)]
    .filter((id) => /^\w[\w.:+/ -]*$/.test(id) && readToolId(id) !== undefined)
    .map((id) => `galaxy-node tool install ${id.includes(' ') ? `'${id}'` : id}`);
}

/** A value in an error has 300 characters, and half a command is of no use. */
const HINT_CHARS_MAX = 230;

/** A sentence to put after another, beginning with a blank; empty when no id is one of a Tool Shed. */
export function installHint(toolIds: Iterable<string>): string {
  const commands = installCommands(toolIds).map((command) => `\`${command}\``);
  const shown: string[] = [];
  for (const command of commands) if ([...shown, command].join(', ').length <= HINT_CHARS_MAX) shown.push(command);
  if (shown.length === 0) return '';
  const rest = commands.length - shown.length;
  return ` The administrator runs ${shown.join(', ')}${rest > 0 ? `, and the same for ${rest} more` : ''}.`;
}
