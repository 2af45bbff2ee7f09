/** Repeats a request at one server after another, by the rules of docs/RETRIES.md. Not part of the API. */
package tenure.internal.cluster;
