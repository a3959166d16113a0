/**
 * Pairs forward and reverse files by their names. One marker, at one place in the names, must pair all files: a lane
 * or a replicate that is numbered 1 and 2 looks like a mate to a rule that sees only two names. Pure.
 */
import { basename } from 'node:path';

export interface MateFiles {
  name: string;
  forward: string;
  reverse: string;
}

interface Marker {
  label: string;
  /** The group `forward` matches only in the name of a forward file. */
  pattern: RegExp;
}

const word = (forward: string, reverse: string) =>
  new RegExp(`(?<![a-z\\d])(?:(?<forward>${forward})|${reverse})(?![a-z\\d])`, 'gi');

const NAMED_MARKERS: readonly Marker[] = [
  {
    label: 'R1 and R2',
    pattern: /(?:(?<![A-Za-z])(?i:r|read|mate|end)[._-]?|(?<=[a-z])R)(?:(?<forward>1)|2)(?!\d)/g,
  },
  { label: 'forward and reverse', pattern: word('forward|fwd|fw|for|f', 'reverse|rev|rv|r') },
  { label: 'left and right', pattern: word('left', 'right') },
];
const NUMBER_MARKER: Marker = { label: '1 and 2', pattern: /(?<=[._ -])(?:(?<forward>1)|2)(?!\d)/g };

/** A file's name, split at its marker. */
interface Mate {
  path: string;
  before: string;
  after: string;
  isForward: boolean;
}

type Pair = [forward: Mate, reverse: Mate];

/** One way to read the names: the pairs, and the files that it leaves without a mate. */
interface Reading {
  marker: Marker;
  pairs: Pair[];
  single: string[];
}

/**
 * Returns the pairs in the order of their first files, or the reason that there are none, as a predicate.
 * @param isListed Whether the user named each file, so that their order can settle what the names leave open
 */
export function pairMateFiles(paths: readonly string[], isListed: boolean): MateFiles[] | { wrong: string } {
  const named = NAMED_MARKERS.flatMap((marker) => listReadings(paths, marker));
  const numbered = listReadings(paths, NUMBER_MARKER).filter(({ pairs }) => !pairs.some(precedesNamedMarker));
  const readings = [...named, ...numbered];
  const complete = readings.filter(({ single }) => single.length === 0);
  const listed = isListed ? complete.find(({ pairs }) => isInOrder(pairs, paths)) : undefined;
  if (listed) return nameSamples(listed.pairs);
  const [only, other] = complete;
  if (only && other) {
    const [one, another] = findDisagreement(only, other);
    return {
      wrong: `has files that can be paired in two ways: ${one?.[0].path} with ${one?.[1].path}, or ${another?.[0].path} with ${another?.[1].path}. ${LIST_FILES}`,
    };
  }
  // With R1 in every name, the numbers are more likely to be lanes whose R2 files are missing.
  const ofAll = NAMED_MARKERS.find((marker) => paths.every((path) => splitAtMarkers(path, marker).length > 0));
  if (only && (only.marker !== NUMBER_MARKER || ofAll === undefined)) return nameSamples(only.pairs);
  const hasMarkers = ofAll !== undefined || readings.some(({ pairs }) => pairs.length > 0);
  const neighbours = isListed && !hasMarkers ? pairNeighbours(paths) : undefined;
  if (neighbours) return nameSamples(neighbours);
  const [nearest] = (ofAll ? named : readings).toSorted((a, b) => a.single.length - b.single.length);
  const marker = ofAll ?? (nearest?.pairs.length ? nearest.marker : undefined);
  return {
    wrong: marker
      ? `has files that are marked with ${marker.label}, but ${nearest?.single[0]} has no single mate. Add or remove files, and mark all of them in the same way`
      : `expects pairs, but the names of its files, such as ${paths[0]}, do not form any. Mark them with R1 and R2, _1 and _2, or forward and reverse`,
  };
}

