/** Downloads a container image before a job needs it, so that a failure is seen and conda can be tried instead. */
import { buildProxyVariables, redactUrlCredentials } from '../../../protocol/runtime/outgoing/child-environment.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { createCommandExecutor } from '../../jobs/runners/local.js';
import type { ContainerImagePolicy } from '../../toolbox/requirements/image-choice.js';
import { filterContainerEngineEnv, hasImageStore } from '../../toolbox/requirements/requirement-engine.js';

const PULL_MS = 2 * 60 * 60_000;
const REGISTRY_IMAGE = /^[a-z0-9][\w.-]*(?::\d+)?(?:\/\w[\w.-]*)*(?::\w[\w.-]*)?(?:@sha256:[0-9a-f]{64})?$/;
/** podman reads `oci-archive:backup.tar` as a local file, although it has the form of a name with a tag. */
const LOCAL_TRANSPORT = /^(?:containers-storage|dir|docker-archive|docker-daemon|oci|oci-archive|ostree|sif|tarball):/;

export async function pullVolunteerImage(
  { engine, pull }: ContainerImagePolicy,
  { path, environment }: { path: string; environment: EnvironmentVariables },
  image: string,
  signal: AbortSignal,
): Promise<void> {
  // Such a name could be an option, or make the engine open one of the owner's files.
  if (!REGISTRY_IMAGE.test(image) || LOCAL_TRANSPORT.test(image))
    throw new Error(`"${image}" is not the name of an image in a registry.`);
  // Apptainer has no store to fill, and fetches the image for the first job.
  if (!hasImageStore(engine)) return;
  const proxies = buildProxyVariables(environment, { withCredentials: true });
  const variables = { ...filterContainerEngineEnv(environment), ...proxies, PATH: path };
  const run = createCommandExecutor(variables, { timeout: PULL_MS, signal });
  if ((await run([engine, 'image', 'inspect', '--format={{.Id}}', image])).exitCode === 0) return;
  if (pull === 'never' || image.startsWith('localhost/')) throw new Error(`${engine} has no image ${image}.`);
  const { exitCode, said } = await run([engine, 'pull', '--quiet', image]);
  if (exitCode !== 0) throw new Error(`The image ${image} could not be pulled: ${redactUrlCredentials(said)}`);
}
