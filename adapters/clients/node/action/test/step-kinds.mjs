// Each kind of step that can begin after a job has lost its lock, and whether it gets to its end.
import { SECRET } from "./workflow.mjs";

/** @import { Step } from "./workflow.mjs" */
/**
 * @typedef {object} Kind
 * @property {Step[]} [before] They begin before the lock.
 * @property {Step[]} [during] The loss comes while they run deploy.sh. By default, one step with continue-on-error.
 * @property {Step[]} after
 * @property {string[]} finished The names of the work that was not stopped, sorted.
 */

/** Lasts for ten of the renewer's checks, however busy the machine is: each check replaces a missing file. */
const WORK = `until loss=$(ls temp/*.loss 2>/dev/null); do sleep 0.1; done
    for check in 1 2 3 4 5 6 7 8 9 10; do rm -f $loss; until [ -e $loss ]; do sleep 0.1; done; done`;
const DEPLOYMENT = `${WORK}; echo deployment >>finished`;
/** Notes its name only if the action has not marked its step as failed.
 * @type {(name: string) => string} */
const script = (name) => `${WORK}; [ -s "$GITHUB_OUTPUT" ] || echo ${name} >>finished`;

/** @type {(step?: Step) => Step} */
const deploy = (step) => ({ run: DEPLOYMENT, continuesOnError: true, ...step });
/** @type {(step?: Step) => Step} */
const cleanUp = (step) => ({ run: script("clean-up"), condition: "always()", ...step });
/** @type {(step: Step) => Step} */
const background = (step) => ({ ...step, isBackground: true });
/** @type {Step} */
const WAIT = { waits: true };
/** @type {(...steps: Step[]) => Step[]} */
const parallel = (...steps) => [...steps.map(background), WAIT];
/** @type {(text: string) => string} */
const withoutVariables = (text) => `exec env -i bash -c '${text}'`;
/** @type {(count: number, step: Step) => Step[]} */
const times = (count, step) => Array.from({ length: count }, () => step);

const CLEANED = ["clean-up"];
/** It outlasts a deployment that begins beside it. */
const LONG_CLEAN_UP = cleanUp({ run: `${WORK}; ${script("clean-up")}` });
const SERVICE = background({ run: "until [ -e finished ]; do sleep 0.2; done" });
/** Its second step cleans up. */
const COMPOSITE = { composite: [deploy({ continuesOnError: false }), cleanUp()] };

const ORDINARY_CONDITIONS = [
    "success()",
    "(success() && env.yes)",
    "(env.yes && success())",
    "((env.no || env.yes) && SUCCESS())",
    "((success() && env.no) || (env.yes && success()))",
    "(success() == true)",
    "!failure()",
    "(!Failure() && !cancelled())",
    "(always() && !(failure() || cancelled()))",
    "(!contains(env.yes, 'it''s always() || failure()') && success())",
    "((env.yes != ')\n(') && success())",
];
const CLEANING_CONDITIONS = [
    "always()",
    "(env.yes && ALWAYS())",
    "!cancelled()",
    "(success() || failure())",
    "(success() || env.yes)",
    "((success() && env.yes) || (failure() && env.yes))",
    "(always() && (env.yes != ' && success() && '))",
];

const CONDITIONS_AFTER_FAILURE = ["failure()", "!success()", "(cancelled() || failure())"];

/** Each step notes the index of its condition.
 * @type {(conditions: string[]) => Step[]} */
const cleanUpIf = (conditions) => conditions.map((condition, index) => ({ condition, run: script(String(index)) }));

