/** Time, threads, JSON and logging. Not part of the API. */
package tenure.internal.base;
