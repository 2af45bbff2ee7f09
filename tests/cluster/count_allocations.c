/* A library to preload. It counts the allocations and reallocations of all threads in the first 8 bytes of the file
 * $ALLOCATIONS. Nothing is synced, so the machine's own disk does not matter. It needs glibc. */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t items, size_t size);
void *__libc_realloc(void *old, size_t size);
void *__libc_memalign(size_t alignment, size_t size);

static _Atomic uint64_t before_start;
static _Atomic uint64_t *count = &before_start;

__attribute__((constructor)) static void map_count(void) {
    int file = open(getenv("ALLOCATIONS"), O_RDWR);
    count = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (count == MAP_FAILED) {
        abort();
    }
}

void *malloc(size_t size) {
    ++*count;
    return __libc_malloc(size);
}

void *calloc(size_t items, size_t size) {
    ++*count;
    return __libc_calloc(items, size);
}

void *realloc(void *old, size_t size) {
    ++*count;
    return __libc_realloc(old, size);
}

int posix_memalign(void **memory, size_t alignment, size_t size) {
    ++*count;
    *memory = __libc_memalign(alignment, size);
    return *memory == NULL ? ENOMEM : 0;
}

int fdatasync(int fd) {
    (void)fd;
    return 0;
}

int fsync(int fd) { return fdatasync(fd); }
