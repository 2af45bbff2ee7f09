/* A library to preload. While the file $SLOW_MEMORY exists, each allocation of the main thread takes 20 ms, as on a
 * machine that swaps. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

void *__libc_malloc(size_t size);

void *malloc(size_t size) {
    int error = errno;
    const char *control = getenv("SLOW_MEMORY");
    if (control != NULL && gettid() == getpid() && access(control, F_OK) == 0) {
        usleep(20000);
    }
    errno = error;
    return __libc_malloc(size);
}
