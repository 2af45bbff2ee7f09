/** A temporary server for tests with JUnit 5. Only this package needs JUnit. */
package tenure.testing;
