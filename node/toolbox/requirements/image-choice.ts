/**
 * Selects a tool's container image, or explains why there is none: first the wrapper's image, then the one configured
 * for its packages, then their BioContainers image. No I/O.
 * Explicitly named images may be pulled by default. Inferred ones, which can be any of 100,000, need the
 * administrator's permission. Images are never pulled for untrusted tools. The registry is not queried for builds, so
 * that the tool panel does not depend on the network.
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
  /** Images by package name, for wrappers that specify no image. */
  images: Readonly<Record<string, string>>;
  /** A folder of image files with BioContainers names. */
  folder?: string | undefined;
  /** Which images may be pulled. Default: `named`. */
  pull?: Pulling | undefined;
}

export interface ImagesAtHand {
  inFolder: ImageNames | undefined;
  /** The BioContainers images in the local store of podman or docker. */
  inEngine: ImageNames | undefined;
}

export interface ImageNeeds {
  containers: readonly Container[];
  packages: readonly Package[];
  /** The required packages that were not found on PATH. */
  lacking: readonly Package[];
  isConfined: boolean;
}

export type ImageSource = 'wrapper' | 'images' | 'folder' | 'engine' | 'registry';

export interface ChosenImage {
  image: string;
  from: ImageSource;
  /** Whether the container engine may pull the image. */
  pull: boolean;
}

export interface ImageVerdict {
  chosen: ChosenImage | undefined;
  /** Messages that explain why other image sources could not be used. */
  passed: string[];
}

const REMOTE = /^[a-z][a-z-]*:\/\//;

export function chooseImage(rules: ImageRules, localImages: ImagesAtHand, needs: ImageNeeds): ImageVerdict {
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
    if (name !== undefined && rules.folder !== undefined && localImages.inFolder?.has(name)) {
      return { chosen: { image: join(rules.folder, name), from: 'folder', pull: false }, passed };
    }
    // Ignore an untrusted wrapper's image: Apptainer would pull it, or open any local file that it names.
    if (from === 'wrapper' && needs.isConfined) continue;
    if (pull !== 'never' || !REMOTE.test(image)) return { chosen, passed };
    passed.push(`${image} would have to be pulled, but tools.container is set to pull: never.`);
  }
  if (needs.packages.length === 0) return { chosen: undefined, passed };
  const found = imageOfPackages(rules, localImages, needs);
  return { chosen: found.chosen, passed: [...passed, ...found.passed] };
}

/** Finds the BioContainers image that contains all of a tool's packages. */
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
    if (folder === undefined)
      return none(`No image folder is set in tools.container, so ${wantedText(wanted)} cannot be looked up.`);
    if (listed === undefined) return none(`${folder} has no image ${wantedText(wanted)}.`);
    return one(join(folder, listed), 'folder');
  }
  const local = inEngine?.best(wanted);
  if (local !== undefined) return one(`${BIOCONTAINERS}${local}`, 'engine');
  const absent = `${engine} has no image ${BIOCONTAINERS}${listed ?? wantedText(wanted)}`;
  if (isConfined) return none(`${absent}, and images are never pulled for sandboxed tools.`);
  if (pull !== 'all') return none(`${absent}: download it with "${engine} pull", or set pull: all in tools.container.`);
  if (listed !== undefined) return one(`${BIOCONTAINERS}${listed}`, 'registry');
  return none(
    `${absent}, and its build tag is unknown: download it with "${engine} pull", or set a folder that lists it in tools.container.`,
  );
}

/** Returns the wrapper's container image that the given engine can run. */
export function imageFor(engine: Engine, containers: readonly Container[]): string | undefined {
  const docker = containers.find(({ type }) => type === 'docker')?.image.replace(/^docker:\/\//, '');
  if (keepsImages(engine)) return docker;
  const own = containers.find(({ type }) => type === 'singularity')?.image;
  return own ?? (docker === undefined ? undefined : `docker://${docker}`);
}

/** Returns the configured image if all the packages map to the same one, since a job runs in a single image. */
export function onlyImage(packages: readonly Package[], images: ImageRules['images']): string | undefined {
  const named = new Set(packages.map(({ name }) => (Object.hasOwn(images, name) ? images[name] : undefined)));
  const [only] = named;
  return named.size === 1 ? only : undefined;
}
