/**
 * The client of Tenure, a distributed lock service.
 *
 * <pre>{@code
 * try (Client client = Client.create(); HeldLock lock = client.lock("deploy/prod")) {
 *     lock.interruptOnLoss();
 *     deploy(lock.fence());
 * }
 * }</pre>
 *
 * <p>No argument or result may be null.
 */
package tenure;
