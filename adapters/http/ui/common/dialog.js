// The dialog of an action. It checks the action by a dry run, asks for confirmation,
// sends it once, and shows the result.

import { ask, Silence, zone } from "../ask.js";
import { showOwnChange } from "../live.js";
import { useEffect, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { html } from "./html.js";
import { userZones } from "./permissions.js";

/**
 * @typedef {import("./api.js").Problem} Problem
 * @typedef {Record<string, string>} Fields The values of the dialog's inputs.
 * @typedef {{ method?: string, path: string, form?: Record<string, unknown>, fence?: number }} Change With a `fence`, it affects only that grant.
 */

/** @param {Problem} problem */
const isOutcomeUnknown = (problem) => problem instanceof Silence || problem.outcome === "unknown";

/**
 * Sends a change, and once more if its outcome is unknown. Its key makes it take effect only once.
 * @template Body
 * @param {Change} change
 * @returns {Promise<Body>}
 */
export function sendChange({ method, path, form = {}, fence }) {
  // `randomUUID` exists only on pages with TLS.
  const key = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const send = () => ask(path, form, { "idempotency-key": key, ...(fence && { "if-match": `"${fence}"` }) }, method);
  // A failure of the second attempt says nothing about the first.
  return send().catch((problem) => (isOutcomeUnknown(problem) ? send().catch(() => Promise.reject(problem)) : Promise.reject(problem)));
}

/**
 * The reason for which a change would fail, if there is one.
 * @param {Change} change
 * @returns {Promise<Problem | undefined>}
 */
async function findObstacle({ method, path, form = {} }) {
  try {
    const forecast = await ask(`${path}?explain=true`, form, undefined, method);
    return forecast.would === "fail" ? forecast : undefined;
  } catch (error) {
    const problem = /** @type {Problem} */ (error);
    return isOutcomeUnknown(problem) ? { detail: "the server did not answer in time" } : problem;
  }
}

/**
 * A button that opens a dialog, which gets all other properties.
 * @param {{ label: string, kind?: string, dialog: Function, openDialog: import("./hooks.js").OpenDialog }} props
 */
export const ActionButton = ({ label, kind, dialog, openDialog, ...props }) => html`<button class=${kind}
  onClick=${() => openDialog((onClose) => html`<${dialog} ...${props} onClose=${onClose} />`)}>${label} …</button>`;

/** @param {{ label: string }} props The others are attributes of the input. */
export const RequiredInput = ({ label, ...attributes }) => html`<label class="field"><span>${label}</span>
  <input required pattern=".*\\S.*" autocomplete="off" ...${attributes} /></label>`;

/**
 * @param {object} props
 * @param {unknown} props.title
 * @param {unknown} props.effect What the action will do. It is shown after the dry run.
 * @param {unknown} [props.children] The inputs.
 * @param {string} props.confirmLabel
 * @param {string} [props.dismissLabel]
 * @param {boolean} [props.isGrave] Whether the action cannot be undone.
 * @param {Change} [props.dryRun] Without one, a refusal leaves the inputs open for another try.
 * @param {(fields: Fields) => Promise<unknown>} props.perform Returns the result to show.
 * @param {(reason: string, problem: Problem) => string} props.describeRefusal
 * @param {string} props.whereToCheck Where the user finds the outcome if no answer comes.
 * @param {() => void} props.onClose
 */
export function ActionDialog({ title, effect, children, confirmLabel, dismissLabel = "Cancel", isGrave, dryRun, perform, describeRefusal, whereToCheck, onClose }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const isSending = useRef(false);
  const [stage, setStage] = useState(dryRun ? "checking" : "ready");
  const [result, setResult] = useState(/** @type {unknown} */ (""));
  const [inputError, setInputError] = useState("");
  /** @param {Problem} problem */
  const showProblem = (problem) => setResult(isOutcomeUnknown(problem)
    ? `There was no answer in time. ${whereToCheck}`
    : describeRefusal(problem.message ?? problem.detail ?? "", problem));
  useEffect(() => {
    dialog.current?.showModal();
    if (dryRun) findObstacle(dryRun).then((obstacle) => (obstacle ? showProblem(obstacle) : setStage("ready")));
  }, []);
  useLayoutEffect(() => {
    // The control that had the focus is gone, or was disabled while the change was sent.
    if (result || (inputError && stage === "ready")) /** @type {HTMLElement | null | undefined} */ (dialog.current?.querySelector("input, button"))?.focus();
  }, [result, inputError, stage]);
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const submit = async (event) => {
    event.preventDefault();
    // A double click submits twice before the dialog is drawn again.
    if (isSending.current) return;
    isSending.current = true;
    setStage("sending");
    try {
      setResult(await perform(/** @type {Fields} */ (Object.fromEntries(new FormData(event.target)))));
    } catch (error) {
      const problem = /** @type {Problem & { status?: number }} */ (error);
      // The user can correct an input without typing the others again.
      if (problem.status === 400) setInputError(problem.message ?? "");
      else if (dryRun || isOutcomeUnknown(problem)) showProblem(problem);
      else setInputError(describeRefusal(problem.message ?? "", problem));
    }
    // Some changes, such as a renewal, have no event.
    showOwnChange();
    isSending.current = false;
    setStage("ready");
  };
  const close = () => dialog.current?.close();
  const onClosed = () => {
    // The browser returns the focus to the button that opened the dialog, unless the action removed it.
    const focused = document.activeElement;
    if (focused === document.body || dialog.current?.contains(focused)) document.getElementById("main")?.focus({ preventScroll: true });
    onClose();
  };
  return html`<dialog ref=${dialog} aria-labelledby="dialog-title" aria-describedby="dialog-zone" onClose=${onClosed}>
    <h2 id="dialog-title">${title}</h2>
    <p id="dialog-zone">${userZones().some((name) => name !== "default") && html`In zone <strong class="name">${zone}</strong>. Other zones are not affected.`}</p>
    ${result ? html`<p role="status">${result}</p><p class="acts"><button onClick=${close}>Close</button></p>` : html`
      <form onSubmit=${submit}>
        <p>${stage === "checking" ? "Checking the effect …" : effect}</p>
        ${children}
        ${inputError && html`<p class="trouble" role="alert">${inputError}</p>`}
        <p class="acts">
          <button type="button" onClick=${close}>${dismissLabel}</button>
          <button class=${isGrave ? "grave" : "primary"} disabled=${stage !== "ready"}>${confirmLabel}${stage === "sending" && " …"}</button>
        </p>
      </form>`}
  </dialog>`;
}
