// Learns from the log of the runner's worker which steps run, and which of them clean up.
import { isOrdinary } from "./conditions.mjs";

/**
 * @typedef {object} Step
 * @property {boolean} isOrdinary By its own condition.
 * @property {boolean[]} inner The same for each level of composite actions in it. The last has yet to start.
 * @property {boolean} [hasSlot] A background step runs only while it has one.
 */

/** A message can have several lines (HostTraceListener.cs). */
const ENTRY =
    /^\[.{20} INFO (StepsRunner|CompositeActionHandler|BackgroundStepCoordinator)\] ([^]*?)\n(?=\[\d{4}-|(?![^]))/gm;
/** It comes before the step starts (ConditionTraceWriter.cs). */
const EVALUATING = "Evaluating: ";
/** A `parallel:` group is background steps and a step that waits for them. */
const BACKGROUND = /^Background step '(.*)' (waiting for slot|acquired slot|completed)/;

/** @type {(step: Step) => boolean} */
const needsSuccess = (step) => step.isOrdinary && step.inner.every(Boolean);

/** The log has *** for the text of a secret, also in an ID.
 * @type {(logged: string, id?: string) => boolean} */
const mayBe = (logged, id = "") =>
    logged.includes("***") ? logged.split("***").every((part) => id.includes(part)) : logged === id;

export class WorkerLog {
    /** @type {Step | undefined} */
    #foreground;
    /** @type {Map<string, Step>} By their IDs, which their processes have in GITHUB_ACTION. */
    #background = new Map();

    /** Returns nothing if the text shows no step.
     * @param {string} text
     * @param {(string | undefined)[]} services The IDs of background steps to leave out. */
    static parse(text, services) {
        if (!text.includes(`INFO StepsRunner] ${EVALUATING}`)) return undefined;
        const log = new WorkerLog();
        for (const [, source, message = ""] of text.matchAll(ENTRY)) {
            if (source === "CompositeActionHandler") log.#onInnerStep(message);
            else log.#onStep(message, services);
        }
        return log;
    }

    /** Whether the running step with this ID is ordinary. In doubt it is, unless all running steps clean up.
     * @param {string} [id] */
    isStepOrdinary(id) {
        const own = this.#background.get(id ?? "");
        if (own?.hasSlot) return needsSuccess(own); // later, its post step has the same ID
        const candidates = this.#running(this.#foreground && id);
        return candidates.length === 0 || candidates.some(needsSuccess);
    }

    /** The same for a step that may have ended. Of the foreground steps, only the latest is known.
     * @param {string} [id] */
    wasStepOrdinary(id) {
        const step = this.#background.get(id ?? "") ?? this.#foreground;
        return step !== undefined && needsSuccess(step);
    }

    /** @param {string} [id] Leaves out the background steps that have another. */
    #running(id) {
        const background = [...this.#background].filter(([logged, step]) => step.hasSlot && (!id || mayBe(logged, id)));
        return [this.#foreground ?? [], ...background.map(([, step]) => step)].flat();
    }

    /** @type {(message: string, services: (string | undefined)[]) => void} */
    #onStep(message, services) {
        const [, id = "", event] = BACKGROUND.exec(message) ?? [];
        const step = this.#background.get(id);
        if (message.startsWith(EVALUATING)) {
            const condition = message.slice(EVALUATING.length);
            this.#foreground = { isOrdinary: isOrdinary(condition), inner: [true] };
        } else if (event === "waiting for slot" && this.#foreground) {
            if (!services.some((service) => mayBe(id, service))) this.#background.set(id, this.#foreground);
            this.#foreground = undefined;
        } else if (step) {
            step.hasSlot = event === "acquired slot";
        } else if (/^(Skipping step|Waiting for \d+ background step)/.test(message)) {
            this.#foreground = undefined;
        }
    }

    /** These messages do not name the outer step, so they count only while no other runs.
     * @param {string} message */
    #onInnerStep(message) {
        const running = this.#running();
        for (const { inner } of running) {
            if (running.length > 1) inner.fill(true);
            else if (message.startsWith(EVALUATING)) inner.splice(-1, 1, isOrdinary(message.slice(EVALUATING.length)));
            else if (message.startsWith("Starting: ")) inner.push(true);
            else if (message.startsWith("Step result: ")) inner.splice(-2, 2, true);
        }
    }
}
