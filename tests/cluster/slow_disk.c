/* A library to preload. Each sync takes as many milliseconds as the file $SLOW_DISK says at the moment, and no
 * time without that file. Nothing is synced, so the machine's own disk does not matter. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static long sync_ms(void) {
    FILE *file = fopen(getenv("SLOW_DISK"), "r");
    long ms = 0;
    if (file != NULL) {
        if (fscanf(file, "%ld", &ms) != 1) {
            ms = 0;
        }
        fclose(file);
    }
    return ms;
}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int fdatasync(int fd) {
    long began = now_ms();
    (void)fd;
    while (now_ms() - began < sync_ms()) {
        usleep(10000);
    }
    return 0;
}

int fsync(int fd) { return fdatasync(fd); }
