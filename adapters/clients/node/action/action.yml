name: Tenure lock
description: Holds a lock, a device of a pool or a permit until the job ends.
inputs:
    endpoints:
        description: The cluster's URL, or the servers' addresses with commas. By default TENURE_ENDPOINTS.
    api-key:
        description: The API key. By default TENURE_API_KEY. Without one, the job signs in with its ID token.
    user:
        description: The user to sign in as, if several trust the job. By default TENURE_LOGIN_USER.
    zone:
        description: The zone. By default TENURE_ZONE.
    proxy:
        description: The URL of a forward proxy, env for HTTPS_PROXY, or none. By default TENURE_PROXY.
    lock:
        description: The name of the lock.
    labels:
        description: Instead of a lock, the labels of a pool, such as kind=android.
    capacity:
        description: Makes the lock a semaphore with this many permits, and takes one.
    count:
        description: How many devices of the pool to take.
    limits:
        description: Takes permits of all limits that apply to these pairs, such as repo=web.
    shared:
        description: With true, shares the lock with other readers.
    tolerates:
        description: The taints to accept, such as freeze="release week".
    lock-delay:
        description: How long the next holder waits if the lock is lost. At most 60s.
    stop:
        description: When to stop the job's work, as before-expiry, when-lost or never.
        default: when-lost
    wait:
        description: How long to wait. 0 tries once.
        default: forever
    ttl:
        description: How long the lock outlasts a dead runner. At least 10s.
        default: 30s
    holder:
        description: The name that others see. By default the URL of the run.
    newest:
        description: NAME=NUMBER. The run is outdated if a higher number arrives before it gets the lock.
    if-outdated:
        description: With skip, the step of an outdated run passes without the lock.
        default: fail
    owner:
        description: The name under which several jobs hold the lock.
    keep:
        description: How long to keep the lock after this job, for the owner's next job.
    fence:
        description: Continues the owner's grant with this fencing token, instead of taking the lock.
    verify:
        description: The name of a lock that an earlier step took. Fails if it is lost or revoked.
    release:
        description: The name of a lock that an earlier step took. Ends the job's hold on it, as the post step would.
    job-total:
        description: Tells whether the job is one of a matrix. Do not set it.
        default: ${{ strategy.job-total }}
    # The runner evaluates defaults again for the post step (actions/runner, ActionRunner.cs).
    job-status:
        description: Tells the post step how the job ended. Do not set it.
        default: ${{ job.status }}
outputs:
    acquired:
        description: Whether the job got the lock, as true or false.
    lock:
        description: The name of the lock or the device.
    locks:
        description: With count, the names of all devices, one on each line.
    fence:
        description: The fencing token.
    owner:
        description: The input owner, for the jobs that continue the grant.
runs:
    using: node24
    main: main.mjs
    post: post.mjs
    post-if: always()
