/* A library to preload. It shifts the time of day by the milliseconds that the symbolic link $CLOCK_SHIFT has as its
 * target, because a link can be replaced atomically. The other clocks stay as they are. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    char shift[32] = {0};
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME && readlink(getenv("CLOCK_SHIFT"), shift, sizeof shift - 1) > 0) {
        long long nanos = time->tv_sec * 1000000000LL + time->tv_nsec + atoll(shift) * 1000000;
        time->tv_sec = nanos / 1000000000;
        time->tv_nsec = nanos % 1000000000;
    }
    return result;
}