/** @type {Record<string, Kind>} */
export const KINDS = {
    "conditions that need success": {
        after: ORDINARY_CONDITIONS.map((condition, index) =>
            deploy({ condition, run: `${WORK}; echo ${index} >>finished` }),
        ),
        finished: [],
    },
    "conditions that a failure does not rule out": {
        after: cleanUpIf(CLEANING_CONDITIONS),
        finished: Object.keys(CLEANING_CONDITIONS),
    },
    "conditions that need a failure": {
        after: [{ run: "false" }, ...cleanUpIf(CONDITIONS_AFTER_FAILURE)],
        finished: Object.keys(CONDITIONS_AFTER_FAILURE),
    },
    "a parallel group": { after: parallel(deploy(), deploy()), finished: [] },
    "a parallel group, after waiting for a build from before the lock": {
        before: [background({ run: "until [ -e temp/*.loss ]; do sleep 0.2; done" })],
        during: [{ run: "deploy.sh &" }, WAIT],
        after: parallel(deploy(), deploy()),
        finished: [],
    },
    "an eleventh parallel step": {
        during: parallel({ run: "deploy.sh" }, ...times(9, { run: "sleep 300" }), deploy()),
        after: [],
        finished: [],
    },
    "an eleventh parallel step that cleans up": {
        during: parallel({ run: "deploy.sh" }, ...times(9, { run: "sleep 300" }), cleanUp(), deploy()),
        after: [],
        finished: CLEANED,
    },
    "a parallel group of both kinds": {
        after: parallel(cleanUp(), deploy(), cleanUp({ condition: "!cancelled()" }), deploy()),
        finished: [...CLEANED, ...CLEANED],
    },
    "a background step beside one that cleans up": {
        after: [background(deploy()), cleanUp(), WAIT],
        finished: CLEANED,
    },
    "a step beside a background step that cleans up": {
        after: [background(cleanUp()), deploy(), WAIT],
        finished: CLEANED,
    },
    "what a background step leaves behind": {
        after: [...parallel({ run: `(${DEPLOYMENT}) &` }), cleanUp(), cleanUp()],
        finished: [...CLEANED, ...CLEANED],
    },
    "what a step that cleans up leaves behind": {
        before: [SERVICE],
        after: [cleanUp({ run: `(${script("helper")}) &` }), ...parallel(cleanUp({ run: SERVICE.run }))],
        finished: ["helper"],
    },
    "the post step of a parallel step": { after: parallel(deploy({ post: script("post") })), finished: ["post"] },
    "a step that cleans up beside a service whose ID is a secret": {
        before: [{ ...SERVICE, id: SECRET }],
        after: [cleanUp()],
        finished: CLEANED,
    },
    "a background step whose ID has the text of a secret": {
        after: [background(deploy({ id: `to-${SECRET}` })), LONG_CLEAN_UP, WAIT],
        finished: CLEANED,
    },
    "a parallel step without variables": {
        after: parallel(cleanUp(), deploy({ run: withoutVariables(DEPLOYMENT) })),
        finished: CLEANED,
    },
    "a parallel step that cleans up without variables": {
        before: [SERVICE],
        after: parallel(cleanUp({ run: withoutVariables(script("clean-up")) })),
        finished: CLEANED,
    },
    "a composite action": { after: [COMPOSITE], finished: CLEANED },
    "a composite action beside a service": { before: [SERVICE], after: [COMPOSITE], finished: CLEANED },
    "a composite action in the background": { after: parallel(COMPOSITE), finished: CLEANED },
    "a conditional step of a composite action": {
        after: [{ composite: [cleanUp(), deploy({ condition: "(env.yes && success())" })] }],
        finished: CLEANED,
    },
    "a composite action that cleans up, inside another": {
        after: [{ composite: [{ condition: "always()", composite: [cleanUp({ condition: "success()" })] }, deploy()] }],
        finished: CLEANED,
    },
    "parallel composite actions of both kinds": {
        after: parallel(
            { condition: "always()", composite: times(2, cleanUp({ condition: "success()" })) },
            { composite: [deploy(), deploy()] },
        ),
        finished: [...CLEANED, ...CLEANED],
    },
    "a step beside a composite action that cleans up": {
        after: parallel(deploy(), { condition: "always()", composite: [LONG_CLEAN_UP] }),
        finished: CLEANED,
    },
};
