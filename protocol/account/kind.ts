/**
 * What a kind of record is made of. Everything that the network must know about a kind stands in one definition under
 * `kinds/`: the entries that speak of it, what each changes, what a person would call that, and which blobs it names.
 * The compiler names what a new one lacks.
 */
import { z } from 'zod';
import type { JsonObject, JsonValue } from './entry.js';
import { copyOfJson, isJson } from './json.js';
import type { Patch } from './patch.js';

/** 16 lower-case hex digits; see protocol/wire/ids.ts. */
export const entityId = z.string().regex(/^[0-9a-f]{16}$/);
export const time = z.number().int().nonnegative();
export const name = z.string().max(1024);
export const annotation = z.string().max(65535).nullable();
export const tags = z.array(z.string().max(255)).max(200);
/** Checked by hand: zod cannot compile a schema that holds itself, and every entry with such a field would pay for that. */
export const json: z.ZodType<JsonValue> = z.custom<JsonValue>(isJson, 'it is no JSON value').overwrite(copyOfJson);
export const jsonObject: z.ZodType<JsonObject> = z.record(z.string(), json);
/** Ids of roles: a user's own is that of her account. */
export const roles = z.array(entityId).max(100);

/** Which run of its job made a thing. What several runs said of one thing is settled as outcomes are: the highest wins. */
export const madeBy = z.object({ epoch: z.number().int().nonnegative(), attempt: z.number().int().nonnegative() });
/** A long list is written in parts, from 0, because an entry is short. */
export const part = { part: z.number().int().nonnegative().max(9999), ...madeBy.shape };

/** What a person counts. Nodes and coordinators of every version know these five, so none can be added. */
export const THING_KINDS = ['dataset', 'collection', 'history', 'job', 'settings'] as const;
export type ThingKind = (typeof THING_KINDS)[number];

export interface Thing {
  kind: ThingKind;
  id: string;
}

export interface NamedBlob {
  blob: string;
  /** Undefined: the entry does not say. */
  size: number | undefined;
}

/** What a job made, by the names of its outputs. */
export interface MadeFiles {
  outputs: { [output: string]: { files: readonly { blob: string; size: number }[] } };
}

export interface EntryDefinition<S extends z.ZodObject = z.ZodObject> {
  /** What it says, for docs/protocol/log.md. */
  said: string;
  schema: S;
  /** What it changes in the records. */
  patches(payload: z.output<S>): Patch[];
  /** What a person would say it changed: its record, the account's settings, nothing, or what the function finds. */
  thing: ThingKind | 'nothing' | ((payload: z.output<S>, account: string) => Thing[]);
  /** Every blob that it names: those are replicated, and kept. */
  blobs: 'none' | ((payload: z.output<S>) => NamedBlob[]);
}

/** Gives the functions of an entry the type of its schema. */
export function entry<S extends z.ZodObject>(definition: EntryDefinition<S>): EntryDefinition<S> {
  return definition;
}

/** What every record has. */
export interface Folded {
  id: string;
  /** Milliseconds; when this node applied the last change to this record; never falling within a node, and shared in a burst. */
  applied: number;
  /** Milliseconds; when its newest value was written, by its writer's clock: the same at every node. */
  writtenAt: number;
}

/** In `listedFor`: what is published. */
export const EVERYBODY = 'everybody';

/** [epoch, attempt] of a run. */
export type Rank = [epoch: number, attempt: number];

type RequiredKeys<R> = { [K in keyof R]-?: object extends Pick<R, K> ? never : K }[keyof R];

export interface KindDefinition<
  R extends Folded,
  Created = unknown,
  E extends { [type: string]: EntryDefinition } = { [type: string]: EntryDefinition },
> {
  /** The fields that a record always has although its creation does not name them. */
  defaults: Pick<R, Exclude<RequiredKeys<R>, keyof Created | keyof Folded>>;
  entries: E;
  /** Others may ask for one by its id alone, so whose it is is looked up by the id. */
  isShareable?: true;
  /** Who finds it in a list of hers: accounts, `EVERYBODY`, and a node whose files are linked. Only of shareable kinds. */
  listedFor?(record: R): string[];
  /**
   * The blobs that it needs now: bytes that no record needs are deleted by and by (protocol/log/blob-needs.ts). Asked when an
   * entry creates it, or changes it by the rules `once` and `best`. Its creation may not have arrived.
   */
  needs?(record: Partial<R>, outcomeOf: (job: string) => MadeFiles | undefined): NamedBlob[];
  /** Derives fields from the lists that were written in parts. The record's creation may not have arrived. */
  fromParts?(record: Partial<R>): Partial<R>;
  /** Never there: it carries the type of the records. */
  readonly record?: R;
}

/** A kind whose records are `R`, made by an entry with the payload `Created`. */
export function defineKind<R extends Folded, Created>() {
  return <E extends { [type: string]: EntryDefinition }>(definition: KindDefinition<R, Created, E>) => definition;
}

/** Everything but the id of a payload becomes fields with the rule `last`. Undefined means "not said". */
export function upsert(
  kind: string,
  payload: { id: string },
  options: { creates?: boolean; omit?: string[] } = {},
): Patch {
  const last: JsonObject = {};
  for (const field of Object.keys(payload)) {
    const value = (payload as JsonObject)[field];
    if (field !== 'id' && value !== undefined && !options.omit?.includes(field)) last[field] = value;
  }
  return options.creates ? { kind, id: payload.id, last, creates: true } : { kind, id: payload.id, last };
}
