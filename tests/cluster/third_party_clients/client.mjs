// Takes a lock and gives it back, with the libraries of Node.js: PORT API_KEY CA_FILE
import { readFileSync } from "node:fs";
import { connect } from "node:http2";

const [port, key, authority] = process.argv.slice(2);
const server = connect(`https://127.0.0.1:${port}`, { ca: readFileSync(authority) });

async function ask(method, path) {
  const stream = server.request({ ":method": method, ":path": path, authorization: `Bearer ${key}` });
  stream.end();
  let status;
  stream.on("response", (headers) => (status = headers[":status"]));
  let text = "";
  for await (const part of stream.setEncoding("utf8")) text += part;
  return [status, JSON.parse(text)];
}

const [status, lock] = await ask("POST", "/v1/locks/deploy/node?ttl=1m");
console.log(status, server.socket.getProtocol());
console.log((await ask("DELETE", `/v1/locks/deploy/node?token=${lock.token}`))[0]);
server.close();
