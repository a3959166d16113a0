/** The "Apply rules" operation: restructures a collection according to rules from Galaxy's Rule Builder. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import {
  type CollectionOpElement,
  type CollectionOpInputs,
  type CollectionOpResult,
  invalidCollectionOpError,
  parseTagCells,
  sortByKeyLikePython,
} from './elements.js';
import {
  applyRuleBuilderRules,
  RULE_BUILDER_RULES_MAX,
  type RuleBuilderRow,
  type RuleBuilderRowSource,
  type RuleBuilderRuleSet,
  ruleBuilderRuleSetSchema,
} from './rule-set.js';

interface DatasetSource extends RuleBuilderRowSource {
  dataset: DatasetRecord;
}

type Group = Map<string, CollectionOpElement | Group>;

const FORWARD = new Set(['f', '1', 'r1', 'forward']);
const REVERSE = new Set(['r', '2', 'r2', 'reverse']);
const UNPAIRED = new Set(['u', 'unpaired']);
const PAIR_RANKS = ['paired', 'paired_or_unpaired'];
const TAGS_NOTE =
  'Apply rules did not copy the tags. To keep them, add a column from the metadata "Tags" and define it as tags.';

/**
 * Parses and validates a rule set.
 * @throws `operations/impossible`
 */
export function parseRuleSet(value: JsonValue): RuleBuilderRuleSet {
  const given = typeof value === 'string' ? parseRulesJson(value) : value;
  const { data, problem } = validateWithSchema(ruleBuilderRuleSetSchema, given);
  if (problem === undefined) return data;
  const rules = isObject(given) && Array.isArray(given.rules) ? given.rules : [];
  throw invalidCollectionOpError((ruleProblem(rules) ?? formatSchemaProblem(problem, 'the rules')).replace(/\.$/, ''));
}

/** Describes the first invalid rule by its number and type, as the Rule Builder lists them. */
function ruleProblem(rules: readonly JsonValue[]): string | undefined {
  const schema = ruleBuilderRuleSetSchema.shape.rules.element;
  for (const [index, rule] of rules.slice(0, RULE_BUILDER_RULES_MAX).entries()) {
    const { problem } = validateWithSchema(schema, rule);
    if (problem === undefined) continue;
    const type = isObject(rule) && typeof rule.type === 'string' ? rule.type.slice(0, 100) : 'without a type';
    const isKnown = schema.options.some(({ shape }) => shape.type.value === type);
    return `rule ${index + 1} (${type}): ${isKnown ? formatSchemaProblem(problem, 'it') : 'unknown rule type'}`;
  }
  return undefined;
}

function parseRulesJson(text: string): JsonValue {
  const value = parseEmbeddedJsonString(text, 'The JSON of the rules');
  if (value === undefined) throw invalidCollectionOpError('the rules are not valid JSON');
  return value as JsonValue;
}

/** Returns the collection type, such as `list:paired`, that the mapping's identifier columns produce. */
export function collectionTypeFromRules({ mapping }: RuleBuilderRuleSet): string {
  const ranks = (columnsOf(mapping, 'list_identifiers') ?? []).map(() => 'list');
  const pairs = pairsOf(mapping);
  if (pairs) ranks.push(pairs.rank);
  if (ranks.length === 0) throw invalidCollectionOpError('the rules do not define a column for the list identifiers');
  return ranks.join(':');
}

export function applyRulesToCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const rules = parseRuleSet(inputs.value('rules'));
  const { mapping } = rules;
  const pairs = pairsOf(mapping);
  const identifierColumns = [...(columnsOf(mapping, 'list_identifiers') ?? []), ...(pairs ? [pairs.column] : [])];
  collectionTypeFromRules(rules);
  const mapsTags = mapping.some(({ type }) => type === 'tags' || type === 'group_tags');
  const root: Group = new Map();
  const budget = new UntrustedInputLimitTracker('rules', 'The result of the rules');
  for (const row of applyRuleBuilderRules(rules, sourcesOf(inputs.elements('input')))) {
    const names = identifierColumns.map((at) => cellOf(row, at));
    const last = pairs ? parsePairIndicator(names.pop() ?? '', pairs.rank) : (names.pop() ?? '');
    let group = root;
    for (const name of names) {
      const known = group.get(name);
      if (known === undefined) budget.spend('collections');
      const inner: Group = known instanceof Map ? known : new Map();
      group.set(name, inner);
      group = inner;
    }
    if (group.has(last))
      throw invalidCollectionOpError(`two datasets would have the same identifier "${[...names, last].join('", "')}"`);
    const tags = tagsOf(row, mapping, budget);
    for (const text of [...names, last]) budget.spend('characters', text.length);
    const losesTags = !mapsTags && row.source.tags.length > 0;
    group.set(last, { identifier: last, dataset: row.source.dataset, tags, ...(losesTags && { note: TAGS_NOTE }) });
  }
  return { collections: { output: elementsOf(root, pairs?.rank) } };
}

