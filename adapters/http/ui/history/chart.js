// One chart over time, drawn by uPlot. Dragging across it chooses a range.

import { useWidth } from "../common/hooks.js";
import { html } from "../common/html.js";
import { number, span } from "../format.js";
import { useEffect, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import uPlot from "../vendor/uplot.js";
import { paramsOfPeriod, setParams } from "./range.js";
import { serverNow } from "./requests.js";
import { DURATION_STEPS, timeTicks } from "./ticks.js";
import { formatDateTime } from "./times.js";

/** @import { Period } from "./range.js" */
/**
 * @typedef {object} Series
 * @property {string} label
 * @property {"hold" | "wait" | "lost"} colour a colour of the page
 * @property {"bars" | "pale" | "narrow" | "steps"} shape `pale` and `narrow` bars may share their place with others
 * @property {(number | null)[]} values one for each step; null if there is none
 */
/**
 * @typedef {object} ChartProps
 * @property {string} title
 * @property {string} unit
 * @property {boolean} [isDuration] whether the values are milliseconds
 * @property {Period} period
 * @property {Period[]} gaps
 * @property {number[]} times the start of each step
 * @property {number} step
 * @property {Series[]} series their number and shapes never change
 */

const HEIGHT = 168;
const FONT = "11px system-ui, sans-serif";
const COUNT_STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
/** A shorter drag is a click. */
const DRAG_PX = 6;

/** @param {ChartProps} props */
export function Chart(props) {
  const { title, unit, times, step, series, isDuration } = props;
  const [container, width] = useWidth();
  const plot = useRef(/** @type {uPlot | undefined} */ (undefined));
  const latest = useRef(props);
  latest.current = props;
  const [index, setIndex] = useState(/** @type {number | undefined} */ (undefined));
  useLayoutEffect(() => {
    const element = /** @type {HTMLElement} */ (container.current);
    const created = (plot.current = new uPlot(optionsOf(latest, element, setIndex), [[], ...series.map(() => [])], element));
    return () => created.destroy();
  }, []);
  useLayoutEffect(() => plot.current?.setSize({ width: width || HEIGHT, height: HEIGHT }), [width]);
  useLayoutEffect(() => plot.current?.setData([times.map((time) => time + step / 2), ...series.map(({ values }) => values)]), [times]);
  useEffect(() => onThemeChange(() => plot.current?.redraw(false)), []);
  const format = (/** @type {number | null | undefined} */ value) => (typeof value !== "number" ? "none" : isDuration ? span(value) : number(value));
  const greatest = (/** @type {Series} */ { values }) => values.reduce((most, value) => (value === null ? most : Math.max(most ?? 0, value)), null);
  const hovered = index !== undefined && index < times.length ? index : undefined;
  return html`<figure class="history-chart history-card" aria-label=${title}>
    <figcaption><h2>${title}</h2><span class="soft">${unit}</span></figcaption>
    <div ref=${container} aria-hidden="true"></div>
    <p class="chart-legend">
      <span class="soft">${hovered === undefined ? "Highest" : formatDateTime(times[hovered]).slice(5)}</span>
      ${series.map((one) => html` <span><i class="${one.shape} ${one.colour}"></i>${one.label} <strong>${format(hovered === undefined ? greatest(one) : one.values[hovered])}</strong></span>`)}
    </p>
  </figure>`;
}

/**
 * @param {() => void} callback
 * @returns {() => void} stops the calls
 */
function onThemeChange(callback) {
  const system = matchMedia("(prefers-color-scheme: dark)");
  const observer = new MutationObserver(callback);
  system.addEventListener("change", callback);
  observer.observe(document.documentElement, { attributeFilter: ["data-theme"] });
  return () => {
    system.removeEventListener("change", callback);
    observer.disconnect();
  };
}

/**
 * A colour of the page in the current theme. A canvas does not read CSS variables.
 * @param {HTMLElement} element
 * @param {string} name
 * @param {number} [opacity] in percent
 */
function resolveColour(element, name, opacity = 100) {
  element.style.color = `color-mix(in srgb, var(--${name}) ${opacity}%, transparent)`;
  return getComputedStyle(element).color;
}

/**
 * @param {{ current: ChartProps }} props
 * @param {HTMLElement} element
 * @param {(index?: number) => void} onHover
 * @returns {uPlot.Options}
 */
function optionsOf(props, element, onHover) {
  const { isDuration, series } = props.current;
  const colour = (/** @type {string} */ name, opacity = 100) => () => resolveColour(element, name, opacity);
  const axis = { font: FONT, stroke: colour("soft"), ticks: { show: false }, grid: { stroke: colour("line", 70), width: 1 } };
  const ticks = (/** @type {uPlot} */ plot) => timeTicks(props.current.period, plot.bbox.width / uPlot.pxRatio);
  return {
    width: HEIGHT,
    height: HEIGHT,
    padding: [10, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: true, setScale: false }, bind: { dblclick: () => null } },
    scales: {
      x: { time: false, range: () => [props.current.period.from, props.current.period.to] },
      y: { range: (_plot, _min, max) => [0, Math.max(isDuration ? 10 : 2, (max ?? 0) * 1.1)] },
    },
    axes: [
      { ...axis, size: 26, grid: { show: false }, ticks: { ...axis.grid, size: 4 }, splits: (plot) => ticks(plot).map(({ time }) => time), values: (plot) => ticks(plot).map(({ label }) => label) },
      {
        ...axis,
        space: 30,
        incrs: isDuration ? DURATION_STEPS : COUNT_STEPS,
        size: (_plot, labels) => 14 + 6.5 * Math.max(2, ...(labels ?? []).map(({ length }) => length)),
        values: (_plot, values) => values.map((value) => (isDuration && value ? span(value) : number(value))),
      },
    ],
    series: [{}, ...series.map((one) => seriesOptions(one, colour))],
    hooks: {
      drawClear: [(plot) => shadeGaps(plot, props.current.gaps, resolveColour(element, "edge", 18))],
      setCursor: [(plot) => onHover(plot.cursor.idx ?? undefined)],
      setSelect: [chooseSelection],
    },
  };
}

