/** The supported container engines, and the environment variables that are passed to them. */

export const CONTAINER_ENGINES = ['podman', 'docker', 'apptainer', 'singularity'] as const;
export type ContainerEngine = (typeof CONTAINER_ENGINES)[number];

/**
 * Which images may be pulled: none, those named by a wrapper or the configuration, or also those inferred from
 * packages.
 */
export const IMAGE_PULL_POLICIES = ['never', 'named', 'all'] as const;
export type ImagePullPolicy = (typeof IMAGE_PULL_POLICIES)[number];

/** Whether the engine has a local image store and can be told not to pull. The other engines run image files. */
export function hasImageStore(engine: ContainerEngine): engine is 'podman' | 'docker' {
  return engine === 'podman' || engine === 'docker';
}

/**
 * Allowlist of the environment variables passed to container engines. Others may contain secrets or mount folders into
 * every container (`APPTAINER_BIND`).
 */
const VARIABLES = [
  ...['HOME', 'USER', 'XDG_RUNTIME_DIR', 'XDG_CONFIG_HOME', 'XDG_DATA_HOME', 'DBUS_SESSION_BUS_ADDRESS'],
  ...['CONTAINERS_CONF', 'CONTAINERS_STORAGE_CONF', 'CONTAINERS_REGISTRIES_CONF', 'REGISTRY_AUTH_FILE'],
  ...['DOCKER_HOST', 'DOCKER_CONTEXT', 'DOCKER_CONFIG', 'DOCKER_CERT_PATH', 'DOCKER_TLS_VERIFY'],
  ...['APPTAINER_CACHEDIR', 'APPTAINER_TMPDIR', 'APPTAINER_CONFIGDIR', 'SINGULARITY_CACHEDIR', 'SINGULARITY_TMPDIR'],
];

export function filterContainerEngineEnv(
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  const given: Record<string, string> = {};
  for (const name of VARIABLES) {
    const value = environment[name];
    if (value !== undefined) given[name] = value;
  }
  return given;
}
