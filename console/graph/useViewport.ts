// Zooms and pans a drawing inside a scrolling element.
import { PointerEvent, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { Layout } from './layout';
import { Point } from './types';

export const PADDING = 24;
/** The initial zoom is never smaller, so that text stays readable. */
const READABLE_ZOOM = 0.72;
const ZOOM_MIN = 0.1;
const ZOOM_MAX = 2;

function useSize(element: { current: HTMLElement | null }) {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const target = element.current!;
    const measure = () => setSize({ width: target.offsetWidth, height: target.offsetHeight });
    const observer = new ResizeObserver(measure);
    measure();
    observer.observe(target);
    return () => observer.disconnect();
  }, []);
  return size;
}

/** Returns the handlers that pan the element when its background is dragged with a mouse. */
function usePanning() {
  const last = useRef<Point>();
  return {
    onPointerDown(event: PointerEvent<HTMLElement>) {
      if (event.pointerType !== 'mouse' || (event.target as Element).closest('button')) return;
      last.current = { x: event.clientX, y: event.clientY };
      event.currentTarget.setPointerCapture(event.pointerId);
    },
    onPointerMove({ clientX: x, clientY: y, currentTarget }: PointerEvent<HTMLElement>) {
      if (!last.current) return;
      currentTarget.scrollBy(last.current.x - x, last.current.y - y);
      last.current = { x, y };
    },
    onLostPointerCapture: () => (last.current = undefined),
  };
}

export function useViewport(layout: Layout) {
  const element = useRef<HTMLDivElement>(null);
  const size = useSize(element);
  const [chosen, setChosen] = useState<number>();
  const [width, height] = [layout.width + 2 * PADDING, layout.height + 2 * PADDING];
  const fitting = Math.min(1, (size.width - 2) / width, (size.height - 2) / height);
  const zoom = chosen ?? Math.max(READABLE_ZOOM, fitting);
  const clamp = (value: number) => Math.min(ZOOM_MAX, Math.max(ZOOM_MIN, value));
  const zoomBy = (factor: number) => setChosen((old) => clamp((old ?? zoom) * factor));

  // Zooming keeps the centre of the viewport in place.
  const previous = useRef(zoom);
  useLayoutEffect(() => {
    const view = element.current!;
    const growth = zoom / previous.current - 1;
    const [x, y] = [view.scrollLeft + size.width / 2, view.scrollTop + size.height / 2];
    if (chosen !== undefined) view.scrollBy(x * growth, y * growth);
    previous.current = zoom;
  }, [zoom]);
  // React's wheel listeners are passive and cannot prevent the browser's own zoom.
  useEffect(() => {
    const view = element.current!;
    const onWheel = (event: WheelEvent) => {
      if (!event.ctrlKey && !event.metaKey) return;
      event.preventDefault();
      zoomBy(Math.exp(-Math.max(-40, Math.min(40, event.deltaY)) / 200));
    };
    view.addEventListener('wheel', onWheel, { passive: false });
    return () => view.removeEventListener('wheel', onWheel);
  }, [zoom]);

  const margin = Math.max(PADDING, (size.width / zoom - layout.width) / 2) - 8;
  const fit = () => setChosen(fitting < READABLE_ZOOM ? clamp(fitting) : undefined);
  const isMeasured = size.width > 0;
  return { element, zoom, width, height, margin, isMeasured, zoomBy, fit, panning: usePanning() };
}

export type Viewport = ReturnType<typeof useViewport>;
