/**
 * Which image a tool runs in, and why in none. Pure. The wrapper's own goes first, then the one that the configuration has
 * for its packages, then the one that BioContainers has built of them.
 *
 * What somebody has named may be fetched unless the administrator forbids it; what the node has found by itself only when
 * the administrator allows it, since that is any of 100,000 images. For a tool that runs confined nothing is fetched that
 * its author chose. Rejected: asking the registry for builds, which would make the panel depend on the network.
 */
import { join } from 'node:path';
import {
  BIOCONTAINERS,
  bioContainersName,
  type ImageNames,
  type Package,
  wantedImage,
  wantedText,
} from './image-names.js';
import { type Engine, keepsImages, type Pulling } from './requirement-engine.js';
import type { Container } from './requirement-xml.js';

export interface ImageRules {
  engine: Engine;
  /** For a wrapper that names no image: package → image. */
  images: Readonly<Record<string, string>>;
  /** The images in this folder are named as BioContainers names them. */
  folder?: string | undefined;
  /** `named` where it is not said. */
  pull?: Pulling | undefined;
}

export interface ImagesAtHand {
  inFolder: ImageNames | undefined;
  /** Those of BioContainers that podman or docker has. */
  inEngine: ImageNames | undefined;
}

export interface ImageNeeds {
  containers: readonly Container[];
  packages: readonly Package[];
  /** What is not on PATH. */
  lacking: readonly Package[];
  isConfined: boolean;
}

export type ImageSource = 'wrapper' | 'images' | 'folder' | 'engine' | 'registry';

export interface ChosenImage {
  image: string;
  from: ImageSource;
  /** Whether the engine may fetch it. */
  pull: boolean;
}

export interface ImageVerdict {
  chosen: ChosenImage | undefined;
  /** What was looked for in vain, in sentences. */
  passed: string[];
}

const REMOTE = /^[a-z][a-z-]*:\/\//;

export function chooseImage(rules: ImageRules, atHand: ImagesAtHand, needs: ImageNeeds): ImageVerdict {
  const { engine, pull = 'named' } = rules;
  const passed: string[] = [];
  const named = [
    { from: 'wrapper' as const, image: imageFor(engine, needs.containers) },
    { from: 'images' as const, image: onlyImage(needs.lacking, rules.images) },
  ];
  for (const { from, image } of named) {
    if (image === undefined) continue;
    const chosen = { image, from, pull: pull !== 'never' && !needs.isConfined };
    if (keepsImages(engine)) return { chosen, passed };
    const name = bioContainersName(image);
    if (name !== undefined && rules.folder !== undefined && atHand.inFolder?.has(name)) {
      return { chosen: { image: join(rules.folder, name), from: 'folder', pull: false }, passed };
    }
    // Apptainer fetches an image that it does not have, and opens any file of this machine, whoever names it.
    if (from === 'wrapper' && needs.isConfined) continue;
    if (pull !== 'never' || !REMOTE.test(image)) return { chosen, passed };
    passed.push(`${image} would have to be fetched, and tools.container says pull: never.`);
  }
  if (needs.packages.length === 0) return { chosen: undefined, passed };
  const found = imageOfPackages(rules, atHand, needs);
  return { chosen: found.chosen, passed: [...passed, ...found.passed] };
}

/** The one of BioContainers that has all its packages. */
export function imageOfPackages(
  { engine, folder, pull }: ImageRules,
  { inFolder, inEngine }: ImagesAtHand,
  { packages, isConfined }: Pick<ImageNeeds, 'packages' | 'isConfined'>,
): ImageVerdict {
  const wanted = wantedImage(packages);
  const listed = inFolder?.best(wanted);
  const none = (reason: string) => ({ chosen: undefined, passed: [reason] });
  const one = (image: string, from: ImageSource) => ({
    chosen: { image, from, pull: from === 'registry' },
    passed: [],
  });
  if (!keepsImages(engine)) {
    if (folder === undefined) return none(`tools.container has no folder in which to look for ${wantedText(wanted)}.`);
    if (listed === undefined) return none(`${folder} has no image ${wantedText(wanted)}.`);
    return one(join(folder, listed), 'folder');
  }
  const kept = inEngine?.best(wanted);
  if (kept !== undefined) return one(`${BIOCONTAINERS}${kept}`, 'engine');
  const absent = `${engine} has no image ${BIOCONTAINERS}${listed ?? wantedText(wanted)}`;
  if (isConfined) return none(`${absent}, and none is fetched for a tool that runs confined.`);
  if (pull !== 'all') return none(`${absent}: fetch it with "${engine} pull", or say pull: all in tools.container.`);
  if (listed !== undefined) return one(`${BIOCONTAINERS}${listed}`, 'registry');
  return none(`${absent}, and its build is unknown: fetch it with "${engine} pull", or name a folder that lists it.`);
}

/** The image of the wrapper's that this engine runs. */
export function imageFor(engine: Engine, containers: readonly Container[]): string | undefined {
  const docker = containers.find(({ type }) => type === 'docker')?.image.replace(/^docker:\/\//, '');
  if (keepsImages(engine)) return docker;
  const own = containers.find(({ type }) => type === 'singularity')?.image;
  return own ?? (docker === undefined ? undefined : `docker://${docker}`);
}

/** One image that has all of them; two different ones cannot be one job. */
export function onlyImage(packages: readonly Package[], images: ImageRules['images']): string | undefined {
  const named = new Set(packages.map(({ name }) => (Object.hasOwn(images, name) ? images[name] : undefined)));
  const [only] = named;
  return named.size === 1 ? only : undefined;
}
