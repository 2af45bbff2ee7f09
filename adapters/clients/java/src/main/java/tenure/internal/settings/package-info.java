/** Finds a client's cluster: in its options, the environment, the login and the machine's file. Not part of the API. */
package tenure.internal.settings;
