/** The client's exceptions. All are unchecked, and extend {@link tenure.errors.TenureException}. */
package tenure.errors;
