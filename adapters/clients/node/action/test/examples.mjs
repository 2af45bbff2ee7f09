// Each way to run a job that the manual shows, as steps for a `Workflow`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { pairs, pathOf } from "./job.mjs";

/** @import { Step } from "./workflow.mjs" */
/**
 * @typedef {object} Example
 * @property {string} text
 * @property {(text: string) => Step[]} parse
 * @property {boolean} [stops] It stops a running step. The others only begin no further one.
 */

/** @type {(page: string, index: number) => string} */
const block = (page, index) =>
    readFileSync(pathOf(page), "utf8").match(/(?<=```\w+\n)[^]*?(?=```)/g)?.[index] ?? assert.fail(page);
/** @type {(name: string, index: number) => string} */
const guide = (name, index) => block(`../../../../docs/guides/${name}.md`, index);

/** @type {Example["parse"]} */
const shell = (text) => [{ run: `${text}\nfurther` }];
/** @type {Example["parse"]} */
const gitlab = (text) => shell(text.match(/(?<=^ +- ).*/gm)?.join("\n") ?? "");
/** @type {Example["parse"]} */
const jenkins = (text) => [...text.matchAll(/sh '+([^']+)/g)].map(([, run]) => ({ run }));

/** @type {Example["parse"]} */
export function github(text) {
    const steps = text
        .split(/^ {6}- /m)
        .slice(1)
        .filter((it) => !it.includes("actions/checkout"));
    return steps.map((step) => ({
        run: /run: (?:\|([^]*)|(.*))/.exec(step)?.slice(1).join(""),
        inputs: pairs(step.split("with:")[1] ?? "", /(?<name>[\w-]+): (?<value>\S+)/g),
        condition: step.includes("!cancelled()") ? "!cancelled()" : undefined,
        continuesOnError: step.includes("continue-on-error: true"),
    }));
}

const oneJob = block("README.md", 0);
export const verifyingJob = oneJob.replace(/ +- run: .*\n/, block("README.md", 1));
export const [firstJob = "", laterJob = ""] = block("README.md", 2).split(/^ {2}test:$/m);
const tolerantSteps = guide("github-actions", 2).replace("./migrate.sh", "$&\n        continue-on-error: true");

/** @type {Record<string, Example>} */
export const EXAMPLES = {
    "the action": { text: oneJob, parse: github, stops: true },
    "the action, with continue-on-error": { text: verifyingJob, parse: github, stops: true },
    "the action, in the first of several jobs": { text: firstJob, parse: github, stops: true },
    "the action, in a later job": { text: laterJob, parse: github, stops: true },
    "GitHub, one step": { text: guide("github-actions", 1), parse: github, stops: true },
    "GitHub, several steps": { text: guide("github-actions", 2), parse: github },
    "GitHub, several steps with continue-on-error": { text: tolerantSteps, parse: github },
    "GitLab, one command": { text: guide("gitlab-ci", 0), parse: gitlab, stops: true },
    "GitLab, several commands": { text: guide("gitlab-ci", 1), parse: gitlab },
    "Jenkins, one step": { text: guide("jenkins", 0), parse: jenkins, stops: true },
    "Jenkins, several stages": { text: guide("jenkins", 1), parse: jenkins },
    "any CI, several steps": { text: guide("ci-steps", 0), parse: shell },
    "any CI, several jobs": { text: [0, 1, 2].map((index) => guide("ci-jobs", index)).join(""), parse: shell },
    "only the newest run": { text: guide("newest-deployment", 0), parse: shell, stops: true },
    Terraform: { text: guide("terraform", 0), parse: shell, stops: true },
};

/** The scripts that check a lock which they have not taken. */
export const CHECKS = [guide("ci-jobs", 1), guide("book-an-environment", 4)].flatMap(shell);
