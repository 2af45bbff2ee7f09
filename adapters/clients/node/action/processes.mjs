// Finds the processes of this job in Linux's /proc. Other jobs may run on the machine as the same user.
import { readFileSync, readdirSync, readlinkSync } from "node:fs";
import { WorkerLog } from "./worker-log.mjs";

/** @typedef {{ pid: number, parent: number, start: number }} Process The start time tells a reused ID apart. */
/** @typedef {Process & { isMarked: boolean, isAction: boolean, outputFile?: string, stepId?: string }} Entry */

/** The runner's random mark on a job's processes (JobExtension.cs). Workflows may overwrite it with a constant. */
const TRACKING_ID = /^github_[\da-f-]{36}$/;
/** A container has no such mark. RUNNER_TEMP belongs to one runner, which has one job at a time. */
const JOB_VARIABLES = ["RUNNER_TRACKING_ID", "RUNNER_TEMP", "GITHUB_RUN_ID", "GITHUB_RUN_ATTEMPT", "GITHUB_JOB"];

/** Returns nothing if the process has ended or is another user's.
 * @type {(path: string, reader?: (path: string, encoding: "utf8") => string) => string | undefined} */
function read(path, reader = readFileSync) {
    try {
        return reader(`/proc/${path}`, "utf8");
    } catch {
        return undefined;
    }
}

/** Returns nothing if the process has ended, or the system does not show it.
 * @type {(pid: number) => Process | undefined} */
export function findProcess(pid) {
    // The /proc of another PID namespace has IDs that mean other processes here.
    if (process.platform !== "linux" || read("self", readlinkSync) !== String(process.pid)) return undefined;
    const stat = read(`${pid}/stat`);
    const fields = stat?.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields && fields[0] !== "Z" ? { pid, parent: Number(fields[1]), start: Number(fields[19]) } : undefined;
}

/** @type {(process: Process) => boolean} */
export const isRunning = ({ pid, start }) => findProcess(pid)?.start === start;

/** The processes that the job has started under a lock. */
export class Work {
    #since;
    #worker;

    /** @param {Process} renewer
     * @param {number | undefined} worker */
    constructor(renewer, worker) {
        this.#since = renewer.start;
        this.#worker = TRACKING_ID.test(process.env["RUNNER_TRACKING_ID"] ?? "") ? worker : undefined;
    }

    /** All of them, and the IDs of the steps from before the lock. Such services keep their children. */
    find() {
        const all = this.#list();
        /** @type {(entry: Entry) => boolean} */
        const isOfWorker = ({ parent }) =>
            parent === this.#worker && (all.get(parent)?.start ?? Infinity) < this.#since;
        const processes = this.#trees(all, (it) => isOfWorker(it) || (it.isMarked && !all.get(it.parent)?.isMarked));
        const earlier = [...all.values()].filter((it) => isOfWorker(it) && it.start <= this.#since);
        return { processes, services: earlier.map(({ stepId }) => stepId) };
    }

    /** The first process of each running step.
     * @param {Entry[]} processes */
    stepsAmong(processes) {
        // What earlier steps have left behind is orphaned, and so has the renewer's parent.
        const parents = new Set([process.ppid, ...processes.map(({ pid }) => pid)]);
        return processes.filter(({ parent }) => parent === this.#worker || !parents.has(parent));
    }

    /** What is left of these processes, or has come from them. Each step has its own GITHUB_OUTPUT.
     * @param {Entry[]} known */
    follow(known) {
        const starts = new Map(known.map(({ pid, start }) => [pid, start]));
        const files = new Set(known.map(({ outputFile }) => outputFile).filter(Boolean));
        return this.#trees(
            this.#list(),
            (it) => starts.get(it.pid) === it.start || (it.isMarked && files.has(it.outputFile)),
        );
    }

    /** Only the worker's log tells, if it can be read.
     * @type {(step?: Entry, services?: (string | undefined)[]) => boolean | undefined} */
    isStepOrdinary(step, services = []) {
        return this.#readLog(services)?.isStepOrdinary(step?.stepId);
    }

    /** Whether an ordinary step has left one of these processes behind.
     * @type {(orphans: Entry[], services: (string | undefined)[]) => boolean | undefined} */
    isAnyOrdinary(orphans, services) {
        const log = orphans.length > 0 ? this.#readLog(services) : undefined;
        return log && orphans.some(({ stepId }) => log.wasStepOrdinary(stepId));
    }

    /** @param {(string | undefined)[]} services */
    #readLog(services) {
        if (!this.#worker) return undefined;
        const folder = `${this.#worker}/fd`;
        const files = read(folder, (path) => readdirSync(path).join())?.split(",");
        const log = files?.find((it) => /\/Worker_[\w-]+\.log$/.test(read(`${folder}/${it}`, readlinkSync) ?? ""));
        return log ? WorkerLog.parse(read(`${folder}/${log}`) ?? "", services) : undefined;
    }

    /** @type {(all: Map<number, Entry>, isRoot: (entry: Entry) => boolean) => Entry[]} */
    #trees(all, isRoot) {
        const candidates = [...all.values()].filter(({ start, isAction }) => start > this.#since && !isAction);
        const found = new Set(candidates.filter(isRoot));
        for (const { pid } of found) for (const it of candidates) if (it.parent === pid) found.add(it);
        return [...found];
    }

    #list() {
        const names = this.#worker ? ["RUNNER_TRACKING_ID"] : JOB_VARIABLES;
        const mounts = read("self/ns/mnt", readlinkSync);
        /** @type {Map<number, Entry>} */
        const all = new Map();
        for (const pid of readdirSync("/proc").map(Number).filter(Boolean)) {
            const found = findProcess(pid);
            if (!found) continue;
            const variables = read(`${pid}/environ`)?.split("\0") ?? [];
            /** @type {(name: string) => string | undefined} */
            const get = (name) => variables.find((it) => it.startsWith(`${name}=`))?.slice(name.length + 1);
            // Containers that share the machine's process IDs have one path for different folders.
            const isComparable = Boolean(this.#worker || (mounts && read(`${pid}/ns/mnt`, readlinkSync) === mounts));
            const isMarked = isComparable && names.every((name) => get(name) === process.env[name]);
            const isAction = Boolean(get("STATE_lock")?.includes('"stopFile":')); // a renewer or a post step
            all.set(pid, {
                ...found,
                isMarked,
                isAction,
                outputFile: get("GITHUB_OUTPUT"),
                stepId: get("GITHUB_ACTION"),
            });
        }
        return all;
    }
}