const LIST_FILES = 'Rename them, or give each file with its own --input, each forward file before its reverse file';

/** Returns a file's name without its extension and that of its compression. */
export function removeExtensions(file: string): string {
  return file.replace(/(?<=.)\.(?:gz|bz2|xz|zip)$/i, '').replace(/(?<=.)\.[A-Za-z]\w{0,15}$/, '');
}

/** Splits a file's name at each occurrence of the marker, the last one first. */
function splitAtMarkers(path: string, { pattern }: Marker): Mate[] {
  const name = removeExtensions(basename(path)).normalize();
  return Array.from(name.matchAll(pattern), ({ 0: text, index, groups }) => ({
    path,
    before: name.slice(0, index),
    after: name.slice(index + text.length),
    isForward: groups?.forward !== undefined,
  })).reverse();
}

/** Returns one reading for the marker's last occurrence in the names, one for the occurrence before it, and so on. */
function listReadings(paths: readonly string[], marker: Marker): Reading[] {
  const splits = paths.map((path) => splitAtMarkers(path, marker));
  const occurrences = splits.reduce((most, { length }) => Math.max(most, length), 0);
  return Array.from({ length: occurrences }, (_, occurrence) => {
    const mates = splits.flatMap((all) => all[occurrence] ?? []);
    const pairs = [...Map.groupBy(mates, ({ before, after }) => `${before}/${after}`).values()].flatMap(
      ([a, b, ...more]): Pair[] =>
        a && b && more.length === 0 && a.isForward !== b.isForward ? [a.isForward ? [a, b] : [b, a]] : [],
    );
    const paired = new Set(pairs.flat().map(({ path }) => path));
    return { marker, pairs, single: paths.filter((path) => !paired.has(path)) };
  });
}

/** Whether a number belongs to a named marker or comes before one, like the lane in `s_1_R1`. */
function precedesNamedMarker([{ path, after }]: Pair): boolean {
  return NAMED_MARKERS.some((marker) => splitAtMarkers(path, marker).some((one) => one.after.length <= after.length));
}

function isInOrder(pairs: readonly Pair[], paths: readonly string[]): boolean {
  return pairs.flat().every(({ path }, at) => path === paths[at]);
}

/** Returns a pair of each reading, such that both have a file in common. */
function findDisagreement(first: Reading, second: Reading): (Pair | undefined)[] {
  const [one] = first.pairs;
  return [one, second.pairs.find((pair) => pair.some(({ path }) => path === one?.[0].path))];
}

/** Pairs alternating files whose names differ only by 1 and 2, or f and r, as `a1.fq` and `a2.fq` do. */
function pairNeighbours(paths: readonly string[]): Pair[] | undefined {
  const pairs: Pair[] = [];
  for (let index = 0; index < paths.length; index += 2) {
    const [first = '', second = ''] = paths.slice(index, index + 2);
    const [forward, reverse] = [removeExtensions(basename(first)), removeExtensions(basename(second))];
    const at = forward.split('').findIndex((one, place) => one !== reverse[place]);
    const [before, after] = [forward.slice(0, at), forward.slice(at + 1)];
    if (after !== reverse.slice(at + 1) || !/^(?:12|fr)$/i.test(`${forward[at]}${reverse[at]}`)) return undefined;
    pairs.push([
      { path: first, before, after, isForward: true },
      { path: second, before, after, isForward: false },
    ]);
  }
  return pairs;
}

/** Names each pair by the text before its marker. The text after it is added if samples differ only there. */
function nameSamples(pairs: readonly Pair[]): MateFiles[] {
  const short = pairs.map(([{ before }]) => before.replace(/[._ -]$/, ''));
  const isEnough = new Set(short).size === short.length && !short.includes('');
  return pairs.map(([forward, reverse], at) => ({
    name: (isEnough ? short[at] : `${short[at]}${forward.after}`.replace(/^[._ -]/, '')) || 'reads',
    forward: forward.path,
    reverse: reverse.path,
  }));
}
