"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.quote = exports.Unavailable = exports.TenureError = exports.Owned = exports.NotAcquired = exports.LockLost = exports.Client = exports.currentLock = void 0;
/// <reference lib="esnext.disposable" preserve="true" />
var blocks_js_1 = require("./blocks.js");
Object.defineProperty(exports, "currentLock", { enumerable: true, get: function () { return blocks_js_1.currentLock; } });
var client_js_1 = require("./client.js");
Object.defineProperty(exports, "Client", { enumerable: true, get: function () { return client_js_1.Client; } });
var errors_js_1 = require("./errors.js");
Object.defineProperty(exports, "LockLost", { enumerable: true, get: function () { return errors_js_1.LockLost; } });
Object.defineProperty(exports, "NotAcquired", { enumerable: true, get: function () { return errors_js_1.NotAcquired; } });
Object.defineProperty(exports, "Owned", { enumerable: true, get: function () { return errors_js_1.Owned; } });
Object.defineProperty(exports, "TenureError", { enumerable: true, get: function () { return errors_js_1.TenureError; } });
Object.defineProperty(exports, "Unavailable", { enumerable: true, get: function () { return errors_js_1.Unavailable; } });
var names_js_1 = require("./names.js");
Object.defineProperty(exports, "quote", { enumerable: true, get: function () { return names_js_1.quote; } });
