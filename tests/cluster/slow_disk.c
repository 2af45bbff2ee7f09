/* A library to preload. Each sync takes as many milliseconds as the file $SLOW_DISK says at the moment, and no
 * time without that file. Nothing is synced, so the machine's own disk does not matter. A read, at an offset or into a mapping, hangs
 * while the file $HUNG_READS exists, and adds a byte to it. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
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

static void wait_for_disk(void) {
    const char *path = getenv("HUNG_READS");
    int hung = open(path, O_WRONLY | O_APPEND);
    if (hung >= 0) {
        if (write(hung, ".", 1) != 1) {
            abort();
        }
        close(hung);
        while (access(path, F_OK) == 0) {
            usleep(10000);
        }
    }
}

ssize_t pread64(int fd, void *bytes, size_t len, off_t offset) {
    wait_for_disk();
    return syscall(SYS_pread64, fd, bytes, len, offset);
}

int madvise(void *start, size_t len, int advice) {
    if (advice == MADV_WILLNEED) {
        wait_for_disk();
    }
    return (int)syscall(SYS_madvise, start, len, advice);
}
