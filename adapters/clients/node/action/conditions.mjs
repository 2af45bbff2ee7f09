// Judges a step's `if:`, in the form that the runner logs: each operation has parentheses (ConvertToExpression in
// its SDK), and a condition that names no status begins with `success() &&` (PipelineTemplateConverter.cs).

/** @param {string} operation It has no parentheses. */
function valueOf(operation) {
    const operands = operation.split(/ (?:&&|\|\||==|!=) /);
    if (operation.includes(" && ") && operands.includes("false")) return "false";
    if (operation.includes(" || ") && operands.includes("true")) return "true";
    if (operands.some((operand) => operand !== "true" && operand !== "false")) return "unknown";
    return / [=!]= /.test(operation) ? String((operands[0] === operands[1]) === operation.includes("==")) : operands[0];
}

/** Whether the status alone makes the condition false.
 * @type {(condition: string, status: "success" | "failure") => boolean} */
function isSkipped(condition, status) {
    let text = condition
        .toLowerCase()
        .replace(/'[^']*'/g, "unknown")
        .replace(/\b(success|failure|cancelled|always)\(\)/g, (_, name) => String([status, "always"].includes(name)));
    for (let previous; text !== previous;) {
        previous = text;
        text = text
            .replace(/(!+)(true|false)\b/g, (_, signs, value) =>
                String((value === "true") === (signs.length % 2 === 0)),
            )
            .replace(/(\w*)\(([^()]*)\)/g, (_, callee, operation) => (!callee && valueOf(operation)) || "unknown");
    }
    return text === "false";
}

/** An ordinary step can run in a job that passes, but not after a failure. All others clean up.
 * @type {(condition: string) => boolean} */
export const isOrdinary = (condition) => isSkipped(condition, "failure") && !isSkipped(condition, "success");
