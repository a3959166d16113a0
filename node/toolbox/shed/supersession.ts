/**
 * Finds out which installed revisions the Tool Shed has superseded. An upload that changes no tool's version takes the
 * place of the newest installable revision, and the Tool Shed then answers requests for that one with the correction.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { InstalledShedRepository } from './installed.js';
import { shedHost, type ToolShedRepository } from './names.js';
import type { ToolShedFetchOptions } from './repository-files.js';
import type { ToolShedClient } from './shed-client.js';

const CHECK_TIMEOUT_MS = 20_000;
/** Without this pause, a node without Internet access would wait for every entry of a long list. */
const PAUSE_AFTER_FAILURE_MS = 60_000;

export class SupersededRevisionFinder {
  /** When each Tool Shed last failed to respond, by the monotonic clock. */
  private readonly failedAt = new Map<string, number>();

  constructor(private readonly deps: { clock: Clock; client: Pick<ToolShedClient, 'revisions' | 'info'> }) {}

  /**
   * Returns the revision that has taken the place of each superseded one among a repository's installed revisions.
   * Finds none if the Tool Shed cannot be asked, so that a list of installed revisions can be applied again offline.
   * A correction does not count if it is marked as malicious, or cannot be fetched because its repository is deprecated.
   */
  async find(
    repository: ToolShedRepository,
    installed: readonly InstalledShedRepository[],
    fetching: ToolShedFetchOptions,
  ): Promise<Map<InstalledShedRepository, string>> {
    const { clock, client } = this.deps;
    const { shed } = repository;
    const successors = new Map<InstalledShedRepository, string>();
    const isPaused = clock.monotonic() - (this.failedAt.get(shed) ?? Number.NEGATIVE_INFINITY) < PAUSE_AFTER_FAILURE_MS;
    if (installed.length === 0 || isPaused) return successors;
    const { signal, cancel } = startDeadline(clock, CHECK_TIMEOUT_MS, fetching.signal);
    try {
      const installable = await client.revisions(repository, signal);
      for (const one of installed.filter(({ revision }) => !installable.includes(revision))) {
        const next = await client.info({ ...one, shed }, fetching.signal).catch((error: unknown) => {
          if (!isDomainError(error, 'shed/no-revision') && !isDomainError(error, 'shed/malicious')) throw error;
        });
        if (!next || next.revision === one.revision) continue;
        if (!next.isDeprecated || installed.some(({ revision }) => revision === next.revision))
          successors.set(one, next.revision);
      }
    } catch (error) {
      fetching.signal.throwIfAborted();
      if (!signal.aborted && !isDomainError(error)) throw error;
      if (isDomainError(error, 'shed/no-repository')) return successors;
      this.failedAt.set(shed, clock.monotonic());
      fetching.say(
        `The Tool Shed ${shedHost(shed)} did not respond, so installed revisions are not checked for corrections.`,
      );
    } finally {
      cancel();
    }
    return successors;
  }
}
