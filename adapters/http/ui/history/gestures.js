// Zoom, pan and the choice of a moment on the timeline, by mouse, touch and keyboard.

import { useRef } from "../vendor/preact.js";

/** @typedef {{ scale?: number, anchor?: number, shift?: number }} Move see `movePeriod` */

/** A pointer that moves less than this between press and release has clicked. */
const CLICK_PX = 5;
/** The turn of the wheel that doubles the period. */
const DOUBLING_PX = 200;
const LINE_PX = 20;
const TIME_AREA = ".timeline-track, .timeline-axis";

/** The moves of the buttons and the keys. */
export const MOVES = { earlier: { shift: -0.25 }, later: { shift: 0.25 }, zoomIn: { scale: 0.5 }, zoomOut: { scale: 2 } };
/** @type {Record<string, Move | undefined>} */
const KEYS = { ArrowLeft: MOVES.earlier, ArrowRight: MOVES.later, "+": MOVES.zoomIn, "=": MOVES.zoomIn, "-": MOVES.zoomOut };

/**
 * The event handlers for the element that shows the timeline.
 * @param {{ current: Element | null }} axis the element whose width is the period
 * @param {(move: Move) => void} onMove
 * @param {(fraction: number) => void} onPick
 */
export function useGestures(axis, onMove, onPick) {
  const gesture = useRef({ pointers: /** @type {Map<number, number>} */ (new Map()), isDrag: false }).current;
  const { pointers } = gesture;
  const box = () => /** @type {Element} */ (axis.current).getBoundingClientRect();
  const fractionAt = (/** @type {number} */ x) => (x - box().left) / box().width;
  return {
    onPointerDown(/** @type {PointerEvent & { target: Element }} */ event) {
      if (event.button !== 0 || !event.target.closest(TIME_AREA)) return;
      pointers.set(event.pointerId, event.clientX);
      gesture.isDrag = pointers.size > 1;
    },
    onPointerMove(/** @type {PointerEvent & { currentTarget: Element }} */ { pointerId, clientX, buttons, currentTarget }) {
      if (!buttons) pointers.delete(pointerId);
      const before = pointers.get(pointerId);
      if (before === undefined || (!gesture.isDrag && Math.abs(clientX - before) < CLICK_PX)) return;
      gesture.isDrag = true;
      // Only a drag is captured, because a click must reach its bar.
      currentTarget.setPointerCapture(pointerId);
      pointers.set(pointerId, clientX);
      const other = [...pointers].find(([id]) => id !== pointerId)?.[1];
      if (other === undefined) return onMove({ shift: (before - clientX) / box().width });
      const distance = (/** @type {number} */ x) => Math.max(CLICK_PX, Math.abs(x - other));
      onMove({ scale: distance(before) / distance(clientX), anchor: fractionAt(other) });
    },
    onClick(/** @type {MouseEvent & { target: Element }} */ { target, clientX }) {
      if (!gesture.isDrag && target.closest(TIME_AREA) && !target.closest(".timeline-bar")) onPick(fractionAt(clientX));
    },
    onPointerUp: (/** @type {PointerEvent} */ event) => pointers.delete(event.pointerId),
    onPointerCancel: (/** @type {PointerEvent} */ event) => pointers.delete(event.pointerId),
    // The wheel alone scrolls the page. Browsers report a pinch on a touchpad as the wheel with Ctrl.
    onWheel(/** @type {WheelEvent} */ event) {
      const unit = event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? 1 : LINE_PX;
      if (event.ctrlKey || event.metaKey) onMove({ scale: 2 ** ((event.deltaY * unit) / DOUBLING_PX), anchor: fractionAt(event.clientX) });
      else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) onMove({ shift: (event.deltaX * unit) / box().width });
      else return;
      event.preventDefault();
    },
    onKeyDown(/** @type {KeyboardEvent} */ event) {
      if (event.target !== event.currentTarget || event.ctrlKey || event.metaKey || event.altKey) return;
      const move = KEYS[event.key];
      if (move) onMove(move);
      else if (event.key === "Enter") onPick(0.5);
      else return;
      event.preventDefault();
    },
  };
}
