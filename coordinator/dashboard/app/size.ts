import { type Ref, ref, watch } from 'vue';

/** Drawings are laid out in real pixels, so that their text is as large on a phone as on a desk. */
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