/**
 * @param {Series} series
 * @param {(name: string, opacity?: number) => () => string} colour
 * @returns {uPlot.Series}
 */
function seriesOptions({ shape, colour: name }, colour) {
  if (shape === "steps") return { stroke: colour(name), fill: colour(name, 16), width: 1.5, points: { show: false }, paths: stepPaths };
  return { fill: colour(name, shape === "pale" ? 35 : 100), width: 0, points: { show: false }, paths: uPlot.paths.bars?.({ size: shape === "narrow" ? [0.4, 12] : [0.75, 24] }) };
}

/**
 * A line that keeps each value for the whole of its step. The points of a series are in the middles of the steps.
 * @type {uPlot.Series.PathBuilder}
 */
function stepPaths(plot, seriesIndex) {
  const [times, values] = [plot.data[0], plot.data[seriesIndex]];
  const half = times.length > 1 ? (times[1] - times[0]) / 2 : 0;
  const [stroke, fill] = [new Path2D(), new Path2D()];
  values.forEach((value, index) => {
    if (typeof value !== "number") return;
    const [left, right] = [-half, half].map((offset) => Math.round(plot.valToPos(times[index] + offset, "x", true)));
    const [top, bottom] = [value, 0].map((level) => Math.round(plot.valToPos(level, "y", true)));
    if (typeof values[index - 1] === "number") stroke.lineTo(left, top);
    else stroke.moveTo(left, top);
    stroke.lineTo(right, top);
    fill.rect(left, top, right - left, bottom - top);
  });
  return { stroke, fill };
}

/**
 * @param {uPlot} plot
 * @param {Period[]} gaps
 * @param {string} colour
 */
function shadeGaps(plot, gaps, colour) {
  plot.ctx.save();
  plot.ctx.fillStyle = colour;
  for (const gap of gaps) {
    const [left, right] = [gap.from, gap.to].map((time) => plot.valToPos(time, "x", true));
    plot.ctx.fillRect(left, plot.bbox.top, Math.max(1, right - left), plot.bbox.height);
  }
  plot.ctx.restore();
}

/** @param {uPlot} plot */
function chooseSelection(plot) {
  const { left, width } = plot.select;
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  if (width < DRAG_PX) return;
  const [from, to] = [left, left + width].map((x) => Math.round(plot.posToVal(x, "x")));
  if (to > from) setParams(paramsOfPeriod({ from, to }, serverNow()));
}
