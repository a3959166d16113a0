/**
 * Gives tools and container engines the node's proxy and certificate authorities. Tools never get the proxy's password,
 * because users can read what a tool prints.
 */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  buildCertificateVariables,
  buildProxyVariables,
  readCertificateBundle,
  redactUrlCredentials,
} from '../../../protocol/runtime/outgoing/child-environment.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import type { JobRunSpec } from '../run-spec.js';
import { createCommandExecutor } from '../runners/local.js';
import type { JobLaunchCommand, ToolCommandWorkload } from '../runners/start.js';
import { SharedCertificateFile } from './certificate-file.js';

type Variables = Record<string, string>;

const PULL_MS = 2 * 60 * 60_000;

export class JobNetworkAccess {
  private readonly proxies: Variables;
  private readonly proxiesWithCredentials: Variables;
  private readonly bundle: SharedCertificateFile | undefined;

  constructor(environment: EnvironmentVariables) {
    this.proxies = buildProxyVariables(environment, { withCredentials: false });
    this.proxiesWithCredentials = buildProxyVariables(environment, { withCredentials: true });
    const text = readCertificateBundle(environment);
    this.bundle = text === undefined ? undefined : new SharedCertificateFile(text);
  }

  /** Calls `launch` with the tool's completed environment and mounts, and completes the environment of a container engine. */
  prepare(
    { folder, batch }: JobRunSpec,
    work: ToolCommandWorkload,
    own: Variables,
    launch: (environment: Variables, work: ToolCommandWorkload) => JobLaunchCommand,
  ): JobLaunchCommand {
    const { place } = work;
    if (place?.kind === 'sandbox') return launch(own, work);
    const variables = { ...this.proxies };
    // A destination that sets a proxy variable in one case overrides the node's in both.
    for (const name of Object.keys(variables)) {
      const override = own[name.toLowerCase()] ?? own[name.toUpperCase()];
      if (override !== undefined) variables[name] = override;
    }
    // Only isolation keeps a tool from changing whom other jobs trust. Set-up code may add authorities to its copy.
    const mayShare = work.isolation !== undefined && work.setUp === undefined && !place && !batch;
    if (this.bundle !== undefined && mayShare) {
      const file = this.bundle.ensureIn(dirname(folder));
      return launch({ ...variables, ...buildCertificateVariables(file), ...own }, withReadable(work, dirname(file)));
    }
    if (this.bundle !== undefined) {
      // The run's folder is the one place that containers and cluster machines can all read.
      const file = join(folder, 'authorities.pem');
      writeFileSync(file, this.bundle.text, { mode: 0o600 });
      Object.assign(variables, buildCertificateVariables(file));
    }
    const command = launch(place?.network === false ? own : { ...variables, ...own }, work);
    return place?.pull ? { ...command, environment: { ...variables, ...command.environment } } : command;
  }

  /** Pulls a missing image if that takes the proxy's password, which `podman run` would pass on to the tool. */
  async pullImage(
    { batch }: JobRunSpec,
    { place }: ToolCommandWorkload,
    { environment }: JobLaunchCommand,
    signal: AbortSignal,
  ): Promise<void> {
    if (batch !== undefined || place?.kind !== 'container' || place.engine !== 'podman' || !place.pull) return;
    if (!Object.values(this.proxiesWithCredentials).some((url) => url.includes('@'))) return;
    const run = createCommandExecutor({ ...environment, ...this.proxiesWithCredentials }, { timeout: PULL_MS, signal });
    if ((await run(['podman', 'image', 'exists', place.image])).exitCode === 0) return;
    const { exitCode, said } = await run(['podman', 'pull', '--quiet', place.image]);
    signal.throwIfAborted();
    if (exitCode !== 0) throw new Error(`the image ${place.image} could not be pulled: ${redactUrlCredentials(said)}`);
  }
}

function withReadable(work: ToolCommandWorkload, path: string): ToolCommandWorkload {
  const { isolation } = work;
  if (isolation === undefined) return work;
  return { ...work, isolation: { ...isolation, rules: [...isolation.rules, { path, access: 'read' }] } };
}
