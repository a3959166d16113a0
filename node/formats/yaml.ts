/**
 * This folder parses and detects file formats, without knowledge of accounts or jobs.
 *
 * Reads and writes users' YAML within the limits of docs/reference/limits.md. The library's own guards are not enough:
 * its alias count misses empty lists, its search for duplicate keys is quadratic, and it collects every error of a
 * document.
 */
import {
  Composer,
  type CST,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  Lexer,
  Parser,
  type ScalarTag,
  stringify,
  type Tags,
  visit,
} from 'yaml';
import { UntrustedInputLimitTracker } from '../../protocol/runtime/input/limits.js';
import { createTooDeepError, USER_JSON_DEPTH_MAX } from '../../protocol/runtime/json-bounds.js';

/** Size limits for serialising with the YAML library, which takes about half a second for this much. */
const WRITTEN_LINES_MAX = 40_000;
const WRITTEN_CHARS_MAX = 2 * 2 ** 20;

/** YAML tags that are disabled: they have no JSON equivalent, and validating an ordered map takes quadratic time. */
const UNSUPPORTED_TAG = /:(?:binary|omap|pairs|set)$/;
const OPTIONS = {
  uniqueKeys: false,
  resolveKnownTags: false,
  customTags: (tags: Tags) => tags.filter((tag) => typeof tag === 'string' || !UNSUPPORTED_TAG.test(tag.tag)),
};

/** Numbers of YAML 1.2 that are texts in YAML 1.1, such as `1e3` and `09`. */
const NEWER_NUMBER = /^[-+]?(?:\d+[eE].*|[\d.]+[eE]\d+|0o.*|0[0-7]*[89]\d*)$|^[-+]\.\d/;

/** Writes `1e-7` as `1.0e-7`, because YAML 1.1 takes an exponent without a decimal point for a text. */
const EXPONENT_WITH_POINT: ScalarTag = {
  tag: 'tag:yaml.org,2002:float',
  default: true,
  test: /^-?\d\.0e[-+]\d+$/,
  identify: (value) => typeof value === 'number' && /^-?\de/.test(String(value)),
  resolve: Number,
  stringify: ({ value }) => String(value).replace('e', '.0e'),
};

type Fail = (message: string, offset: number | undefined) => never;

/**
 * Parses user-supplied YAML within resource limits.
 * @param what names the document at the start of an error message.
 * @param mayBeFromGalaxy keeps the texts that Galaxy writes without quotes, because they are no numbers in YAML 1.1.
 * @throws `input/over-limit`, `json/too-deep`, or a `SyntaxError` if the text is not YAML.
 */
export function parseUserYaml(text: string, what: string, mayBeFromGalaxy = false): unknown {
  const budget = new UntrustedInputLimitTracker('yaml', what);
  budget.check('characters', text.length);
  // Count lines separately: a block scalar is one token, but the library processes each of its lines.
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) budget.spend('lines');
  const fail: Fail = (message, offset = 0) => {
    const lines = text.slice(0, offset).split('\n');
    throw new SyntaxError(`${message} at line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`);
  };
  const document = compose(tokensOf(text, budget), fail);
  checkNodes(document?.contents, budget, fail);
  if (document && mayBeFromGalaxy) {
    visit(document, {
      Scalar(_, node) {
        if (typeof node.value === 'number' && !node.tag && NEWER_NUMBER.test(node.source ?? ''))
          node.value = node.source;
      },
    });
  }
  return document?.toJS({ maxAliasCount: -1 }) ?? null;
}

/**
 * Serialises a value as YAML. Very large values are written as JSON, which is valid YAML and far cheaper to produce.
 * Galaxy reads YAML 1.1, so texts such as `no` and `1_000` are quoted.
 */
export function stringifyYamlWithJsonFallback(value: object): string {
  const json = JSON.stringify(value);
  const isLarge =
    json.length > WRITTEN_CHARS_MAX || json.split(/[,[{]|\\n/, WRITTEN_LINES_MAX).length === WRITTEN_LINES_MAX;
  if (isLarge) return `${json}\n`;
  return stringify(value, { lineWidth: 0, compat: 'yaml-1.1', customTags: (tags) => [EXPONENT_WITH_POINT, ...tags] });
}

function* tokensOf(text: string, budget: UntrustedInputLimitTracker): Generator<CST.Token> {
  // Lexing is cheaper than parsing, so check the whole text against the token limit before parsing any of it.
  const lexemes: string[] = [];
  for (const lexeme of new Lexer().lex(text)) budget.check('tokens', lexemes.push(lexeme));
  const parser = new Parser();
  for (const lexeme of lexemes) {
    yield* parser.next(lexeme);
    // Limit the nesting depth now, because the YAML library's next stage, the composer, is recursive. The 2 allows for
    // the document and the innermost value, which are also on the parser's stack.
    if (parser.stack.length > USER_JSON_DEPTH_MAX + 2) throw createTooDeepError(budget.what);
  }
  yield* parser.end();
}

function compose(tokens: Iterable<CST.Token>, fail: Fail): Document | undefined {
  let first: { message: string; offset: number | undefined } | undefined;
  // The library has no option to stop at the first error, so its handler is replaced.
  const onError = (source: number | number[] | CST.Token, _code: string, message: string, isWarning?: boolean) => {
    const offset = typeof source === 'number' ? source : Array.isArray(source) ? source[0] : source.offset;
    if (!isWarning) first ??= { message, offset };
  };
  const composer = new Composer(OPTIONS);
  Object.assign(composer, { onError });
  for (const token of tokens) {
    if (token.type === 'error') fail(token.message, token.offset);
    const [earlier] = composer.next(token);
    if (earlier !== undefined) fail('Unexpected second YAML document', token.offset);
    if (first !== undefined) fail(first.message, first.offset);
  }
  const [document] = composer.end();
  const [error] = document?.errors ?? [];
  return error === undefined ? document : fail(error.message, error.pos[0]);
}

/** Checks the keys, and counts the document as if every alias were written out. */
function checkNodes(root: unknown, budget: UntrustedInputLimitTracker, fail: Fail): void {
  /** The expanded size of each anchor. Undefined until the anchor's node has been fully traversed. */
  const anchors = new Map<string, { size?: number }>();
  const sizeOf = (node: unknown): number => {
    if (isPair(node)) return sizeOf(node.key) + sizeOf(node.value);
    if (!isNode(node)) return 0;
    if (isAlias(node) || node.anchor) budget.spend('aliases');
    if (isAlias(node)) {
      const { size } = anchors.get(node.source) ?? fail(`The alias *${node.source} has no anchor`, node.range?.[0]);
      if (size === undefined) throw createTooDeepError(budget.what);
      return size;
    }
    const anchor: { size?: number } = {};
    if (node.anchor) anchors.set(node.anchor, anchor);
    if (isMap(node)) checkKeys(node.items, fail);
    let size = 1;
    for (const item of isCollection(node) ? node.items : []) size += sizeOf(item);
    budget.check('values', size);
    anchor.size = size;
    return size;
  };
  sizeOf(root);
}

function checkKeys(pairs: readonly { key: unknown }[], fail: Fail): void {
  const seen = new Set<unknown>();
  for (const { key } of pairs) {
    if (isCollection(key)) fail('A key must not be a list or a mapping', key.range?.[0]);
    if (!isScalar(key)) continue;
    if (seen.has(key.value)) fail('Map keys must be unique', key.range?.[0]);
    seen.add(key.value);
  }
}
