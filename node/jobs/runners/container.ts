/**
 * Builds the command line that runs a job in a container. Golden tests cover each engine.
 *
 * Files are mounted at their host paths, so commands need no translation. The container runs as the node's user,
 * without extra privileges, and has no network unless the administrator allows it. The wrapper's command replaces the
 * image's entry point. The engines' command lines are used because their sockets and libraries all differ.
 */
import { toolErrors } from '../../toolbox/errors.js';
import { hasImageStore } from '../../toolbox/requirements/requirement-engine.js';
import { buildUniqueJobRunName } from '../run-folder/run-name.js';
import type { ContainerSpec } from '../run-spec.js';
import { getJobProcessMarkerEnvVariable, listSandboxMounts, type SandboxedJobLaunchRequest } from './enclosed.js';

const PROCESSES_MAX = 4096;

export interface ContainerCommand {
  argv: string[];
  /** Environment variables for the container engine's process, in addition to PATH. */
  environment: Record<string, string>;
  /** Command that kills the container, even if the process that started it is gone. */
  end: string[] | undefined;
}

/**
 * Builds the engine's command line, running as the node's `user`.
 * @throws `toolbox/image` for an invalid image name
 */
export function buildContainerCommand(
  run: SandboxedJobLaunchRequest,
  place: ContainerSpec,
  user: { uid: number; gid: number },
): ContainerCommand {
  return hasImageStore(place.engine) ? ociCommand(run, place, user) : apptainerCommand(run, place);
}

function ociCommand(run: SandboxedJobLaunchRequest, place: ContainerSpec, { uid, gid }: { uid: number; gid: number }) {
  const { spec, cwd, entry } = run;
  const { engine, image, pull, network, limits, confined, engineEnvironment } = place;
  if (!/^[a-z0-9][a-z0-9._:/@-]*$/i.test(image)) throw toolErrors('image', { image });
  const name = getJobContainerName(run);
  const memoryMb = spec.limits?.memoryMbMax ?? spec.memoryMb;
  // Docker rejects more cores than the machine has, and a job's threads may exceed its slots.
  const cores = Math.min(spec.cores, spec.slots || spec.cores);
  const [variable, value] = getJobProcessMarkerEnvVariable(run);
  const argv = [
    ...[engine, 'run', '--rm', `--name=${name}`, `--pull=${pull ? 'missing' : 'never'}`],
    ...(network ? [] : ['--network=none']),
    ...['--cap-drop=all', '--security-opt=no-new-privileges', '--security-opt=label=disable', '--log-driver=none'],
    // Without `keep-id`, rootless podman maps the container's user to a host user that cannot write the job's files.
    ...(engine === 'podman' && uid !== 0 ? ['--userns=keep-id'] : []),
    `--user=${uid}:${gid}`,
    ...(confined ? ['--read-only'] : []),
    ...(limits ? [`--cpus=${cores}`, `--memory=${memoryMb}m`, `--pids-limit=${PROCESSES_MAX}`] : []),
    `--env=${variable}=${value}`,
    ...listSandboxMounts(run, place).map((mount) => {
      const fields = ['type=bind', `source=${mount.path}`, `target=${mount.at}`];
      return `--mount=${csv([...fields, ...(mount.writable ? [] : ['readonly'])])}`;
    }),
    ...(place.arguments ?? []),
    ...[`--workdir=${cwd}`, '--entrypoint=/bin/sh', image, entry],
  ];
  return { argv, environment: { ...engineEnvironment }, end: [engine, 'kill', name] };
}

/** Builds an Apptainer command. It needs no kill command: its PID namespace ends with the node's child process. */
function apptainerCommand(run: SandboxedJobLaunchRequest, place: ContainerSpec): ContainerCommand {
  const { engine, image, network, engineEnvironment } = place;
  if (image.startsWith('-') || /[\0\r\n]/.test(image) || image.trim() === '') throw toolErrors('image', { image });
  const [variable, value] = getJobProcessMarkerEnvVariable(run);
  const argv = [
    // Silence the engine's warnings, because wrappers with an old profile treat any stderr output as a failure.
    ...[engine, '--silent', 'exec', '--containall', '--cleanenv', '--no-home', '--no-privs'],
    ...(network ? [] : ['--net', '--network=none']),
    ...listSandboxMounts(run, place).map((mount) => {
      const fields = ['type=bind', `source=${mount.path}`, `destination=${mount.at}`];
      return `--mount=${csv([...fields, ...(mount.writable ? [] : ['ro'])])}`;
    }),
    ...(place.arguments ?? []),
    ...[`--pwd=${run.cwd}`, image, '/bin/sh', run.entry],
  ];
  const prefix = engine === 'apptainer' ? 'APPTAINERENV' : 'SINGULARITYENV';
  return { argv, environment: { ...engineEnvironment, [`${prefix}_${variable}`]: value }, end: undefined };
}

/** Returns a container name that is unique even if two nodes on one machine run the same job. */
export function getJobContainerName({ spec, purpose }: Pick<SandboxedJobLaunchRequest, 'spec' | 'purpose'>): string {
  const name = buildUniqueJobRunName(`job-${spec.job}-${spec.attempt}`, spec.folder);
  return purpose === 'tool' ? name : `${name}-${purpose}`;
}

/** Formats mount options as a CSV line, the format that all engines expect. */
function csv(fields: readonly string[]): string {
  return fields.map((field) => (/[,"\r\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field)).join(',');
}