function columnsOf(mapping: RuleBuilderRuleSet['mapping'], type: string): number[] | undefined {
  return mapping.findLast((one) => one.type === type)?.columns;
}

/** Returns the innermost collection type and its indicator column, if the mapping creates pairs. */
function pairsOf(mapping: RuleBuilderRuleSet['mapping']): { rank: string; column: number } | undefined {
  const [rank, other] = PAIR_RANKS.filter((one) => columnsOf(mapping, `${one}_identifier`));
  if (rank === undefined) return undefined;
  const [column] = columnsOf(mapping, `${rank}_identifier`) ?? [];
  if (column === undefined || other)
    throw invalidCollectionOpError('the mapping must name one column as the paired-end indicator');
  return { rank, column };
}

function sourcesOf(
  elements: readonly CollectionOpElement[],
  above?: Omit<RuleBuilderRowSource, 'tags'>,
): DatasetSource[] {
  return elements.flatMap((one, index) => {
    const here = {
      identifiers: [...(above?.identifiers ?? []), one.identifier],
      indices: [...(above?.indices ?? []), index],
      columns: above?.columns ?? one.row,
    };
    if ('elements' in one) return sourcesOf(one.elements, here);
    return [{ ...here, dataset: one.dataset, tags: one.dataset.tags ?? [] }];
  });
}

function cellOf({ cells }: RuleBuilderRow<unknown>, at: number): string {
  const cell = cells[at];
  if (cell === undefined)
    throw invalidCollectionOpError(`the mapping uses column ${at + 1}, but the table has only ${cells.length}`);
  return cell;
}

function parsePairIndicator(written: string, rank: string): string {
  const side = written.toLowerCase();
  if (FORWARD.has(side)) return 'forward';
  if (REVERSE.has(side)) return 'reverse';
  if (UNPAIRED.has(side) && rank !== 'paired') return 'unpaired';
  throw invalidCollectionOpError(
    `"${written}" is not a valid paired-end indicator: use F, R, 1, 2, R1, R2, forward or reverse`,
  );
}

/** As in Galaxy, a copy has only the tags that the mapping gives it, and none of the original's. */
function tagsOf(
  row: RuleBuilderRow<DatasetSource>,
  mapping: RuleBuilderRuleSet['mapping'],
  budget: UntrustedInputLimitTracker,
): string[] {
  const cells = (type: string) => (columnsOf(mapping, type) ?? []).flatMap((at) => cellOf(row, at) || []);
  const written = [...cells('group_tags').map((cell) => `group:${cell}`), ...cells('tags')];
  for (const { length } of written) budget.spend('characters', length);
  const tags = parseTagCells(written);
  budget.spend('operations', tags.length);
  return tags;
}

function elementsOf(group: Group, pairRank: string | undefined, name = 'the result'): CollectionOpElement[] {
  const elements = Array.from(
    group,
    ([identifier, one]): CollectionOpElement =>
      one instanceof Map ? { identifier, elements: elementsOf(one, pairRank, `"${identifier}"`) } : one,
  );
  const [first] = elements;
  if (pairRank === undefined || first === undefined || 'elements' in first) return elements;
  if (pairRank !== 'paired' && elements.length === 1) return [{ ...first, identifier: 'unpaired' }];
  if (group.has('unpaired')) throw invalidCollectionOpError(`${name} would have both paired and unpaired datasets`);
  // The forward dataset comes first, whatever the order of the rows.
  return sortByKeyLikePython(elements, ({ identifier }) => identifier);
}
