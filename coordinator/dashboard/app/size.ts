import { type Ref, ref, watch } from 'vue';

/**
 * Tracks an element's width. Charts are laid out in real pixels, so that their text has the same size on any screen.
 */
export function useWidth(element: Readonly<Ref<HTMLElement | null>>): Ref<number> {
  const width = ref(300);
  watch(element, (target, _before, onCleanup) => {
    if (target === null) return;
    const measure = () => {
      width.value = target.clientWidth || width.value;
    };
    const observer = new ResizeObserver(measure);
    observer.observe(target);
    measure();
    onCleanup(() => observer.disconnect());
  });
  return width;
}
