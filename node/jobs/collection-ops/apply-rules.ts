/** A collection put together anew by rules, as the Rule Builder writes them. Pure. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { parseNestedJson } from '../../../protocol/runtime/input/json.js';
import { Budget } from '../../../protocol/runtime/input/limits.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { type Element, type Inputs, impossible, type Made } from './elements.js';
import { applyRules, type Row, type RuleSet, ruleSet, type Source } from './rule-set.js';

interface DatasetSource extends Source {
  dataset: DatasetRecord;
}

type Group = Map<string, Element | Group>;

const FORWARD = new Set(['f', '1', 'r1', 'forward']);
const REVERSE = new Set(['r', '2', 'r2', 'reverse']);

/** Errors: `operations/impossible`. */
export function readRules(value: JsonValue): RuleSet {
  const { data, problem } = check(ruleSet, typeof value === 'string' ? parsed(value) : value);
  if (problem !== undefined) throw impossible(sentenceOf(problem, 'the rules').replace(/\.$/, ''));
  return data;
}

function parsed(text: string): unknown {
  const value = parseNestedJson(text, 'The JSON of the rules');
  if (value === undefined) throw impossible('the rules are not JSON');
  return value;
}

/** What the columns that name places make: `list:paired`. */
export function typeFromRules({ mapping }: RuleSet): string {
  const ranks = (columnsOf(mapping, 'list_identifiers') ?? []).map(() => 'list');
  if (columnsOf(mapping, 'paired_identifier')) ranks.push('paired');
  if (ranks.length === 0) throw impossible('no column is said to hold the identifiers');
  return ranks.join(':');
}

export function reorganize(inputs: Inputs): Made {
  const rules = readRules(inputs.value('rules'));
  const { mapping } = rules;
  const isPaired = columnsOf(mapping, 'paired_identifier') !== undefined;
  const places = [
    ...(columnsOf(mapping, 'list_identifiers') ?? []),
    ...(columnsOf(mapping, 'paired_identifier')?.slice(0, 1) ?? []),
  ];
  typeFromRules(rules);
  const root: Group = new Map();
  const budget = new Budget('rules', 'The result of the rules');
  for (const row of applyRules(rules, sourcesOf(inputs.elements('input'), []))) {
    const names = places.map((at) => cellOf(row, at));
    const last = isPaired ? sideOf(names.pop() ?? '') : (names.pop() ?? '');
    let group = root;
    for (const name of names) {
      const known = group.get(name);
      if (known === undefined) budget.spend('collections');
      const inner: Group = known instanceof Map ? known : new Map();
      group.set(name, inner);
      group = inner;
    }
    if (group.has(last)) throw impossible(`two datasets would stand at "${[...names, last].join('", "')}"`);
    const tagged = tagsOf(row, mapping);
    for (const text of [...names, last, ...(tagged.tags ?? [])]) budget.spend('characters', text.length);
    group.set(last, { identifier: last, dataset: row.source.dataset, ...tagged });
  }
  return { collections: { output: elementsOf(root) } };
}

function columnsOf(mapping: RuleSet['mapping'], type: string): number[] | undefined {
  return mapping.findLast((one) => one.type === type)?.columns;
}

function sourcesOf(elements: readonly Element[], above: readonly string[]): DatasetSource[] {
  return elements.flatMap((one) => {
    const identifiers = [...above, one.identifier];
    if ('elements' in one) return sourcesOf(one.elements, identifiers);
    return [{ identifiers, dataset: one.dataset, tags: one.dataset.tags ?? [] }];
  });
}

function cellOf({ cells }: Row<unknown>, at: number): string {
  const cell = cells[at];
  if (cell === undefined) throw impossible(`the mapping speaks of column ${at + 1}, and there are ${cells.length}`);
  return cell;
}

function sideOf(written: string): string {
  const side = written.toLowerCase();
  if (FORWARD.has(side)) return 'forward';
  if (REVERSE.has(side)) return 'reverse';
  throw impossible(`"${written}" says neither forward nor reverse: use F, R, 1, 2, R1, R2, forward or reverse`);
}

function tagsOf(row: Row<DatasetSource>, mapping: RuleSet['mapping']): { tags?: string[] } {
  const plain = columnsOf(mapping, 'tags')?.map((at) => cellOf(row, at));
  const groups = columnsOf(mapping, 'group_tags')?.map((at) => `group:${cellOf(row, at)}`);
  if (plain === undefined && groups === undefined) return {};
  const tags = [...(plain ?? []), ...(groups ?? [])].filter((tag) => tag !== '' && tag !== 'group:');
  return { tags: [...new Set(tags.map((tag) => tag.slice(0, 255)))] };
}

function elementsOf(group: Group): Element[] {
  return Array.from(group, ([identifier, one]) =>
    one instanceof Map ? { identifier, elements: elementsOf(one) } : one,
  );
}
