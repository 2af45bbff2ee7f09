// Reads /openapi.json from standard input, and prints the types of the requests and answers that the client uses.
import { json } from "node:stream/consumers";
import openapiTS, { astToString } from "openapi-typescript";

const REQUESTS = ["acquireLocks", "takeItem", "pushItem", "putLimit", "writeOnLock"];
const ANSWERS = ["Grant", "Ticket", "Renewed", "Released", "Lock", "Pushed", "Problem"];

const document = await json(process.stdin);
const operations = Object.values(document.paths).flatMap(Object.values);
const schemas = {};

function add(name, schema = document.components.schemas[name]) {
    if (name in schemas) return;
    schemas[name] = schema;
    for (const [, used] of JSON.stringify(schema).matchAll(/"#\/components\/schemas\/(\w+)"/g)) add(used);
}

for (const id of REQUESTS) {
    const { requestBody } = operations.find((operation) => operation.operationId === id);
    add(`${id[0].toUpperCase()}${id.slice(1)}Request`, requestBody.content["application/json"].schema);
}
for (const name of ANSWERS) add(`${name}Body`);

const used = { openapi: document.openapi, info: document.info, components: { schemas } };
const types = await openapiTS(used, { rootTypes: true, rootTypesNoSchemaPrefix: true });
process.stdout.write(`// Generated from /openapi.json by scripts/types.mjs. Do not edit.\n${astToString(types)}`);
