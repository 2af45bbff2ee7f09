// A CommonJS module. tsc compiles it with `module: node16`.
export { Client, LockLost } from "tenure";
export { startServer } from "tenure/testing";
