package tenure.internal.cluster;

import tenure.internal.base.Json;

/**
 * An answer of Tenure's API.
 *
 * @param sent when its attempt began
 * @param index its position in the log
 */
public record Answer(Json body, long sent, long index) { }
