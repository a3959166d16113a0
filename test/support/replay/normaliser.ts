/** Removes from responses what differs between two runs, and the wording of messages, which is not promised. */
import type { ResponseSummary } from './outcomes.js';
import { elementPath, fieldPath, isJsonObject, type JsonValue } from './paths.js';
import type { ReplayedResponse } from './player.js';
import { describeRequest, type ReplayStep } from './steps.js';
import { normaliseToolList, TOOL_LIST_REQUEST } from './tool-list.js';
import { type FieldRules, getFieldRules } from './variable-fields.js';

/** Matches the names that replace ids. */
export const ID_NAME = /<id \d+>/g;

/** The scenario puts this word into the names and contents of what the owner does not share. */
const PRIVATE_TEXT = 'confidential';
/** Entity ids and UUIDs. A library folder's id has the prefix F. */
const ID = /(?<![0-9a-f])([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{16})(?![0-9a-f])/g;
const VARIABLE_TEXTS: [pattern: RegExp, replacement: string][] = [
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|\+00:00)?/g, '<time>'],
  [/\b127(\.\d+){3}((:|%3A)\d+)?/g, '<address>'],
  [/[\w./-]*\/galaxy-replay-[\w./-]*/g, '<path>'],
  [/(?<=-)[0-9a-f]{20}(?![0-9a-f])/g, '<secret>'],
  [/12D3Koo\w+/g, '<peer>'],
];
/** Times of background passes, which are null until the first one. */
const NULL_AT_FIRST = /\.(deletion\.lookedAt|scrub\.checkedAgoMs)$/;
/** A dataset's summary, such as `2 lines, 1 comments`. Its numbers are compared, and its words are not. */
const BLURB = /\.misc_blurb$/;
const BLURB_NUMBER = /\d+([.,]\d+)*/g;
/** Media types of pages, scripts, images and archives, whose bytes are not compared. */
const OPAQUE_MEDIA = /html|javascript|css|image|zip|tar|pdf|spreadsheet/;

/** Normalises the responses of one replay. Ids are numbered in order of appearance. */
export class ResponseNormaliser {
  private readonly idNames = new Map<string, string>();

  summarise(
    { status, contentType, text }: ReplayedResponse,
    step: Pick<ReplayStep, 'method' | 'path' | 'only'>,
  ): ResponseSummary {
    const isJson = text !== '' && contentType?.includes('json');
    const mediaType = isJson ? undefined : (contentType?.split(';')[0] ?? 'null');
    const isOpaque = status >= 300 || OPAQUE_MEDIA.test(mediaType ?? '');
    const body: JsonValue = isJson ? JSON.parse(text) : isOpaque ? '' : text;
    const selected = isJson && status < 400 && step.only ? (select(body, '', step.only) ?? null) : body;
    const request = describeRequest(step);
    const stable = TOOL_LIST_REQUEST.test(request) ? normaliseToolList(selected) : selected;
    return {
      status,
      mediaType,
      body: this.normalise(stable, '', getFieldRules(request, status)),
      showsPrivateText: text.includes(PRIVATE_TEXT),
    };
  }

  private normalise(value: JsonValue, path: string, rules: FieldRules): JsonValue {
    if (NULL_AT_FIRST.test(path)) return null;
    if (rules.isVariable(path)) return keepTypes(value);
    if (typeof value === 'string' && BLURB.test(path)) return (value.match(BLURB_NUMBER) ?? []).join(' ');
    if (Array.isArray(value)) {
      return value.map((element, index) => this.normalise(element, elementPath(path, value, index), rules));
    }
    if (isJsonObject(value)) {
      const fields = Object.entries(value);
      return Object.fromEntries(
        fields.map(([key, field]) => [this.normaliseText(key), this.normalise(field, fieldPath(path, key), rules)]),
      );
    }
    return typeof value === 'string' ? this.normaliseText(value) : value;
  }

  private normaliseText(text: string): string {
    const stable = VARIABLE_TEXTS.reduce((all, [pattern, replacement]) => all.replaceAll(pattern, replacement), text);
    return stable.replaceAll(ID, (id) => {
      if (!this.idNames.has(id)) this.idNames.set(id, `<id ${this.idNames.size + 1}>`);
      return this.idNames.get(id) as string;
    });
  }
}

/** Replaces each scalar with a fixed one of its type, and drops the list elements that then repeat. */
function keepTypes(value: JsonValue): JsonValue {
  if (Array.isArray(value)) {
    const distinct = new Set(value.map((element) => JSON.stringify(keepTypes(element))));
    return [...distinct].sort().map((json) => JSON.parse(json));
  }
  if (isJsonObject(value))
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, keepTypes(field)]));
  if (typeof value === 'string') return '…';
  if (typeof value === 'number') return 0;
  return value === null ? null : false;
}

/** Returns the parts of a value whose paths match, within their parents. */
function select(value: JsonValue, path: string, only: RegExp): JsonValue | undefined {
  const isSelected = path === '' || only.test(path);
  if (typeof value !== 'object' || value === null) return isSelected ? value : undefined;
  const children = Array.isArray(value)
    ? value.map((element, index) => [index, select(element, elementPath(path, value, index), only)] as const)
    : Object.entries(value).map(([key, field]) => [key, select(field, fieldPath(path, key), only)] as const);
  const kept = children.filter((child): child is [never, JsonValue] => child[1] !== undefined);
  if (!isSelected && kept.length === 0) return undefined;
  return Array.isArray(value) ? kept.map(([, element]) => element) : Object.fromEntries(kept);
}
