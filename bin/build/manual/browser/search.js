/** Finds and ranks the manual's passages. It needs no browser. */
import MiniSearch from 'minisearch';

const TIER_WEIGHTS = { short: 3, other: 1, background: 0.3 };
const FIELD_WEIGHTS = { title: 3, page: 1.5 };
const STOP_WORDS = new Set(
  'a an and are can do does for from how i in is it my of on or the to what when where why with you your'.split(' '),
);
const EXCERPT_CHARS = 200;
const EXCERPT_LEAD_CHARS = 50;
const WORD = /[\p{L}\p{N}]+/gu;
/** A name such as GALAXY_NODE_LISTEN is also a term as a whole, because each of its words is common. */
const COMPOUND_NAME = /\b[a-z\d]+(?:[_./][a-z\d-]+)+/gi;

/** Removes common endings, so that "share", "shared" and "sharing" are one term. */
function toTerm(word) {
  const lower = word.toLowerCase();
  if (STOP_WORDS.has(lower)) return null;
  return lower.replace(/(?<=...)ie[sd]$/, 'y').replace(/(?<=...)(ing|ed|es|e|(?<!s)s)$/, '');
}

/** Resolves with a function that returns the entries that match a query, the best first. */
export async function createManualSearch(entries) {
  const index = new MiniSearch({
    fields: ['title', 'page', 'text'],
    tokenize: (text) => [WORD, COMPOUND_NAME].flatMap((pattern) => text.match(pattern) ?? []),
    processTerm: toTerm,
    searchOptions: {
      boost: FIELD_WEIGHTS,
      boostDocument: (id) => TIER_WEIGHTS[entries[id].tier],
      // The last word may be unfinished.
      prefix: (_term, at, terms) => at === terms.length - 1,
    },
  });
  const documents = entries.map((entry, id) => ({ ...entry, id }));
  await index.addAllAsync(documents, { chunkSize: 200 });

  return (query) => {
    const exact = index.search(query, { combineWith: 'AND' });
    const found = exact.length > 0 ? exact : index.search(query, { fuzzy: 0.2 });
    const results = found.map(({ id, terms }) => ({ ...entries[id], terms }));
    const isNamed = (result) => isExactName(result, query);
    return [...results.filter(isNamed), ...results.filter((result) => !isNamed(result))];
  };
}

/** Whether the query is exactly the option, error code or command that an entry defines. A plain word is not. */
function isExactName({ title }, query) {
  const name = query.trim();
  return title === name && /[./_-]|[a-z][A-Z]/.test(name);
}

/** Returns the part of a result's text where most of its terms are near, as pieces of which the odd ones match. */
export function getExcerptPieces({ text, terms }) {
  const matches = [...text.matchAll(WORD)].filter(([word]) => terms.includes(toTerm(word)));
  const listWithin = (from, to) => matches.filter(({ index }) => index >= from && index < to);
  const countNear = ({ index }) =>
    new Set(listWithin(index, index + EXCERPT_CHARS - EXCERPT_LEAD_CHARS).map(([word]) => toTerm(word))).size;
  const counts = matches.map(countNear);
  const best = matches[counts.indexOf(Math.max(...counts))]?.index ?? 0;
  const start = best > EXCERPT_LEAD_CHARS ? text.lastIndexOf(' ', best - EXCERPT_LEAD_CHARS) + 1 : 0;
  const space = text.indexOf(' ', start + EXCERPT_CHARS);
  const end = space < 0 ? text.length : space;
  const pieces = [];
  let at = start;
  for (const { 0: word, index } of listWithin(start, end)) {
    pieces.push(text.slice(at, index), word);
    at = index + word.length;
  }
  pieces.push(text.slice(at, end) + (end < text.length ? ' …' : ''));
  if (start > 0) pieces[0] = `… ${pieces[0]}`;
  return pieces;
}
