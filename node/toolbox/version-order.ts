/**
 * Orders tool versions by PEP 440 (https://peps.python.org/pep-0440/), with two additions. Numbers inside the local part
 * count as numbers, so `galaxy12` is after `galaxy7`. What PEP 440 cannot read of a version counts as its local part,
 * so `2.1_custom` is between `2.1` and `2.2`, instead of before all valid versions.
 */

const SEPARATOR = '[._-]?';
const NUMBER = `(?![a-z])${SEPARATOR}\\d*`;
const VERSION = new RegExp(
  `^(?:v?(?:(?<epoch>\\d+)!)?(?<release>\\d+(?:\\.\\d+)*)` +
    `(?:${SEPARATOR}(?<pre>(?:alpha|beta|preview|pre|rc|a|b|c)${NUMBER}))?` +
    `(?<post>-\\d+|${SEPARATOR}(?:post|rev|r)${NUMBER})?` +
    `(?<dev>${SEPARATOR}dev${NUMBER})?)?(?<local>.*)$`,
  's',
);

/** Words sort before numbers, and a list before its continuations. */
type SortKey = readonly (number | string | SortKey)[];

/** Compares tool versions for sorting, oldest first. */
export function compareToolVersions(a: string, b: string): number {
  // Versions such as `1.0` and `1.0.0` are equal in PEP 440, but need an order that does not depend on the loading.
  return compareKeys([toSortKey(a), a], [toSortKey(b), b]);
}

function toSortKey(version: string): SortKey {
  const {
    epoch = '0',
    release = '',
    pre,
    post,
    dev,
    local = '',
  } = VERSION.exec(version.trim().toLowerCase())?.groups ?? {};
  const numbers = (release.match(/\d+/g) ?? []).map(Number);
  while (numbers.at(-1) === 0) numbers.pop();
  // A development version of the release itself precedes its pre-releases.
  const stage = pre ? getPreReleaseStage(pre) : dev && !post ? 0 : 4;
  return [
    Number(epoch),
    numbers,
    [stage, getNumber(pre)],
    post ? [getNumber(post)] : [],
    dev ? getNumber(dev) : Number.POSITIVE_INFINITY,
    (local.match(/\d+|\p{L}+/gu) ?? []).map((part) => (/\d/.test(part) ? Number(part) : part)),
  ];
}

function getPreReleaseStage(pre: string): number {
  return pre.startsWith('a') ? 1 : pre.startsWith('b') ? 2 : 3;
}

function getNumber(segment = ''): number {
  return Number(segment.replace(/\D/g, ''));
}

function compareKeys(left: SortKey, right: SortKey): number {
  for (const [index, mine] of left.entries()) {
    const theirs = right[index];
    if (theirs === undefined) break;
    if (typeof mine === 'object' && typeof theirs === 'object') {
      const order = compareKeys(mine, theirs);
      if (order !== 0) return order;
    } else if (typeof mine !== typeof theirs) return typeof mine === 'number' ? 1 : -1;
    else if (mine !== theirs) return mine < theirs ? -1 : 1;
  }
  return left.length - right.length;
}
