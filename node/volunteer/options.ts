/** The options that a volunteer's owner can set, and the options of the node's services that follow from them. */
import { z } from 'zod';
import { VOLUNTEER_SLOTS_MAX, volunteerNameSchema } from '../../protocol/calls/volunteer.js';
import { defineOption, loadConfig, type OptionValues } from '../../protocol/runtime/config/config.js';
import { NODE_OPTION_ENV_VAR_PREFIX, NODE_OPTIONS, type NodeOptions } from '../options.js';

export const VOLUNTEER_OPTION_ENV_VAR_PREFIX = 'GALAXY_VOLUNTEER_';
export const VOLUNTEER_CONFIG_NAME = 'galaxy-volunteer.yml';

const { 'jobs.readable': readable, 'tools.folders': folders, 'tools.container': container } = NODE_OPTIONS;

/** The options that have the same name and meaning as a node's. */
const SHARED_OPTIONS = {
  logLevel: defineOption(NODE_OPTIONS.logLevel.schema, 'warn', NODE_OPTIONS.logLevel.doc),
  'storage.minFreeBytes': defineOption(
    NODE_OPTIONS['storage.minFreeBytes'].schema,
    2 ** 30,
    'Disk space that stays free for the rest of the machine, in bytes.',
  ),
  'jobs.bounds': NODE_OPTIONS['jobs.bounds'],
  'jobs.readable': defineOption(readable.schema, [], 'Further files and folders that every job may read.'),
  'tools.folders': defineOption(folders.schema, [], folders.doc),
  'tools.container': defineOption(
    container.schema,
    null,
    'Container engine for tools, as on a node: {engine: podman}. Containers never get a network or `arguments`.',
  ),
} as const;

export const VOLUNTEER_OPTIONS = {
  name: defineOption(
    volunteerNameSchema.nullable(),
    null,
    "The name under which the sponsor and its users see this machine. It is set at enrolment. null: the host's name.",
  ),
  cores: defineOption(
    z.number().int().min(1).max(VOLUNTEER_SLOTS_MAX).nullable(),
    null,
    "Cores for all jobs together. null: half of the machine's.",
  ),
  memoryMb: defineOption(
    z.number().int().min(64).nullable(),
    null,
    "Memory for all jobs together, in MiB. null: half of the machine's.",
  ),
  diskBytes: defineOption(
    z.number().int().min(1_000_000),
    20e9,
    "Disk space for users' files, running jobs, tools, programs and reference data, in bytes.",
  ),
  hours: defineOption(
    NODE_OPTIONS['replication.hours'].schema,
    null,
    'Local time window in which jobs run, for example "22:00-06:00". null: always.',
  ),
  onlyWhenIdle: defineOption(z.boolean(), false, 'Whether jobs run only while nobody uses this machine.'),
  onlyOnMains: defineOption(z.boolean(), true, 'Whether jobs run only while this machine is not on its battery.'),
  pauseMinutes: defineOption(
    z
      .number()
      .min(0)
      .max(7 * 24 * 60),
    0,
    'How long running jobs stay paused, in memory, while no job may run. 0: they are returned after 30 seconds.',
  ),
  'tools.condaChannels': defineOption(
    NODE_OPTIONS['tools.condaChannels'].schema.nullable(),
    null,
    "The conda channels from which programs are installed, by priority. null: the sponsor's public ones.",
  ),
  ...SHARED_OPTIONS,
} as const;

export type VolunteerOptions = OptionValues<typeof VOLUNTEER_OPTIONS>;

/** Returns a volunteer's options: the defaults, with `given` validated and applied. */
export function createVolunteerOptions(given: Partial<VolunteerOptions> = {}): VolunteerOptions {
  const sources = { environment: {}, environmentPrefix: VOLUNTEER_OPTION_ENV_VAR_PREFIX, flags: given };
  return loadConfig(VOLUNTEER_OPTIONS, sources);
}

export interface VolunteerCapacity {
  cores: number;
  memoryMb: number;
}

/** Returns the cores and memory that the owner allows, on a machine that has `machine`. */
export function getVolunteerCapacity(
  { cores, memoryMb }: Pick<VolunteerOptions, 'cores' | 'memoryMb'>,
  machine: VolunteerCapacity,
): VolunteerCapacity {
  return {
    cores: cores ?? Math.min(VOLUNTEER_SLOTS_MAX, Math.max(1, Math.floor(machine.cores / 2))),
    memoryMb: memoryMb ?? Math.floor(machine.memoryMb / 2),
  };
}

/** The dispatcher's slots never limit a volunteer, which admits jobs by their cores and memory (resources.ts). */
const UNLIMITED_SLOTS = 10_000;

export function toNodeOptions(options: VolunteerOptions, dataFolder: string): NodeOptions {
  const shared = Object.entries(options).filter(([name]) => name in SHARED_OPTIONS);
  const flags = {
    ...Object.fromEntries(shared),
    dataFolder,
    'jobs.slots': UNLIMITED_SLOTS,
    'jobs.isolation': 'required',
    'tools.userTools': 'nobody',
  };
  return loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: NODE_OPTION_ENV_VAR_PREFIX, flags });
}
