/**
 * Reads and writes Ephemeris tool lists (`tool_list.yaml` and its `.lock`). All values are read as strings, because a
 * revision such as 123456789e12 would otherwise parse as a number. No I/O.
 */
import { parse, stringify } from 'yaml';
import { z } from 'zod';
import { describeError } from '../../../protocol/runtime/errors.js';
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { toolShedErrors } from './errors.js';
import type { InstalledShedRepository, RequestedPanelSection } from './installed.js';
import type { ToolShedInstallRequest } from './installer.js';
import {
  changesetRevisionSchema,
  getShedRepositoryKey,
  parseShedOrigin,
  shedNameSchema,
  shedUrlSchema,
} from './names.js';

/** A parsed tool list entry: an install request (`wish`), or an error that affects only this entry. */
export type EphemerisToolListEntry = { wish: ToolShedInstallRequest } | { label: string; error: unknown };

const ENTRIES_MAX = 20_000;
const ALIASES_MAX = 100_000;

const isYamlNull = (value: unknown) => value === null || (typeof value === 'string' && /^(?:|~|null)$/i.test(value));
const maybe = <S extends z.ZodType>(schema: S) =>
  z.preprocess((value) => (isYamlNull(value) ? undefined : value), schema.optional());
const yesOrNo = z
  .string()
  .regex(/^(?:true|false|yes|no|on|off)$/i, 'must be true or false')
  .transform((text) => /^(?:true|yes|on)$/i.test(text));

/** Installation settings that a tool list may give at its top level, as defaults, and in each entry. */
const shared = z.object({
  tool_shed_url: maybe(shedUrlSchema),
  tool_panel_section_id: maybe(z.string().max(255)),
  tool_panel_section_label: maybe(z.string().max(255)),
  install_repository_dependencies: maybe(yesOrNo),
  install_resolver_dependencies: maybe(yesOrNo),
  install_tool_dependencies: maybe(yesOrNo),
});
const whole = shared.extend({ tools: z.array(z.unknown()).max(ENTRIES_MAX) });
const entry = shared.extend({
  name: shedNameSchema,
  owner: shedNameSchema,
  revisions: maybe(z.array(changesetRevisionSchema).max(1000)),
  changeset_revision: maybe(changesetRevisionSchema),
});
/** Keys that Ephemeris uses to connect to Galaxy. They are accepted and ignored. */
const FOR_EPHEMERIS = ['api_key', 'galaxy_instance'];

/**
 * Parses a tool list. `defaults` applies to settings that the file omits.
 * @throws `shed/bad-list`
 */
export function parseEphemerisToolList(
  text: string,
  file: string,
  defaults: Pick<ToolShedInstallRequest, 'shed' | 'section' | 'withDependencies'>,
): { entries: EphemerisToolListEntry[]; notes: string[] } {
  const refuse = (reason: string) => toolShedErrors('bad-list', { file, reason });
  let document: unknown;
  try {
    document = parse(text, { schema: 'failsafe', merge: true, maxAliasCount: ALIASES_MAX, logLevel: 'error' });
  } catch (error) {
    throw refuse(describeError(error instanceof Error ? error.message.split(/:?\n/)[0] : error));
  }
  const { data: top, problem } = validateWithSchema(whole, document);
  if (problem !== undefined) throw refuse(formatSchemaProblem(problem));
  const notes = new Set(unknownKeys(document, [...Object.keys(whole.shape), ...FOR_EPHEMERIS]));
  const entries = top.tools.flatMap((given, index): EphemerisToolListEntry[] => {
    const { data: one, problem: wrong } = validateWithSchema(entry, given);
    if (wrong !== undefined)
      return [{ label: `entry ${index + 1}`, error: refuse(formatSchemaProblem(wrong, 'the entry')) }];
    for (const note of unknownKeys(given, Object.keys(entry.shape))) notes.add(note);
    const request = {
      shed: parseShedOrigin(one.tool_shed_url ?? top.tool_shed_url ?? defaults.shed),
      owner: one.owner,
      name: one.name,
      section: sectionOf(one) ?? sectionOf(top) ?? defaults.section,
      withDependencies:
        one.install_repository_dependencies ?? top.install_repository_dependencies ?? defaults.withDependencies,
    };
    const revisions = one.revisions?.length ? one.revisions : [one.changeset_revision];
    return revisions.map((at) => ({ wish: { ...request, revision: at } }));
  });
  return { entries, notes: [...notes] };
}

function sectionOf(given: z.output<typeof shared>): RequestedPanelSection | undefined {
  const { tool_panel_section_id: id, tool_panel_section_label: label } = given;
  return id === undefined && label === undefined ? undefined : { id, label };
}

function unknownKeys(given: unknown, known: readonly string[]): string[] {
  return Object.keys(given ?? {})
    .filter((key) => !known.includes(key))
    .map((key) => {
      const suggestion = findClosestName(key, known);
      return `The key "${key}" is not known and has no effect.${suggestion ? ` Did you mean ${suggestion}?` : ''}`;
    });
}

/**
 * Serialises installed revisions as a tool list that reproduces them. Each repository's revisions must be oldest first.
 */
export function serializeEphemerisToolList(installed: readonly InstalledShedRepository[]): string {
  const tools = new Map<string, { revisions: string[]; [key: string]: unknown }>();
  for (const one of installed) {
    tools.set(getShedRepositoryKey(one), {
      name: one.name,
      owner: one.owner,
      tool_shed_url: one.shed,
      tool_panel_section_id: one.section?.id,
      tool_panel_section_label: one.section?.label,
      revisions: [...(tools.get(getShedRepositoryKey(one))?.revisions ?? []), one.revision],
    });
  }
  // Write YAML 1.1, which Ephemeris reads and in which more strings need quotes to avoid being numbers.
  return stringify({ install_repository_dependencies: false, tools: [...tools.values()] }, { version: '1.1' });
}
