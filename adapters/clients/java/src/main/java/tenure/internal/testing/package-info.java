/** Runs the program for tests. Not part of the API. */
package tenure.internal.testing;
