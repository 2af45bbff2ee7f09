/* A library to preload. A thread that has waited for events pauses while the file $PAUSED_THREADS.NAME exists.
 * NAME is that of the thread, or `main`. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

int epoll_wait(int epoll, struct epoll_event *events, int max, int timeout) {
    int count = epoll_pwait(epoll, events, max, timeout, NULL);
    int error = errno;
    char name[16] = "main";
    char path[4096];
    if (gettid() != getpid()) {
        prctl(PR_GET_NAME, name);
    }
    snprintf(path, sizeof path, "%s.%s", getenv("PAUSED_THREADS"), name);
    while (access(path, F_OK) == 0) {
        usleep(10000);
    }
    errno = error;
    return count;
}
