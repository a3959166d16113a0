/** Vue composables that load data from the coordinator and run operator actions. */
import { onScopeDispose, ref, shallowRef, watch } from 'vue';
import { clock } from './clock.js';
import { requestJson } from './session.js';

/** Fetches `path`, and refetches when `path` or `again` changes and every `everyMs`. Stale responses are ignored. */
export function useApiQuery<T>(path: () => string | undefined, more: { again?: () => unknown; everyMs?: number } = {}) {
  const response = shallowRef<T>();
  const problem = ref('');
  const isBusy = ref(false);
  let latest = 0;
  async function refresh(): Promise<void> {
    const [requestedPath, requestId] = [path(), ++latest];
    if (requestedPath === undefined) return;
    isBusy.value = true;
    try {
      const body = await requestJson<T>('GET', requestedPath);
      if (requestId === latest) [response.value, problem.value] = [body, ''];
    } catch (error) {
      if (requestId === latest) problem.value = (error as Error).message;
    } finally {
      if (requestId === latest) isBusy.value = false;
    }
  }
  const whenIdle = () => void (isBusy.value || refresh());
  watch([path, more.again ?? (() => 0)], refresh, { immediate: true });
  if (more.everyMs) onScopeDispose(clock.every(more.everyMs, whenIdle));
  return { response, problem, isBusy, refresh };
}

/** Runs one action at a time, and exposes its error message for the view to show. */
export function useAction() {
  const problem = ref('');
  const isBusy = ref(false);
  async function act(work: () => Promise<unknown>): Promise<void> {
    if (isBusy.value) return;
    [isBusy.value, problem.value] = [true, ''];
    try {
      await work();
    } catch (error) {
      problem.value = (error as Error).message;
    } finally {
      isBusy.value = false;
    }
  }
  return { problem, isBusy, act };
}
