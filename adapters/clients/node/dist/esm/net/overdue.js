import { isFinal } from "./outcome.js";
export class Overdue {
    answers = [];
    #attempt;
    keep(attempt) {
        this.close();
        this.#attempt = attempt;
        this.answers = [new Promise((resolve) => void attempt.outcome.then((each) => isFinal(each) && resolve(each)))];
    }
    close() {
        this.#attempt?.close();
    }
}
