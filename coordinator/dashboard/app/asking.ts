/** How views ask the coordinator: for what they show, and for what the operator does. */
import { onScopeDispose, ref, shallowRef, watch } from 'vue';
import { clock } from './clock.js';
import { ask } from './session.js';

/** Asks again when the path or `again` changes, and every `everyMs`. Only the answer to the latest question counts. */
export function useAnswer<T>(path: () => string | undefined, more: { again?: () => unknown; everyMs?: number } = {}) {
  const answer = shallowRef<T>();
  const problem = ref('');
  const isBusy = ref(false);
  let latest = 0;
  async function refresh(): Promise<void> {
    const [asked, mine] = [path(), ++latest];
    if (asked === undefined) return;
    isBusy.value = true;
    try {
      const got = await ask<T>('GET', asked);
      if (mine === latest) [answer.value, problem.value] = [got, ''];
    } catch (error) {
      if (mine === latest) problem.value = (error as Error).message;
    } finally {
      if (mine === latest) isBusy.value = false;
    }
  }
  const whenIdle = () => void (isBusy.value || refresh());
  watch([path, more.again ?? (() => 0)], refresh, { immediate: true });
  if (more.everyMs) onScopeDispose(clock.every(more.everyMs, whenIdle));
  return { answer, problem, isBusy, refresh };
}

/** One action at a time. What goes wrong is kept for the view to show. */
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
