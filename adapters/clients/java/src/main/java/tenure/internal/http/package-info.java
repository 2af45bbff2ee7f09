/** Sends one request to one IP address, with java.net.http. Not part of the API. */
package tenure.internal.http;
