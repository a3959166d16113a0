/**
 * Selects a tool's container image, or explains why there is none: first the wrapper's image, then the one configured
 * for its packages, then their BioContainers image. No I/O.
 * Explicitly named images may be pulled by default. Inferred ones, which can be any of 100,000, need the
 * administrator's permission. Images are never pulled for untrusted tools. Only an installation asks the registry for
 * builds (image-puller.ts), so that the tool panel does not depend on the network.
 */
import { join } from 'node:path';
import {
  BIOCONTAINERS_PREFIX,
  bioContainersName,
  type ContainerImageTagIndex,
  formatImageQuery,
  getImageQueryForPackages,
  type RequiredToolPackage,
} from './image-names.js';
import { type ContainerEngine, hasImageStore, type ImagePullPolicy } from './requirement-engine.js';
import type { ToolContainerRequirement } from './requirement-xml.js';

export interface ContainerImagePolicy {
  engine: ContainerEngine;
  /** Images by package name, for wrappers that specify no image. */
  images: Readonly<Record<string, string>>;
  /** A folder of image files with BioContainers names. */
  folder?: string | undefined;
  /** Which images may be pulled. Default: `named`. */
  pull?: ImagePullPolicy | undefined;
}

export interface LocalContainerImages {
  inFolder: ContainerImageTagIndex | undefined;
  /** The BioContainers images in the local store of podman or docker. */
  inEngine: ContainerImageTagIndex | undefined;
}

export interface ContainerImageRequirements {
  containers: readonly ToolContainerRequirement[];
  packages: readonly RequiredToolPackage[];
  /** The required packages that were not found on PATH. */
  lacking: readonly RequiredToolPackage[];
  isConfined: boolean;
}

export type ContainerImageSource = 'wrapper' | 'images' | 'folder' | 'engine' | 'registry';

export interface ChosenContainerImage {
  image: string;
  from: ContainerImageSource;
  /** Whether the container engine may pull the image. */
  pull: boolean;
}

export interface ContainerImageSelection {
  chosen: ChosenContainerImage | undefined;
  /** Messages that explain why other image sources could not be used. */
  passed: string[];
}

const REMOTE = /^[a-z][a-z-]*:\/\//;

export function chooseContainerImage(
  rules: ContainerImagePolicy,
  localImages: LocalContainerImages,
  needs: ContainerImageRequirements,
): ContainerImageSelection {
  const { engine, pull = 'named' } = rules;
  const passed: string[] = [];
  const named = [
    { from: 'wrapper' as const, image: getImageForEngine(engine, needs.containers) },
    { from: 'images' as const, image: findImageConfiguredForAllPackages(needs.lacking, rules.images) },
  ];
  for (const { from, image } of named) {
    if (image === undefined) continue;
    const chosen = { image, from, pull: pull !== 'never' && !needs.isConfined };
    if (hasImageStore(engine)) return { chosen, passed };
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
  const found = findImageForPackages(rules, localImages, needs);
  return { chosen: found.chosen, passed: [...passed, ...found.passed] };
}

/** Finds the BioContainers image that contains all of a tool's packages. */
export function findImageForPackages(
  { engine, folder, pull }: ContainerImagePolicy,
  { inFolder, inEngine }: LocalContainerImages,
  { packages, isConfined }: Pick<ContainerImageRequirements, 'packages' | 'isConfined'>,
): ContainerImageSelection {
  const wanted = getImageQueryForPackages(packages);
  const listed = inFolder?.best(wanted);
  const none = (reason: string) => ({ chosen: undefined, passed: [reason] });
  const one = (image: string, from: ContainerImageSource) => ({
    chosen: { image, from, pull: from === 'registry' },
    passed: [],
  });
  if (!hasImageStore(engine)) {
    if (folder === undefined)
      return none(`No image folder is set in tools.container, so ${formatImageQuery(wanted)} cannot be looked up.`);
    if (listed === undefined) return none(`${folder} has no image ${formatImageQuery(wanted)}.`);
    return one(join(folder, listed), 'folder');
  }
  const local = inEngine?.best(wanted);
  if (local !== undefined) return one(`${BIOCONTAINERS_PREFIX}${local}`, 'engine');
  const absent = `${engine} has no image ${BIOCONTAINERS_PREFIX}${listed ?? formatImageQuery(wanted)}`;
  if (isConfined) return none(`${absent}, and images are never pulled for sandboxed tools.`);
  if (pull !== 'all') return none(`${absent}: download it with "${engine} pull", or set pull: all in tools.container.`);
  if (listed !== undefined) return one(`${BIOCONTAINERS_PREFIX}${listed}`, 'registry');
  return none(
    `${absent}, and its build tag is unknown: download it with "${engine} pull", or set a folder that lists it in tools.container.`,
  );
}

/** Returns the wrapper's container image that the given engine can run. */
export function getImageForEngine(
  engine: ContainerEngine,
  containers: readonly ToolContainerRequirement[],
): string | undefined {
  const docker = containers.find(({ type }) => type === 'docker')?.image.replace(/^docker:\/\//, '');
  if (hasImageStore(engine)) return docker;
  const own = containers.find(({ type }) => type === 'singularity')?.image;
  return own ?? (docker === undefined ? undefined : `docker://${docker}`);
}

/** Returns the configured image if all the packages map to the same one, since a job runs in a single image. */
export function findImageConfiguredForAllPackages(
  packages: readonly RequiredToolPackage[],
  images: ContainerImagePolicy['images'],
): string | undefined {
  const named = new Set(packages.map(({ name }) => (Object.hasOwn(images, name) ? images[name] : undefined)));
  const [only] = named;
  return named.size === 1 ? only : undefined;
}
